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

// Returns the enumerator's name, which is stable in JSON and metrics.
[[nodiscard]] inline std::string to_string(HostFault::Kind kind) {
  constexpr const char* names[] = {"packet_loss", "flapping",  "mtu",
                                   "hung_starts", "slow_disk", "hung_disk"};
  return names[static_cast<int>(kind)];
}

// What is moved off a degraded host.
enum class DegradedMoves { none, replicas, all };

// The catalog's record of a host that is degraded, or was so lately.
struct DegradedRecord {
  HostFault::Kind kind = HostFault::Kind::packet_loss;
  std::string measurement{};
  int relapses = 0;
  DegradedMoves moves = DegradedMoves::none;
  bool operator==(const DegradedRecord&) const = default;
};
using DegradedRecords = std::map<HostId, DegradedRecord>;

}  // namespace cierzo
