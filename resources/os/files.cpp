#include "resources/os/files.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <fstream>

#include "resources/common/units.hpp"
#include "resources/os/space_reserve.hpp"
#include "resources/os/unique_fd.hpp"

namespace cierzo {

void refuse_errno(const std::string& path) {
  const int error = errno;
  refuse(path + ": " + std::strerror(error));
}

void check_error(const std::error_code& error, const std::string& path) {
  if (error) refuse(path + ": " + error.message());
}

bool path_exists(const std::string& path) {
  std::error_code error;
  const bool found = std::filesystem::exists(path, error);
  check_error(error, path);
  return found;
}

void remove_file(const std::string& path) {
  if (std::remove(path.c_str()) != 0 && errno != ENOENT) refuse_errno(path);
}

bool remove_tree(const std::string& path) {
  std::error_code error;
  const bool removed = std::filesystem::remove_all(path, error) > 0;
  check_error(error, path);
  return removed;
}

void rename_file(const std::string& from, const std::string& to) {
  if (std::rename(from.c_str(), to.c_str()) != 0) refuse_errno(to);
}

void make_private_directory(const std::string& path) {
  if (::access(path.c_str(), F_OK) != 0) release_reserved_space(path, SpaceNeed::small_file);
  if (::mkdir(path.c_str(), 0700) != 0 && errno != EEXIST) refuse_errno(path);
}

void make_qemu_directory(const std::string& path) {
  std::error_code error;
  std::filesystem::create_directories(path, error);
  check_error(error, path);
  set_qemu_directory_mode(path);
}

void set_qemu_directory_mode(const std::string& path) {
  struct stat status {};
  if (::stat(path.c_str(), &status) == 0 && (status.st_mode & 07777) == 0711) return;
  if (::chmod(path.c_str(), 0711) != 0) refuse_errno(path);
}

Paths try_list_directory(const std::string& path, std::error_code* error) {
  Paths entries;
  std::error_code failure;
  std::filesystem::directory_iterator at(path, failure), end;
  for (; !failure && at != end; at.increment(failure)) entries.push_back(at->path());
  if (error != nullptr) *error = failure;
  return entries;
}

Paths list_directory(const std::string& path) {
  std::error_code error;
  Paths entries = try_list_directory(path, &error);
  if (error != std::errc::no_such_file_or_directory) check_error(error, path);
  return entries;
}

std::string file_text(const std::string& path) {
  std::ifstream in(path, std::ios::binary);
  return {std::istreambuf_iterator<char>(in), {}};
}

void write_whole_file(const std::string& path, const std::string& text) {
  const std::string draft = path + ".new";
  release_reserved_space(path, SpaceNeed::small_file);
  const UniqueFd file(
      open(draft.c_str(), O_CREAT | O_TRUNC | O_WRONLY | O_CLOEXEC | O_NOFOLLOW, 0600));
  if (!file) refuse_errno(draft);
  errno = ENOSPC;  // A short write does not set errno.
  const auto size = static_cast<ssize_t>(text.size());
  if (write(file.get(), text.data(), text.size()) != size || fsync(file.get()) != 0) {
    refuse_errno(draft);
  }
  rename_file(draft, path);
  sync_directory(std::filesystem::path(path).parent_path());
}

void sync_directory(const std::string& path) {
  const UniqueFd directory(open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!directory || fsync(directory.get()) != 0) refuse_errno(path);
}

void sync_with_mode(const std::string& path, std::uint32_t mode) {
  const UniqueFd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
  if (!file || ::fchmod(file.get(), mode) != 0 || ::fsync(file.get()) != 0) refuse_errno(path);
  sync_directory(std::filesystem::path(path).parent_path());
}

void require_free_space(const std::string& directory, std::uint64_t bytes) {
  std::error_code error;
  const std::filesystem::space_info space = std::filesystem::space(directory, error);
  check_error(error, directory);
  const std::uint64_t reserve = std::min<std::uint64_t>(space.capacity / 20, 2ULL << 30);
  if (space.available >= bytes + reserve) return;
  refuse(FailureKind::no_capacity,
         "not enough space in " + directory + ": " + print_disk_space(space.available) +
             " is free" + (bytes == 0 ? "" : ", " + print_disk_space(bytes) + " is needed") +
             ", and " + print_disk_space(reserve) + " is reserved for the VMs; free space there");
}

}  // namespace cierzo
