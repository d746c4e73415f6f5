// The nftables rules that isolate the seats of labs on a host's bridges. Pure.
// (docs/design/LABS.md, "Isolation")
#pragma once
#include <map>
#include <string>
#include <string_view>

#include "resources/model/vm_metadata.hpp"

namespace cierzo {

inline constexpr const char* isolation_table = "cierzo_seats";  // In the family `bridge`.
// An interface with this prefix passes no packet unless the table has rules for it.
inline constexpr std::string_view seat_port_prefix = "czs";

// Returns the name of an isolated VM's tap device, which is the same on every host.
[[nodiscard]] std::string seat_port(const InstanceName& instance);

// Returns the input for `nft -f`, which replaces the table in one transaction. A filter with a
// malformed address gets no rules, so its VM is cut off.
[[nodiscard]] std::string isolation_ruleset(const std::map<InstanceName, PortFilter>& filters);

}  // namespace cierzo
