// What kind of file system a path is on, and whether its locks hold. The functions throw nothing.
// Those that take a path hang as long as its storage does.
#pragma once
#include <optional>
#include <string>
#include <vector>

namespace cierzo {

// Returns the mount options, such as "rw,vers=4.2,hard". Returns none if the path is not on NFSv4,
// or is inaccessible.
[[nodiscard]] std::optional<std::string> find_nfs4_options(const std::string& path);

// Returns the options with which an NFS client can write after it has lost a lock.
[[nodiscard]] std::vector<std::string> find_lockless_nfs_options(const std::string& options);
// True if the kernel parameter nfs.recover_lost_locks has that effect on all mounts.
[[nodiscard]] bool recovers_lost_nfs_locks();

// True for the common file systems that only one kernel can mount at a time.
[[nodiscard]] bool is_on_local_file_system(const std::string& path);

}  // namespace cierzo
