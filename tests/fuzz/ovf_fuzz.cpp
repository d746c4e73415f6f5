// Fuzzes the descriptor of an OVA. The domain of an accepted one names no file of the host.
#include <cstdint>
#include <cstdlib>

#include "resources/domain_xml/import/ovf.hpp"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace cierzo;
  const Appliance appliance = read_ovf({reinterpret_cast<const char*>(data), size}, "a.ovf");
  if (!appliance.error.empty()) return 0;
  for (const char* element : {"<source file", "<source dev", "<script"}) {
    if (appliance.xml.find(element) != std::string::npos) std::abort();
  }
  for (const auto& [target, disk] : appliance.disks) {
    if (disk.bytes > appliance_disk_bytes_max) std::abort();
  }
  return 0;
}
