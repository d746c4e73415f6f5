// The interface to the images of one host: it lists them, reads them for other hosts and writes
// incoming copies. FileImageStore and FakeImageStore implement it.
//
// Only images in the image directory are copied. An image is transferred as one byte stream, the
// concatenation of its files.
//
// Calls block on disk I/O and do not throw. Several threads may call at once, but only one writes.
#pragma once
#include <cstdint>
#include <map>
#include <string>

#include "resources/common/outcome.hpp"
#include "resources/model/image.hpp"

namespace cierzo {

struct ImageInventory {
  // Maps the name and the path of each image to a text that changes when the image does.
  std::map<std::string, std::string> digests;
  // By name, for the images that have been read, and with a `problem` for unusable files.
  std::map<std::string, ImageContent> contents;
  bool needs_hashing = false;  // hash_next() has work to do.
};

class ImageStore {
 public:
  ImageStore() = default;
  ImageStore(const ImageStore&) = delete;
  ImageStore& operator=(const ImageStore&) = delete;
  virtual ~ImageStore() = default;

  // Lists the images of the image directory.
  [[nodiscard]] virtual ImageInventory list() const = 0;
  // True when there is an image or a block device at this absolute path, in any directory.
  [[nodiscard]] virtual bool has_path(const std::string& path) const = 0;
  // Returns why no VM can use the file at this path, and what to do. Empty if it is missing.
  [[nodiscard]] virtual std::string path_problem(const std::string& path) const = 0;

  // Hashes a few more MiB of the images without a checksum. Returns false if there are none.
  [[nodiscard]] virtual bool hash_next() = 0;

  // Reads between one and `count` bytes from `offset`. Fails if the image is missing, cannot be
  // copied, or does not match `digest`.
  [[nodiscard]] virtual Outcome read(const std::string& image, const std::string& digest,
                                     std::uint64_t offset, std::size_t count,
                                     std::string& bytes) = 0;

  // Starts to write an image, or resumes a copy of the same content after `done` bytes. Fails if
  // the image exists or there is not enough space.
  [[nodiscard]] virtual Outcome begin(const std::string& image, const ImageContent& content,
                                      std::uint64_t& done) = 0;
  // Appends the next bytes. After the last ones it verifies the checksums and installs the image
  // atomically. A failure deletes the partial copy.
  [[nodiscard]] virtual Outcome append(const std::string& image, const std::string& bytes) = 0;
  // Deletes a partial copy.
  virtual void drop(const std::string& image) = 0;

  // Deletes an image, and succeeds if there is none. Fails if anything on this host needs the file.
  // It may be called while another image is written.
  [[nodiscard]] virtual Outcome remove(const std::string& image, bool dry_run) = 0;
};

}  // namespace cierzo
