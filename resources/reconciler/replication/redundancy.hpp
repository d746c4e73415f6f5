// Keeps a replica of each running VM with `disk: replicated`. (rule 25)
//
//   degraded -> a host is chosen -> syncing -> serve, copy, attach -> in_sync -> confirm
//   the replica fails, or must move        -> degraded -> detach
//
// Only `detach` holds up the instance. The other steps run beside its provisioning, so they pass
// when they have to wait, and report() gives their reason once nothing else is left to do.
#pragma once
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "resources/reconciler/context.hpp"
#include "resources/reconciler/steps/storage/image_distribution.hpp"
#include "resources/scheduler/replica_placement.hpp"

namespace cierzo::reconciler {

// The most syncs that one host sends at a time. More would only share its network.
inline constexpr int syncs_per_host_max = 2;

// An object lasts for one plan. The steps of an instance are called in the order below.
class Redundancy {
 public:
  Redundancy(Context& ctx, ImageDistribution& images);

  // Brings the record up to date with the hosts' reports, and takes the next step that it calls
  // for. It comes before all other steps, because their commands may hang on a failed replica.
  Decision maintain(const Subject& s);
  // Begins a sync for a running VM that has no replica.
  Decision rebuild(const Subject& s);
  // Reports what keeps the disk of a running VM from being in sync.
  Decision report(const Subject& s);
  // Adds the instance to Plan::redundancy, and reserves capacity for a replica that is yet to come.
  // Call it after the instance's last step.
  void finish(const Subject& s);

 private:
  void update_record(const Subject& s);
  std::string why_replica_is_lost(const Subject& s);
  std::vector<std::pair<HostId, const Instance*>> reserve_failovers(int priority);
  ReplicaPlacement place(const Subject& s, HostId primary);
  Decision detach(const Subject& s);
  Decision continue_sync(const Subject& s);
  Decision fetch_image(const Subject& s, const HostView& to);
  Decision try_step(const Subject& s, HostId on, Replicate step, std::string reason);
  Decision pause(ReasonCode code, std::string text);

  Context& ctx_;
  ImageDistribution& images_;
  std::map<HostId, int> syncs_;                    // By primary.
  Reason pending_;                                 // What the current instance's replica waits for.
  bool is_unreserved_ = false;                     // Its replica's host has no capacity reserved.
  std::optional<std::vector<Subject>> failovers_;  // Found when the first replica is placed.
};

// Makes a VM give up its replica, because a live migration cannot take the link along (rule 25.9).
// Returns true once the VM is detached.
[[nodiscard]] bool release_replica(Context& ctx, const Subject& s);

}  // namespace cierzo::reconciler
