// The blocks that scrubs have overwritten: DISKS/scrubbed/INSTANCE.JOB/ on the primary.
// docs/guides/replication.md describes the files. The functions block, and throw Refused.
#pragma once
#include <chrono>
#include <cstdint>
#include <filesystem>
#include <string>
#include <vector>

#include "resources/storage/scrubber.hpp"

namespace cierzo {

inline constexpr std::chrono::days saved_blocks_lifetime{30};

[[nodiscard]] std::string saved_blocks_root(const std::string& disks_directory);

// Adds the wrong contents durably, and returns the directory. It refuses if the file system is
// nearly full. Without `order.keep`, it also refuses to let the instance have more than a tenth of
// `disk_bytes`, or 256 MiB, because a guest can cause differences on purpose.
std::string save_blocks(const std::string& disks_directory, const ScrubOrder& order,
                        std::uint64_t disk_bytes, const std::vector<BlockRepair>& repairs);

void expire_saved_blocks(const std::string& disks_directory, std::filesystem::file_time_type now);

}  // namespace cierzo
