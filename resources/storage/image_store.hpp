// The interface to the images of one host: it lists them, reads them for other hosts and writes
// those that arrive. FileImageStore and FakeImageStore implement it.
//
// Only images of the images' folder travel, by their name there. What an image consists of is one
// run of bytes: its files, one after the other.
//
// Calls block on disks. Several threads may call at once, but only one of them writes; nothing is
// thrown.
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
  std::map<std::string, ImageContent> contents;  // By name, for the images that have been read.
  bool needs_hashing = false;                    // ImageStore::hash_next() has work to do.
};

class ImageStore {
 public:
  ImageStore() = default;
  ImageStore(const ImageStore&) = delete;
  ImageStore& operator=(const ImageStore&) = delete;
  virtual ~ImageStore() = default;

  // Lists the images of the image directory.
  [[nodiscard]] virtual ImageInventory list() const = 0;
  // True when there is an image at this absolute path, which may be outside that directory.
  [[nodiscard]] virtual bool has_path(const std::string& path) const = 0;

  // Reads on in those whose content is not known yet, for a few MiB. False: there are none.
  [[nodiscard]] virtual bool hash_next() = 0;

  // At least one and at most `count` bytes of an image from `offset` on. Refused where the folder
  // has no such image, where it may not travel, or has other content than `digest` names.
  [[nodiscard]] virtual Outcome read(const std::string& image, const std::string& digest,
                                     std::uint64_t offset, std::size_t count,
                                     std::string& bytes) = 0;

  // Begins to write an image that is not here, or goes on with what has come of the same content:
  // `done` bytes. Refused where there is an image of that name, or no room for it.
  [[nodiscard]] virtual Outcome begin(const std::string& image, const ImageContent& content,
                                      std::uint64_t& done) = 0;
  // The bytes that follow. With the last ones it is checked against its digests and put in its
  // place, whole or not at all. After a refusal nothing of it is left.
  [[nodiscard]] virtual Outcome append(const std::string& image, const std::string& bytes) = 0;
  // Removes what has come of an image that was not finished.
  virtual void drop(const std::string& image) = 0;
};

}  // namespace cierzo
