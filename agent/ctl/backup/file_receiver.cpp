#include "agent/ctl/backup/file_receiver.hpp"

#include <fcntl.h>
#include <sys/stat.h>

#include <array>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <cstring>

#include "resources/common/text.hpp"

namespace cierzo::ctl {
namespace {

constexpr const char* staged_copy = "/copy";

// True for names that are joined by single slashes, and lead only downwards.
bool is_downward_path(const std::string& path) {
  const std::string enclosed = "/" + path + "/";
  return !path.contains('\0') && !enclosed.contains("//") && !enclosed.contains("/./") &&
         !enclosed.contains("/../");
}

Refusal copy_exists(const std::string& path) {
  return {exit_failed, path + " already exists", "remove it, or choose another destination"};
}

}  // namespace

FileReceiver::FileReceiver(const std::filesystem::path& destination, const std::string& name) {
  namespace fs = std::filesystem;
  std::error_code error;
  if (!destination.has_filename()) fs::create_directories(destination, error);
  view_.set_path(
      (fs::is_directory(destination, error) ? destination / name : destination).string());
  if (fs::exists(fs::symlink_status(view_.path(), error))) throw copy_exists(view_.path());
  std::string staging = (fs::path(view_.path()).parent_path() / "agentctl-extract.XXXXXX").string();
  if (::mkdtemp(staging.data()) == nullptr) fail_with_errno();
  staging_ = staging;
}

FileReceiver::~FileReceiver() {
  std::error_code ignored;
  std::filesystem::remove_all(staging_, ignored);
}

void FileReceiver::fail_with_errno() const {
  const std::string cause = std::strerror(errno);
  throw Refusal{exit_failed,
                view_.path() + brief(strip_control_characters(current_)) + ": " + cause};
}

void FileReceiver::add(const api::FilePiece& piece) {
  for (const api::FilePiece::Part& part : piece.parts()) {
    if (!part.continued()) begin(part);
    if (!part.directory()) append(part);
  }
  is_complete_ = piece.last();
}

// The staging directory has only what this function has created, so no path leads through a link.
void FileReceiver::begin(const api::FilePiece::Part& part) {
  end_file();
  if (!part.path().empty() && !is_downward_path(part.path()))
    throw Refusal{exit_failed, "the backup has a file with an invalid name; nothing was extracted"};
  current_ = part.path().empty() ? "" : "/" + part.path();
  const std::string path = staging_ + staged_copy + current_;
  const mode_t mode = part.mode() & 0755;
  if (part.directory()) {
    if (::mkdir(path.c_str(), mode | 0700) != 0) fail_with_errno();
    return;
  }
  file_ = UniqueFd(::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode | 0600));
  if (!file_) fail_with_errno();
  size_ = 0;
  modified_ = api::parse_timestamp(part.modified_at()).value_or(0);
  view_.set_file_count(view_.file_count() + 1);
}

void FileReceiver::append(const api::FilePiece::Part& part) {
  if (!file_) throw Refusal{exit_failed, "the agent has sent data that belongs to no file"};
  for (std::string_view rest = part.data(); !rest.empty();) {
    const ssize_t count =
        ::pwrite(file_.get(), rest.data(), rest.size(), static_cast<off_t>(size_));
    if (count < 0) fail_with_errno();
    size_ += static_cast<std::size_t>(count);
    rest.remove_prefix(static_cast<std::size_t>(count));
  }
  size_ += api::to_integer(part.zero_bytes());
}

void FileReceiver::end_file() {
  if (!file_) return;
  const std::array<timespec, 2> times{{{0, UTIME_OMIT}, {modified_, 0}}};
  if (::ftruncate(file_.get(), static_cast<off_t>(size_)) != 0 ||
      ::futimens(file_.get(), times.data()) != 0)
    fail_with_errno();
  file_ = UniqueFd();
  view_.set_size_bytes(view_.size_bytes() + api::to_number(size_));
}

void FileReceiver::commit() {
  if (!is_complete_) throw Refusal{exit_failed, "the files arrived incomplete", "run it again"};
  end_file();
  current_.clear();
  const std::string from = staging_ + staged_copy;
  const char* to = view_.path().c_str();
  if (::renameat2(AT_FDCWD, from.c_str(), AT_FDCWD, to, RENAME_NOREPLACE) == 0) return;
  if (errno == EEXIST) throw copy_exists(view_.path());
  if (errno != EINVAL || ::rename(from.c_str(), to) != 0) fail_with_errno();  // NFS lacks the flag.
}

}  // namespace cierzo::ctl
