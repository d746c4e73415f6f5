#include "resources/os/direct_io.hpp"

#include <fcntl.h>
#include <linux/magic.h>
#include <sys/vfs.h>

#include "resources/os/unique_fd.hpp"

namespace cierzo {

// A guest may change a page while it is being written. Without the copy in the page cache, the
// checksum of Btrfs or ZFS would then not match, and the guest would get an I/O error.
bool suits_direct_io(const std::string& path) {
  constexpr long zfs_magic = 0x2fc12fc1;
  const UniqueFd file(::open(path.c_str(), O_RDONLY | O_DIRECT | O_CLOEXEC | O_NONBLOCK));
  struct statfs system {};
  return file && ::fstatfs(file.get(), &system) == 0 && system.f_type != BTRFS_SUPER_MAGIC &&
         system.f_type != zfs_magic;
}

}  // namespace cierzo
