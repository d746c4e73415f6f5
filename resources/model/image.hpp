// Images, and the description of their content that hosts exchange. Pure.
#pragma once
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace cierzo {

// The kernel that boots an image directly, from the image's sidecar file `NAME.yaml`.
struct DirectKernel {
  std::string kernel, initrd, cmdline;
};

// One file of a disk's backing chain.
struct BackingFile {
  std::string path, format;
  bool operator==(const BackingFile&) const = default;
};

// An image as one host has it.
struct Image {
  std::string path, format;  // The format is "qcow2", or "raw" for anything else.
  std::optional<DirectKernel> kernel;
  std::vector<BackingFile> backing{};  // The files below it, nearest first.
  bool is_block_device = false;        // Only a shared disk can be one.

  // Returns the backing chain of an overlay of this image.
  [[nodiscard]] std::vector<BackingFile> chain() const {
    std::vector<BackingFile> files{{path, format}};
    files.insert(files.end(), backing.begin(), backing.end());
    return files;
  }
};

enum class ImagePart { disk, kernel, initrd };

struct ImageFile {
  ImagePart part = ImagePart::disk;
  std::uint64_t bytes = 0;
  std::string sha256;  // As sha256sum prints it.
  bool operator==(const ImageFile&) const = default;
};

struct ImageContent {
  // The disk, followed by the kernel and the initrd if the image is booted directly.
  std::vector<ImageFile> files;
  std::string cmdline;           // The kernel's command line.
  std::uint32_t mode = 0;        // The permissions of the disk file, such as 0644.
  std::string problem;           // Why the image cannot be copied or used; usually empty.
  bool lacks_boot_file = false;  // The `problem` is that its kernel or its initrd is missing.
  bool operator==(const ImageContent&) const = default;
};

inline constexpr std::uint64_t blank_image_bytes = 1 << 20;  // All are zeros.

// True for a name that an ISO image in the image directory can have.
[[nodiscard]] bool is_iso_name(const std::string& name);

// Returns the total size of the files, which are transferred as one stream.
[[nodiscard]] std::uint64_t bytes_of(const ImageContent& content);

// Returns a digest of everything that a VM sees. Equal digests mean equal images.
[[nodiscard]] std::string digest_of(const ImageContent& content);

[[nodiscard]] std::string format_bytes(std::uint64_t bytes);                  // "1.2 GiB"
[[nodiscard]] std::string progress(std::uint64_t done, std::uint64_t bytes);  // "45 % of 1.2 GiB"

}  // namespace cierzo
