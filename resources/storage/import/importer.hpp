// Makes standalone qcow2 images from downloads, foreign formats and the disks of VMs, with curl,
// qemu-img and the usual decompressors. All files are staged, so a failure or a kill leaves nothing
// behind. The calls block and throw Refused. One thread uses it, and the programs end with it.
// They run without root, and those that parse a staged file or an archive see no other file.
#pragma once
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "resources/model/image.hpp"
#include "resources/os/confinement.hpp"
#include "resources/os/subprocess.hpp"
#include "resources/storage/import/staged_file.hpp"

namespace cierzo {

// A file and its SHA-256 digest.
struct HashedFile {
  StagedFile file;
  std::string sha256;
};

// An untrusted disk that has passed all checks.
struct CheckedDisk {
  HashedFile content;
  std::string format;  // For qemu-img.
};

class ImageImporter {
 public:
  // Called several times a second with the current step, such as "downloading", and how far it is,
  // such as "45 %". An exception cancels the work.
  using Observer = std::function<void(const std::string& step, const std::string& progress)>;

  // The files are staged in `directory`.
  ImageImporter(std::string directory, Observer observer)
      : directory_(std::move(directory)), observer_(std::move(observer)) {}

  // Fetches an HTTP or HTTPS URL. It follows a redirect to HTTP only with `allow_http`.
  [[nodiscard]] HashedFile download(const std::string& url, bool allow_http,
                                    std::uint64_t bytes_max = UINT64_MAX) const;
  // Copies a file or a block device. Later checks apply to the copy, which nobody else can change.
  [[nodiscard]] HashedFile copy(const std::string& path, const std::string& what = "file") const;
  // `algorithm` is "sha1", "sha256" or "sha512".
  [[nodiscard]] std::string checksum_of(const StagedFile& file, const std::string& algorithm) const;

  // Returns the names in a tar archive. They may be any text.
  [[nodiscard]] std::vector<std::string> list_archive(const std::string& path) const;
  // Copies the content of a member, and refuses once it exceeds `bytes_max`. The archive chooses no
  // path on this host, and a link has no content.
  [[nodiscard]] HashedFile extract(const std::string& path, const std::string& member,
                                   std::uint64_t bytes_max = UINT64_MAX) const;

  // Concatenates the files that `part` returns for 0 to `count` - 1. It keeps only one at a time.
  [[nodiscard]] HashedFile join(std::size_t count,
                                const std::function<StagedFile(std::size_t)>& part) const;

  // Unpacks and converts an untrusted file. A qcow2 image stays as it is, and so keeps its
  // published checksum. Refuses a damaged image, and one that names other files: converting it
  // would copy files of this host into the image.
  [[nodiscard]] HashedFile to_qcow2(HashedFile source) const;
  // Unpacks and checks an untrusted file like to_qcow2(), but does not convert it.
  [[nodiscard]] CheckedDisk unpack(HashedFile source) const;

  // Decompresses an ISO image, and refuses any other file.
  [[nodiscard]] HashedFile to_iso(HashedFile source) const;

  // Converts a trusted disk together with its backing files. QEMU's locks make it fail if a VM
  // writes to the disk, and keep such a VM from starting meanwhile.
  // `backing` replaces the chain in the headers, as far as it goes. An empty path ends it.
  [[nodiscard]] StagedFile flatten(const std::string& path, const std::string& format,
                                   const std::vector<BackingFile>& backing = {}) const;
  [[nodiscard]] HashedFile with_checksum(StagedFile file) const;
  // Returns the most space that flatten() can need for a disk that may be in use.
  [[nodiscard]] std::uint64_t space_for(const std::string& path, const std::string& format) const;
  // Returns the size that a guest sees of a trusted or checked disk, which may be in use.
  [[nodiscard]] std::uint64_t size_of(const std::string& path, const std::string& format) const;

  // Makes the image appear in the directory, after copies of the kernel that boots it. Refuses if
  // the name is taken.
  void install(const StagedFile& disk, const std::string& name,
               const std::optional<DirectKernel>& kernel = {}) const;

 private:
  using Sink = std::function<void(std::string_view)>;

  // `input` is the standard input of the program, unless the confinement names a file for it.
  ProgramResult run(const Confinement& confinement, const std::vector<std::string>& words,
                    const Sink& sink, const std::string& input = {}) const;
  [[nodiscard]] std::string output_of(const Confinement& confinement,
                                      const std::vector<std::string>& words,
                                      const std::string& step) const;
  [[nodiscard]] HashedFile capture(const Confinement& confinement,
                                   const std::vector<std::string>& words, const std::string& step,
                                   const std::string& input = {},
                                   std::uint64_t bytes_max = UINT64_MAX) const;
  void read(const std::string& path, const std::string& step, const Sink& sink) const;
  [[nodiscard]] HashedFile extract_disk(const StagedFile& archive) const;
  void verify(const StagedFile& file, const std::string& format) const;

  std::string directory_;
  Observer observer_;
};

// Opens a file or a block device for reading, and refuses anything else.
[[nodiscard]] UniqueFd open_disk_source(const std::string& path);

// Returns a text that changes when this host writes to the file or block device. It is empty for a
// device without statistics.
[[nodiscard]] std::string write_mark(const std::string& path);

// Returns the kernel that the sidecar PATH.yaml of an image names, if there is a sidecar.
// Refuses files outside the image's own directory.
[[nodiscard]] std::optional<DirectKernel> read_sidecar_kernel(const std::string& path);

}  // namespace cierzo
