// Chooses the networks and the addresses of an imported VM's interfaces. Pure.
#pragma once
#include <string>
#include <vector>

#include "resources/domain_xml/import/original.hpp"
#include "resources/model/network/network.hpp"

namespace cierzo {

// The options of `agentctl import`. A list is empty, or has a value for each interface. One element
// of `ips` is for the main interface.
struct AddressingOptions {
  std::vector<std::string> ips{};       // Addresses, "dhcp" or "unmanaged".
  std::vector<std::string> networks{};  // Names.
};

struct ImportedInterfaces {
  std::string error{}, hint{};  // With an error, the rest is void.
  // The interfaces that the manifest will list, in the original VM's order. All others stay on
  // their bridges.
  std::vector<Interface> declared{};
  bool is_readdressed = false;  // The guest agent is to set another address than the guest has.
  std::vector<std::string> warnings{};
};

[[nodiscard]] ImportedInterfaces choose_interfaces(const OriginalDomain& original,
                                                   const std::vector<NetworkConfig>& networks,
                                                   const AddressingOptions& options);

}  // namespace cierzo
