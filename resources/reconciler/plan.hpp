// From what is observed to what is desired, as a pure function. There is no state on the side: a
// new leader that knows only the catalog and what hosts report continues where the old one stopped.
#pragma once
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "resources/model/cluster_state.hpp"
#include "resources/model/reason.hpp"

namespace cierzo {

struct Blocked {
  InstanceName instance;
  bool waiting = false;  // True: an earlier step is under way. False: the world lacks something.
  // "waits for database", "no host can take it: node1 has no image web.qcow2; ..."
  Reason reason;
};

// A copy, or a disk, that is left as it is: it was made before the site was recovered, and nobody
// has said since whether its resource is wanted. (rule 22)
struct Kept {
  InstanceName instance;
  HostId host;
  ResourceName resource;  // Empty: a disk alone does not always say whose it is.
  auto operator<=>(const Kept&) const = default;
};
// "is not declared since the site was recovered, so it is kept as it is: ..." and what to do.
[[nodiscard]] std::string why_kept(const Kept& kept);

// An instance on a host that is drained, or that it is to leave by ClusterState::move.
struct Leaving {
  // goes: it is being stopped there. waits: it will be, one after the other. stays: it cannot be.
  enum class Way { goes, waits, stays };
  InstanceName instance;
  HostId host;
  Way way = Way::waits;
  bool loses_disk = false;  // It begins on a fresh one, elsewhere.
  std::string reason;       // What it waits for, or why it stays; where it goes at most a remark.
  bool live = false;        // While it runs, with its disk.
  ReasonCode code = ReasonCode::evacuation;  // The code of `reason`.
};

struct Plan {
  // What to do now, in order. At most one for an instance. Incarnations are left empty: the leader
  // numbers them when it issues the command.
  std::vector<Action> actions;
  std::vector<Blocked> blocked;
  // When something that is backing off or settling must be looked at again.
  std::optional<Time> look_again;
  // Why nothing is replaced, though hosts are lost; empty: it is. (rule 19)
  std::string brake;
  // To be written into the catalog: breakers that open, and those that have no reason to stay.
  std::vector<CircuitBreaker> opened;
  std::vector<CircuitBreakerKey> closed;
  // Likewise: what roles have said about themselves, and of whom nothing is kept any more.
  std::vector<RoleOutputs> said;
  std::vector<RoleKey> unsaid;
  // Disk records to store; a blank one is deleted. An action that needs the hypervisor must not be
  // sent before the record of its instance is stored.
  std::vector<DiskRecord> disk_records;
  // Lost hosts that may run what only proof frees, and silent ones that had no guard: to be fenced,
  // where they can be; none while too many are away. (rules 14, 19)
  std::set<HostId> proof_wanted;
  std::vector<Kept> kept;  // Each is blocked, too.
  std::vector<Leaving> leaving;
  bool move_over =
      false;  // ClusterState::move has ended, or cannot begin: the catalog is to forget it.
};

// Same world, same bytes. Nothing is ever done to an unknown instance; never two starts of one
// instance; a start only when every host that may hold it has reported or is lost (rules 14, 15);
// applying the plan and planning again gives nothing.
[[nodiscard]] Plan plan(const ClusterState& cluster);

// What an operator's reset writes: a breaker for every role of the resource, or of one instance of
// it (an empty name: all), that is open or has failures counted against it.
[[nodiscard]] std::vector<CircuitBreaker> breakers_to_reset(const ClusterState& cluster,
                                                            const ResourceName& resource,
                                                            const InstanceName& only);

// True when the instance may be restarted on an empty disk: it is stateless and its disk is local.
[[nodiscard]] bool may_be_replaced(const Instance& instance);

}  // namespace cierzo
