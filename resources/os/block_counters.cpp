#include "resources/os/block_counters.hpp"

#include <array>
#include <fstream>
#include <string>

#include "resources/os/files.hpp"

namespace cierzo {
namespace {

void add_block_counters(const std::filesystem::path& device, BlockCounters& sum) {
  constexpr std::uint64_t bytes_per_sector = 512;  // Whatever the sectors of the device are.
  std::array<std::uint64_t, 12> field{};
  std::ifstream file(device / "stat");
  for (std::uint64_t& counter : field) file >> counter;
  sum.reads += field[0];
  sum.read_bytes += field[2] * bytes_per_sector;
  sum.writes += field[4] + field[11];
  sum.written_bytes += field[6] * bytes_per_sector;
  sum.active_ms += field[9];
}

// The path to "nvme0n1" through controller 2 is named "nvme0c2n1".
bool is_nvme_path(std::string name, const std::string& drive) {
  const std::size_t controller = name.find('c');
  if (controller == std::string::npos) return false;
  return name.erase(controller, name.find('n', controller) - controller) == drive;
}

}  // namespace

BlockCounters read_block_counters(const std::filesystem::path& device,
                                  const std::filesystem::path& all_disks) {
  BlockCounters counters;
  add_block_counters(device, counters);
  const std::string name = device.filename();
  if (counters.reads + counters.writes > 0 || !name.starts_with("nvme")) return counters;
  for (const std::filesystem::path& disk : try_list_directory(all_disks)) {
    if (is_nvme_path(disk.filename(), name)) add_block_counters(disk, counters);
  }
  return counters;
}

}  // namespace cierzo
