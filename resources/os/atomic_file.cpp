#include "resources/os/atomic_file.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>

#include "resources/os/error.hpp"

namespace cierzo {
namespace {

[[noreturn]] void refuse(const std::string& path, int error) {
  throw Refused{{FailureKind::other, path + ": " + std::strerror(error)}};
}

}  // namespace

void write_whole_file(const std::string& path, const std::string& text) {
  const std::string unfinished = path + ".new";
  const int file =
      open(unfinished.c_str(), O_CREAT | O_TRUNC | O_WRONLY | O_CLOEXEC | O_NOFOLLOW, 0600);
  if (file < 0) refuse(unfinished, errno);
  errno = ENOSPC;  // Where fewer bytes were taken than there are.
  const bool written = write(file, text.data(), text.size()) == static_cast<ssize_t>(text.size()) &&
                       fsync(file) == 0;
  const int error = errno;
  close(file);
  if (!written) refuse(unfinished, error);
  if (std::rename(unfinished.c_str(), path.c_str()) != 0) refuse(path, errno);
  sync_directory(std::filesystem::path(path).parent_path().string());
}

void sync_directory(const std::string& path) {
  const int folder = open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (folder < 0) refuse(path, errno);
  const bool synced = fsync(folder) == 0;
  const int error = errno;
  close(folder);
  if (!synced) refuse(path, error);
}

}  // namespace cierzo
