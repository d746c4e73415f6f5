// Which VMs should move so that the cluster is balanced, as if it were placed anew. Pure. Work for
// a person who asks (agentctl rebalance): by itself nothing that runs is moved for this, since each
// move costs something, at worst a stop and a start.
//
// A VM moves only for something that is better for certain, in this order: a rule of its role holds
// again; its role is spread wider; it is on a host that its pool names earlier; a full host gives
// to one that stays emptier. Each makes a sum smaller that no later one makes larger, so this comes
// to an end, and what is balanced stays as it is.
#pragma once

#include <string>
#include <vector>

#include "resources/model/cluster_state.hpp"

namespace cierzo {

struct RebalanceMove {
  Move move;
  std::string reason;       // "node1 runs 3 of server, node3 runs 1"
  bool loses_disk = false;  // It begins on a fresh one.
  bool live = false;        // It moves while it runs, with its disk.
};

// In the order in which there is room for them. What must not lose its disk stays, unless it can
// move while it runs, and so does what does not run as it should, or shares its host with who is to
// be `affinity` it.
[[nodiscard]] std::vector<RebalanceMove> rebalance(const ClusterState& cluster);

// One line for each VM that cannot leave its host because no other host has its storage.
[[nodiscard]] std::vector<std::string> bound_by_storage(const ClusterState& cluster);

// "web-server-2 on node1 breaks a rule: node1 runs web-server-1, from which it is kept apart".
[[nodiscard]] std::vector<std::string> affinity_violations(const ClusterState& cluster);

}  // namespace cierzo
