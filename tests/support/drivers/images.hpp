// The images of a fake host. Each is one file that repeats the first letter of its digest, which is
// enough to detect a wrong or incomplete copy.
#pragma once
#include <map>
#include <mutex>
#include <string>

#include "resources/storage/image_store.hpp"

namespace cierzo {

class FakeImageStore : public ImageStore {
 public:
  // `images` maps names or paths to digests. Each image has the size `bytes`.
  FakeImageStore(std::map<std::string, std::string> images, std::uint64_t bytes)
      : images_(std::move(images)), bytes_(bytes) {}

  [[nodiscard]] std::map<std::string, std::string> all() const;
  [[nodiscard]] bool has(const std::string& image) const { return all().contains(image); }
  [[nodiscard]] std::map<std::string, ImageContent> contents() const;

  void set(std::map<std::string, std::string> images);
  void set_corrupt(bool is);  // Reads return wrong bytes.

  [[nodiscard]] ImageInventory list() const override { return {all(), contents(), false}; }
  // All hosts have mounted /shared/, and every file below it exists.
  [[nodiscard]] bool has_path(const std::string& path) const override {
    return path.starts_with("/shared/") || (path.starts_with('/') && has(path));
  }
  [[nodiscard]] std::string path_problem(const std::string&) const override { return {}; }
  [[nodiscard]] bool hash_next() override { return false; }
  [[nodiscard]] Outcome read(const std::string& image, const std::string& digest,
                             std::uint64_t offset, std::size_t count, std::string& bytes) override;
  [[nodiscard]] Outcome begin(const std::string& image, const ImageContent& content,
                              std::uint64_t& done) override;
  [[nodiscard]] Outcome append(const std::string& image, const std::string& bytes) override;
  void drop(const std::string& image) override;
  [[nodiscard]] Outcome remove(const std::string& image, bool dry_run) override;

 private:
  struct Writing {
    ImageContent content;
    std::uint64_t done = 0;
    bool right = true;
  };
  [[nodiscard]] ImageContent content_of(const std::string& digest) const;

  mutable std::mutex mutex_;
  std::map<std::string, std::string> images_;
  const std::uint64_t bytes_;
  std::map<std::string, Writing> writing_;
  bool corrupt_ = false;
};

}  // namespace cierzo
