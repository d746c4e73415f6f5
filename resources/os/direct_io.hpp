// Finds out whether a VM's disk should bypass the host's page cache.
#pragma once
#include <string>

namespace cierzo {

// True if the file can be opened with O_DIRECT, and its file system keeps no checksums of the data.
// Any error gives false. It may be called from any thread, and hangs as long as the storage does.
[[nodiscard]] bool suits_direct_io(const std::string& path);

}  // namespace cierzo
