// What the tables of a qcow2 file with 64 KiB clusters cost: QEMU's cache, and time. Pure.
// (docs/design/STORAGE.md, "Large disks"; docs/qcow2-cache.txt in QEMU)
#pragma once
#include <cstdint>

namespace cierzo {

// Returns the option `cache-size` for a disk of that virtual size, or 0 to keep QEMU's default.
[[nodiscard]] std::uint64_t metadata_cache_bytes(std::uint64_t disk_bytes);

// Returns how much of a host's memory for VMs the cache of an open file of that length takes. It is
// 0 for a small file, whose cache is part of the memory that the host reserves for itself.
[[nodiscard]] std::uint64_t metadata_cache_overhead_kib(std::uint64_t file_bytes);

// Estimates how long QEMU serves no request while it creates or deletes a snapshot of that much
// data. It is 0 if that is too short to mention.
[[nodiscard]] std::uint64_t snapshot_pause_seconds(std::uint64_t data_bytes);

}  // namespace cierzo
