// Translates the OVF descriptor of a virtual appliance into a libvirt domain. The descriptor is not
// trusted: the domain gets only numbers, MAC addresses and words from our own tables. Pure.
#pragma once
#include <cstdint>
#include <map>
#include <string>
#include <vector>

namespace cierzo {

inline constexpr std::uint64_t appliance_disk_bytes_max = std::uint64_t{64} << 40;

struct ApplianceDisk {
  std::string file{};       // A relative URL in the archive. Empty for a blank disk.
  std::uint64_t bytes = 0;  // Only for a blank disk.
};

struct Appliance {
  std::string error{};  // Why it cannot be imported, after a position. The rest is then void.
  std::string xml{};    // For read_original(). Its disks have no source.
  std::map<std::string, ApplianceDisk> disks{};  // By target.
  std::vector<std::string> warnings{};
  std::map<std::string, std::uint64_t> file_bytes{};  // The declared sizes, by file. 0: unknown.
  std::vector<std::string> cdroms{};  // The files in its CD drives, like ApplianceDisk::file.
  bool has_secure_boot = false, is_windows = false;
};

// `file` names the descriptor in an error.
[[nodiscard]] Appliance read_ovf(const std::string& text, const std::string& file);

}  // namespace cierzo
