// The process that measures the file system of the disks. A thread that waits for a hung disk
// cannot be killed, so in the agent it would keep the locks that the next agent needs.
#pragma once
#include <string>

namespace cierzo {

inline constexpr const char* disk_probe_option = "--probe-disk";

// The main function of `agentd --probe-disk DIRECTORY`. It writes the bytes of one DiskReading to
// its standard output in each interval, until nobody reads them.
[[nodiscard]] int run_disk_probe(const std::string& directory);

}  // namespace cierzo
