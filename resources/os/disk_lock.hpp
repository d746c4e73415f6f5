// Takes and tests the locks with which QEMU keeps a second writer from a disk (block/file-posix.c).
#pragma once
#include <fcntl.h>

#include <string>

#include "resources/os/unique_fd.hpp"

namespace cierzo {

// True if a QEMU process may write to the open file. A file server answers for all of its clients.
[[nodiscard]] inline bool has_writer(const UniqueFd& file) {
  constexpr off_t may_write = 101;
  struct flock lock {};
  lock.l_type = F_WRLCK;
  lock.l_start = may_write;
  lock.l_len = 1;
  return file && ::fcntl(file.get(), F_OFD_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
}

// Takes the lock with which a QEMU process says that it shares no write access.
// A VM with this disk then fails to start: "Failed to get "write" lock". The
// lock lasts as long as the descriptor, which is invalid after a failure. It does not affect a VM
// that already runs.
[[nodiscard]] inline UniqueFd lock_against_writers(const std::string& path) {
  constexpr off_t unshared_write = 201;
  UniqueFd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY));
  struct flock lock {};
  lock.l_type = F_RDLCK;
  lock.l_whence = SEEK_SET;
  lock.l_start = unshared_write;
  lock.l_len = 1;
  if (!file || ::fcntl(file.get(), F_OFD_SETLK, &lock) != 0) return {};
  return file;
}

}  // namespace cierzo
