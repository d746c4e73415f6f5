// What an administrator may change about the members of the cluster, judged before it is asked of
// the election: who they would be then, or what is against it and what to do. Pure. (rule 23)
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

// What keeps a host from being taken out of the cluster.
struct HostUsage {
  bool alive = false;  // It answers: what it says it runs, it runs.
  bool lost = false;   // Its permit has certainly ended.
  // That it runs, has a disk of, or is being told to start; of a lost one what its loss does not
  // prove to run no more. (rule 14)
  std::vector<std::string> instances;
  bool heard = false;  // It is there, whatever its hypervisor says.
  bool known = false;  // And has said what it has, though its hypervisor may be silent now.
  // Of a lost one: those that wait for it, since it may have their disks (stateful roles).
  std::vector<std::string> disks{};
};

struct MemberChange {
  std::vector<election::Member> members;  // Where there are no mistakes.
  HostId leaving;                         // Must be given nothing to run from now on; 0: nobody.
  bool unchanged = false;                 // There is nothing to store.
  std::vector<std::string> errors;
  std::string next;  // What to do about them.
  std::vector<std::string> warnings;
};

struct RecoveryMembers {
  std::vector<election::Member> members;  // With their addresses corrected.
  std::set<HostId> lost;
  std::vector<std::string> lost_names, other_names;
  std::vector<std::string> errors;
};

// What a recovery on the host named `self` makes of the members, or what is wrong with what was
// asked. (rule 22)
[[nodiscard]] RecoveryMembers validate_recovery(const api::RecoverRequest& request,
                                                const election::Members& members,
                                                const std::string& self);

[[nodiscard]] MemberChange validate_member_change(const api::HostChange& change,
                                                  const election::Members& members,
                                                  const std::function<HostUsage(HostId)>& ties);

}  // namespace cierzo
