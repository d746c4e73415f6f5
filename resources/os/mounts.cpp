#include "resources/os/mounts.hpp"

#include <linux/magic.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/vfs.h>

#include <algorithm>
#include <fstream>

namespace cierzo {

// statfs() does not tell the versions of NFS apart.
std::optional<std::string> find_nfs4_options(const std::string& path) {
  struct stat status {};
  if (::stat(path.c_str(), &status) != 0) return std::nullopt;
  const std::string device =
      " " + std::to_string(major(status.st_dev)) + ":" + std::to_string(minor(status.st_dev)) + " ";
  std::ifstream mounts("/proc/self/mountinfo");
  // "36 25 0:41 / /mnt rw shared:1 - nfs4 server:/ rw,vers=4.2". Spaces in paths are escaped.
  for (std::string line; std::getline(mounts, line);) {
    if (line.contains(device) && line.contains(" - nfs4 ")) return line.substr(line.rfind(' ') + 1);
  }
  return std::nullopt;
}

std::vector<std::string> find_lockless_nfs_options(const std::string& options) {
  std::vector<std::string> found;
  for (const std::string option :
       {"soft", "softerr", "nolock", "local_lock=all", "local_lock=posix"}) {
    if ((options + ",").contains("," + option + ",")) found.push_back(option);
  }
  return found;
}

bool recovers_lost_nfs_locks() {
  return std::ifstream("/sys/module/nfs/parameters/recover_lost_locks").get() == 'Y';
}

bool is_on_local_file_system(const std::string& path) {
  constexpr long zfs_magic = 0x2fc12fc1;
  constexpr long local_types[] = {EXT4_SUPER_MAGIC, XFS_SUPER_MAGIC,       BTRFS_SUPER_MAGIC,
                                  TMPFS_MAGIC,      OVERLAYFS_SUPER_MAGIC, zfs_magic};
  struct statfs status {};
  return ::statfs(path.c_str(), &status) == 0 && std::ranges::contains(local_types, status.f_type);
}

}  // namespace cierzo
