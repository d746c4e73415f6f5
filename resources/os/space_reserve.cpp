#include "resources/os/space_reserve.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>

#include "resources/os/unique_fd.hpp"

namespace cierzo {
namespace {

constexpr const char* reserve_name = ".cierzo-reserve";
constexpr off_t reserve_bytes_max = 32 << 20, reserve_part_bytes = 256 << 10;
// On XFS, a qcow2 file grows by at least 1 MiB. (PITFALLS.md, "Full file systems")
constexpr off_t small_file_bytes = 128 << 10, recovery_bytes = 3 << 20;

struct ReserveSpace {
  off_t wanted = 0, available = 0;  // Both are 0 if the directory cannot be examined.
};

ReserveSpace reserve_space_of(const std::string& directory) {
  std::error_code error;
  const std::filesystem::space_info space = std::filesystem::space(directory, error);
  if (error) return {};
  return {std::min(static_cast<off_t>(space.capacity / 32 >> 20 << 20), reserve_bytes_max),
          static_cast<off_t>(space.available)};
}

// Only an attempt tells, because root may use blocks that do not count as available.
bool lacks_blocks(const std::string& directory, off_t bytes) {
  if (reserve_space_of(directory).available >= bytes) return false;
  const UniqueFd file(::open(directory.c_str(), O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600));
  if (file && ::fallocate(file.get(), 0, 0, bytes) == 0) return false;
  return errno == ENOSPC || errno == EDQUOT;
}

UniqueFd open_reserve_above(std::filesystem::path directory) {
  for (;; directory = directory.parent_path()) {
    UniqueFd file(
        ::open((directory / reserve_name).c_str(), O_WRONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
    if (file || !directory.has_relative_path()) return file;
  }
}

}  // namespace

void refill_space_reserve(const std::string& directory) {
  const ReserveSpace space = reserve_space_of(directory);
  const std::string path = directory + "/" + reserve_name;
  struct stat status {};
  const off_t size = ::stat(path.c_str(), &status) == 0 ? status.st_size : 0;
  if (size >= space.wanted || space.available < 4 * space.wanted) return;
  const UniqueFd file(::open(path.c_str(), O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600));
  if (file) (void)::posix_fallocate(file.get(), 0, space.wanted);
}

void release_reserved_space(const std::string& path, SpaceNeed need) {
  const std::string directory = std::filesystem::path(path).parent_path();
  const bool is_small = need == SpaceNeed::small_file;
  const off_t bytes = is_small ? small_file_bytes : recovery_bytes;
  const ReserveSpace space = reserve_space_of(directory);
  if (space.wanted == 0 || space.available >= bytes) return;
  const UniqueFd reserve = open_reserve_above(directory);
  struct stat file {};
  struct stat place {};
  if (!reserve || ::fstat(reserve.get(), &file) != 0 || ::stat(directory.c_str(), &place) != 0 ||
      file.st_dev != place.st_dev || (is_small && !lacks_blocks(directory, bytes))) {
    return;
  }
  // A recovery always draws, because QEMU may have to write, which is not root.
  const off_t left = std::max(file.st_size - std::max(bytes - space.available, reserve_part_bytes),
                              is_small ? space.wanted / 2 : 0);
  if (left < file.st_size && ::ftruncate(reserve.get(), left) == 0) (void)::fsync(reserve.get());
}

}  // namespace cierzo
