// Examines the directory of a repository on this host. The calls block, and throw Refused.
#pragma once
#include <string>

#include "agent/proto/backup.pb.h"

namespace cierzo {

// True if the URL is a path on the root file system, or on that of the agent's state. A mount point
// without its NAS is such a path. The path need not exist.
[[nodiscard]] bool is_on_own_disk(const std::string& url, const std::string& state_directory);

// Takes one step of the check, and creates no directory.
[[nodiscard]] backup::Directory check_directory(const std::string& path,
                                                const backup::DirectoryCheck& check,
                                                const std::string& state_directory);

}  // namespace cierzo
