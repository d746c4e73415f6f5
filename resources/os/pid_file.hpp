// The PID files of QEMU's programs. Their process holds a lock on the file, so a reused PID is
// never mistaken for it. Any thread may call.
#pragma once
#include <fcntl.h>

#include <cerrno>
#include <string>

#include "resources/os/files.hpp"
#include "resources/os/unique_fd.hpp"

namespace cierzo {

// Returns the process that has locked the file, or 0. Throws Refused if that cannot be determined.
[[nodiscard]] inline pid_t pid_file_holder(const std::string& path) {
  const UniqueFd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK));
  if (!file && (errno == ENOENT || errno == ELOOP || errno == ENXIO)) return 0;
  struct flock lock {};
  lock.l_type = F_WRLCK;
  if (!file || ::fcntl(file.get(), F_GETLK, &lock) != 0) refuse_errno(path);
  return lock.l_type == F_UNLCK ? 0 : lock.l_pid;
}

}  // namespace cierzo
