#include "resources/storage/local/space_use.hpp"

#include <algorithm>
#include <filesystem>

#include "resources/storage/local/volume_files.hpp"

namespace cierzo {
namespace {

// More than the tables and bitmaps of a qcow2 file of that size can take.
std::uint64_t qcow2_overhead(std::uint64_t size) { return size / 1024 + (2 << 20); }

}  // namespace

SpaceUse measure_space_use(const DiskOwner& owner, const VolumePaths& files) {
  SpaceUse use;
  for (const auto& [volume, path] : files) {
    const bool is_reserved = volume.empty() ? owner.sized : !owner.thin.contains(volume);
    const std::uint64_t size = is_reserved ? virtual_size(path) : 0;
    if (is_reserved && size == 0) continue;
    const std::uint64_t allocated = allocated_size(path);
    use.promised += size - std::min(size, allocated);
    // XFS allocates ahead of the end of a file, which is not the guest's doing.
    std::error_code error;
    const auto used = std::min<std::uint64_t>(allocated, std::filesystem::file_size(path, error));
    use.excess += used - std::min(used, is_reserved ? size + qcow2_overhead(size) : 0);
  }
  return use;
}

}  // namespace cierzo
