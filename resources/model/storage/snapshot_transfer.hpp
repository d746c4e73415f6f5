// The messages by which a host reads the snapshots of another host's disk.
// (docs/design/SNAPSHOTS.md, "Copies on other hosts")
#pragma once
#include <cstdint>
#include <string>
#include <vector>

#include "resources/common/ids.hpp"

namespace cierzo {

// Asks for the next blocks of one file in which `snapshot` differs from `base`.
struct SnapshotRequest {
  std::uint64_t number = 0;  // Matches the response. A repetition has the same.
  InstanceName instance{};
  std::string volume{};    // The root disk has the empty name.
  std::string snapshot{};  // An ID. If it is empty, the response lists the file's snapshots.
  std::string base{};      // An ID, or empty for a file without any data.
  std::uint64_t offset = 0;
};

// The response to a SnapshotRequest. Each block has 64 KiB, and is named by its offset.
struct SnapshotBlocks {
  std::uint64_t number = 0;
  std::string error{};
  std::vector<std::string> snapshots{};  // The IDs, in the order in which they were taken.
  std::uint64_t file_bytes = 0;          // With that list: the space that the file occupies.
  std::vector<std::uint64_t> stored{};   // The blocks whose content is in `data`, in that order.
  std::string data{};
  std::vector<std::uint64_t> zeroed{};
  std::vector<std::uint64_t> unwritten{};  // The blocks that have the content of a new disk.
  std::uint64_t next = 0;                  // The offset for the next request; 0 at the end.
};

// The limits of one SnapshotBlocks: for `stored`, and for each of the other two lists.
inline constexpr std::size_t stored_blocks_max = 7, listed_blocks_max = 2048;

}  // namespace cierzo
