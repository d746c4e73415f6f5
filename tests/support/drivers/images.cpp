#include "tests/support/drivers/images.hpp"

#include <algorithm>

namespace cierzo {

ImageContent FakeImageStore::content_of(const std::string& digest) const {
  return {{{ImagePart::disk, bytes_, digest}}, {}, 0644, {}};
}

std::map<std::string, std::string> FakeImageStore::all() const {
  const std::lock_guard lock(mutex_);
  return images_;
}

std::map<std::string, ImageContent> FakeImageStore::contents() const {
  std::map<std::string, ImageContent> contents;
  for (const auto& [image, digest] : all()) {
    if (!image.starts_with('/')) contents[image] = content_of(digest);
  }
  return contents;
}

void FakeImageStore::set(std::map<std::string, std::string> images) {
  const std::lock_guard lock(mutex_);
  images_ = std::move(images);
}

void FakeImageStore::set_corrupt(bool is) {
  const std::lock_guard lock(mutex_);
  corrupt_ = is;
}

Outcome FakeImageStore::read(const std::string& image, const std::string& digest,
                             std::uint64_t offset, std::size_t count, std::string& bytes) {
  const std::lock_guard lock(mutex_);
  const auto found = images_.find(image);
  if (found == images_.end() || digest_of(content_of(found->second)) != digest) {
    return {FailureKind::not_found, "image " + image + " is not on this host"};
  }
  if (offset >= bytes_) return {FailureKind::other, "cannot read past the end of image " + image};
  const char letter = corrupt_ ? '?' : found->second.front();
  bytes.assign(std::min<std::uint64_t>(count, bytes_ - offset), letter);
  return {};
}

Outcome FakeImageStore::begin(const std::string& image, const ImageContent& content,
                              std::uint64_t& done) {
  const std::lock_guard lock(mutex_);
  if (images_.contains(image))
    return {FailureKind::already_exists, "image " + image + " already exists"};
  Writing& writing = writing_[image];
  if (writing.content != content) writing = {content};
  done = writing.done;
  return {};
}

Outcome FakeImageStore::append(const std::string& image, const std::string& bytes) {
  const std::lock_guard lock(mutex_);
  const auto found = writing_.find(image);
  if (found == writing_.end()) return {FailureKind::not_found, image + " is not being copied"};
  Writing& writing = found->second;
  const std::string& digest = writing.content.files.front().sha256;
  writing.done += bytes.size();
  writing.right = writing.right && bytes.find_first_not_of(digest.front()) == bytes.npos;
  if (writing.done < bytes_of(writing.content)) return {};
  const bool right = writing.right;
  if (right) images_[image] = digest;
  writing_.erase(found);
  if (right) return {};
  return {FailureKind::other, "the copy of " + image + " has the wrong SHA-256 checksum"};
}

void FakeImageStore::drop(const std::string& image) {
  const std::lock_guard lock(mutex_);
  writing_.erase(image);
}

Outcome FakeImageStore::remove(const std::string& image, bool dry_run) {
  const std::lock_guard lock(mutex_);
  if (!dry_run) images_.erase(image);
  return {};
}

}  // namespace cierzo
