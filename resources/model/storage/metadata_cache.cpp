#include "resources/model/storage/metadata_cache.hpp"

#include <algorithm>

namespace cierzo {
namespace {

constexpr std::uint64_t cache_entry_bytes = 64 << 10, bytes_per_l2_table = 512 << 20;
// QEMU's default has the reference counts of this much data, and the L2 tables of this much.
constexpr std::uint64_t default_refcount_reach = 8ULL << 30, default_l2_reach = 256ULL << 30;
// QEMU maps the whole cache at once, which a small host would refuse for a huge, empty disk.
constexpr std::uint64_t cached_disk_bytes_max = 8ULL << 40;
constexpr std::uint64_t snapshot_bytes_per_second = 128ULL << 30;  // (pitfall L32: slow snapshots)

}  // namespace

// QEMU takes what the L2 tables need, and leaves the rest to the reference counts. Those get twice
// what the disk needs, because snapshots make the file longer. Their number is odd, because QEMU
// finds an entry by its offset modulo that number, and the offsets are 2 GiB apart.
std::uint64_t metadata_cache_bytes(std::uint64_t disk_bytes) {
  if (disk_bytes <= default_refcount_reach || disk_bytes > cached_disk_bytes_max) return 0;
  const std::uint64_t tables = (disk_bytes + bytes_per_l2_table - 1) / bytes_per_l2_table;
  return (tables + ((tables / 2) | 1)) * cache_entry_bytes;
}

// The large steps keep a growing file from changing its host's report.
std::uint64_t metadata_cache_overhead_kib(std::uint64_t file_bytes) {
  const std::uint64_t bytes = std::min(file_bytes, cached_disk_bytes_max);
  return (metadata_cache_bytes(bytes - bytes % default_l2_reach) >> 20) << 10;
}

std::uint64_t snapshot_pause_seconds(std::uint64_t data_bytes) {
  const std::uint64_t seconds = data_bytes / snapshot_bytes_per_second;
  return seconds > 1 ? seconds : 0;
}

}  // namespace cierzo
