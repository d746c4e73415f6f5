// Validates an administrator's change of the cluster's members before it goes to the election.
// Pure. (rule 23: membership changes)
#pragma once
#include <functional>
#include <set>
#include <string>
#include <vector>

#include "election/membership/members.hpp"
#include "resources/common/ids.hpp"

namespace cierzo {

namespace api {
class HostChange;
class RecoverRequest;
}  // namespace api

inline constexpr std::size_t voters_max = 7;

// The warning about a cluster with two voters, whose quorum needs both.
inline constexpr const char* two_voters_warning =
    "if either of the 2 voters fails, the VMs pause and nothing fails over";

// The state of a host that decides whether it can be removed, replaced or made a witness.
struct HostUsage {
  // The host is online and its hypervisor responds, so its report is current.
  bool reporting = false;
  bool lost = false;  // The host's lease has expired.
  // The instances that have a VM, a disk or a pending start there. For a lost host, the instances
  // that may still run despite the expired lease. (rule 14: lost and stopped hosts)
  std::vector<std::string> instances;
  bool reachable = false;  // The host's agent is reachable.
  bool known = false;  // The host has also reported its VMs, though its hypervisor may be down now.
  // For a lost host, the stateful instances that wait for it because it may have their disks.
  std::vector<std::string> disks{};
  std::size_t retained = 0;         // The number of disks in its retention area.
  std::vector<std::string> kept{};  // Describes those of them that do not expire.
  // The instances whose in-sync replica it has, while their own disk is available or is not.
  std::vector<std::string> replicas{}, only_copies{};
  // The host's VMs whose disks depend on the network: replicated, RBD, shared and external disks.
  std::vector<std::string> network_disks{};
};

struct MemberChange {
  std::vector<election::Member> members;  // Valid only without errors.
  HostId leaving;                         // The host that must get no new VMs, or HostId{}.
  bool unchanged = false;                 // There is nothing to store.
  std::vector<std::string> errors;
  std::string next;  // How to fix the errors.
  std::vector<std::string> warnings;
};

struct RecoveryMembers {
  std::vector<election::Member> members;  // With their addresses corrected.
  std::set<HostId> lost;
  std::vector<std::string> lost_names, other_names;
  std::vector<std::string> errors;
};

// True if any of the members has redundant links.
[[nodiscard]] bool has_redundant_links(const std::vector<election::Member>& members);

// Returns the members after a recovery on the host named `self`, or the request's errors.
// (rule 22: bootstrap and recovery)
[[nodiscard]] RecoveryMembers validate_recovery(const api::RecoverRequest& request,
                                                const election::Members& members,
                                                const std::string& self);

[[nodiscard]] MemberChange validate_member_change(const api::HostChange& change,
                                                  const election::Members& members,
                                                  const std::function<HostUsage(HostId)>& usage);

// Returns the error of a change of addresses that needs a drain first, or none. The connections
// that a VM has opened to its storage use the old address as their source, and cannot be moved.
[[nodiscard]] MemberChange check_dropped_addresses(const election::Member& before,
                                                   const election::Member& after,
                                                   const HostUsage& usage);

}  // namespace cierzo
