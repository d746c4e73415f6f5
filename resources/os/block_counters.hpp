// The I/O counters of a block device. (the kernel's block/stat.rst)
#pragma once
#include <cstdint>
#include <filesystem>

namespace cierzo {

struct BlockCounters {
  std::uint64_t reads = 0, writes = 0;  // Completed requests. Discards count as writes.
  std::uint64_t read_bytes = 0, written_bytes = 0;
  std::uint64_t active_ms = 0;  // The time during which the device had a request.
};

// Reads the counters of the disk or partition with this directory in sysfs. They are 0 if it does
// not exist. Before Linux 6.2, a multipath NVMe drive counts only on its hidden paths, which are
// then looked up in `all_disks`.
[[nodiscard]] BlockCounters read_block_counters(
    const std::filesystem::path& device, const std::filesystem::path& all_disks = "/sys/block");

}  // namespace cierzo
