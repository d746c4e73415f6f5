// Says whether the cluster keeps its quorum if hosts go down. The N+1 state, `plan --assume-lost`,
// a drain, a shutdown and an upgrade all ask here. Pure.
#pragma once
#include <map>
#include <set>
#include <string>

#include "election/membership/members.hpp"
#include "resources/model/host.hpp"

namespace cierzo {

// Returns why a host's vote cannot be counted on, as in "node3 is lost"; empty if it can.
[[nodiscard]] std::string describe_absence(const std::string& name, HostState state,
                                           bool is_stopping);

// The result of describe_absence() for each host. A host without an entry is present.
using Absences = std::map<HostId, std::string>;

// Returns "the cluster would lose quorum without node2, because node3 is lost", or an empty string
// if the other hosts keep the quorum.
[[nodiscard]] std::string predict_quorum_loss(const election::Members& members,
                                              const Absences& absences,
                                              const std::set<HostId>& leaving);

}  // namespace cierzo
