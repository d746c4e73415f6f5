// A part of a host that half works: the host is online, but serves worse than its peers. Pure.
// (docs/design/DEGRADED_HOSTS.md)
#pragma once
#include <map>
#include <string>

#include "resources/common/ids.hpp"

namespace cierzo {

struct HostFault {
  enum class Kind { packet_loss, flapping, mtu, hung_starts, slow_disk, hung_disk };
  Kind kind = Kind::packet_loss;
  // The part and its measurement, as a clause that follows "node2 is degraded: ". An example is
  // "its network loses 10 % of the packets, and that of the other hosts 0 %".
  std::string measurement{};
  bool operator==(const HostFault&) const = default;
};

// The hosts that are worse than their peers now. It is empty if all hosts suffer alike.
using HostFaults = std::map<HostId, HostFault>;

}  // namespace cierzo
