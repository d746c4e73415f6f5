#include "resources/storage/import/staged_file.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <utility>

#include "resources/os/files.hpp"

namespace cierzo {
namespace {

// Frequent syncs keep the writes of the state database fast, which may share the disk.
constexpr std::uint64_t staged_sync_bytes = 16 * 1024 * 1024;

std::string own_descriptors() { return "/proc/" + std::to_string(::getpid()) + "/fd/"; }

}  // namespace

StagedFile::StagedFile(std::string directory)
    : directory_(std::move(directory)),
      file_(::open(directory_.c_str(), O_TMPFILE | O_RDWR | O_CLOEXEC, 0600)) {
  if (!file_ && errno == EOPNOTSUPP) {
    constexpr std::string_view suffix = ".copy";  // See FileImageStore.
    hidden_path_ = directory_ + "/.staged-XXXXXX" + std::string(suffix);
    file_ = UniqueFd(::mkostemps(hidden_path_.data(), static_cast<int>(suffix.size()), O_CLOEXEC));
  }
  if (!file_) refuse_errno(directory_);
}

StagedFile::StagedFile(StagedFile&& other) noexcept { *this = std::move(other); }

StagedFile& StagedFile::operator=(StagedFile&& other) noexcept {
  std::swap(directory_, other.directory_);
  std::swap(hidden_path_, other.hidden_path_);
  std::swap(file_, other.file_);
  std::swap(appended_, other.appended_);
  std::swap(unsynced_, other.unsynced_);
  return *this;
}

StagedFile::~StagedFile() {
  if (!hidden_path_.empty()) ::unlink(hidden_path_.c_str());
}

std::string StagedFile::path() const { return own_descriptors() + std::to_string(file_.get()); }

bool StagedFile::is_staged(const std::string& path) { return path.starts_with(own_descriptors()); }

std::uint64_t StagedFile::size() const {
  struct stat status {};
  if (::fstat(file_.get(), &status) != 0) refuse_errno(directory_);
  return static_cast<std::uint64_t>(status.st_size);
}

void StagedFile::append(std::string_view bytes) {
  if (bytes.find_first_not_of('\0') == bytes.npos) {
    appended_ += bytes.size();
    if (::ftruncate(file_.get(), static_cast<off_t>(appended_)) != 0) refuse_errno(directory_);
    return;
  }
  if (unsynced_ == 0) require_free_space(directory_);
  unsynced_ += bytes.size();
  while (!bytes.empty()) {
    const ssize_t written =
        ::pwrite(file_.get(), bytes.data(), bytes.size(), static_cast<off_t>(appended_));
    if (written < 0 && errno == EINTR) continue;
    if (written < 0) refuse_errno(directory_);
    appended_ += static_cast<std::size_t>(written);
    bytes.remove_prefix(static_cast<std::size_t>(written));
  }
  if (unsynced_ < staged_sync_bytes) return;
  if (::fdatasync(file_.get()) != 0) refuse_errno(directory_);
  unsynced_ = 0;
}

void StagedFile::finish() const {
  if (::fsync(file_.get()) != 0) refuse_errno(directory_);
}

void StagedFile::link_as(const std::string& name) const {
  const std::string target = directory_ + "/" + name;
  if (::linkat(AT_FDCWD, path().c_str(), AT_FDCWD, target.c_str(), AT_SYMLINK_FOLLOW) != 0)
    refuse_errno(target);
  sync_directory(directory_);
}

}  // namespace cierzo
