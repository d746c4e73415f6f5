// Reads the XML of a domain that the administrator already has, for `agentctl import`. Pure.
#pragma once
#include <cstdint>
#include <map>
#include <string>
#include <vector>

namespace cierzo {

// A disk that the domain writes to.
struct OriginalDisk {
  std::string target{};  // "vda"
  std::string format{};
  std::string path{};            // Empty for a volume, until the caller has looked it up.
  std::string pool{}, volume{};  // Only for a volume of a storage pool.
};

struct OriginalDomain {
  std::string name{}, uuid{};
  std::uint64_t memory_kib = 0;
  int vcpus = 1;
  std::string mac{};                  // Of the main interface; empty if there is none.
  std::vector<OriginalDisk> disks{};  // The boot disk is first.
  // Sentences on why the domain cannot be imported, and on what its copy will lack.
  std::vector<std::string> obstacles{}, warnings{};
  std::vector<std::string> macs{};                      // Of all interfaces.
  std::map<std::string, std::string> macs_by_bridge{};  // Of the first interface on each bridge.
};

// `xml` is libvirt's own output, which has sizes in KiB. Malformed XML is an obstacle.
[[nodiscard]] OriginalDomain read_original(const std::string& xml);

// Returns a domain template with the same devices that names none of the original's writable disks.
// `copies` maps the target of each of them, except the boot disk, to the path of its qcow2 copy.
// The manifest sets `main_mac`, and the template keeps the other MAC addresses.
[[nodiscard]] std::string template_of_original(const std::string& xml,
                                               const std::map<std::string, std::string>& copies,
                                               const std::string& main_mac);

}  // namespace cierzo
