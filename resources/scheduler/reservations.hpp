// Capacity that a plan sets aside for instances that cannot start yet. There are three kinds:
//
//   restart      the capacity that an instance needs to restart on the host where it was
//   evacuation   the capacity that an evacuated instance needs once it has been stopped
//   claim        the capacity that a waiting instance protects from its dependent roles, and from
//                resources of a lower priority
//
// An object lasts for one plan. Pure.
#pragma once
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_set>
#include <utility>
#include <vector>

#include "resources/scheduler/placement.hpp"

namespace cierzo {

// Returns the indexes of the resources in the order of placement: by priority, then by name.
[[nodiscard]] std::vector<std::size_t> resource_indexes_by_priority(
    const std::vector<DesiredResource>& desired);

// Returns the host where an instance without a VM was last; none when that is not known.
[[nodiscard]] std::optional<HostId> previous_host_of(const Copies& copies);

class Reservations {
 public:
  struct Claim {
    HostId on;
    const Instance* instance = nullptr;
    bool returns = false;       // The instance last ran on that host.
    bool is_displaced = false;  // See PlacementRequest.
  };

  // Both arguments must outlive this object, and all instances must be the cluster state's.
  Reservations(const ClusterState& cluster, const StateIndex& index);

  [[nodiscard]] CapacityLedger& ledger() { return ledger_; }
  [[nodiscard]] const CapacityLedger& ledger() const { return ledger_; }

  // Call it before placing each resource. The previous resource's claims then no longer restrict
  // dependent roles.
  void begin_resource();
  // Accounts for a start that the plan has emitted.
  void note_start(HostId on, const Instance& instance);
  // Returns how many instances of a role each host has or is about to get.
  const std::map<HostId, int>& siblings(std::size_t resource, const RoleName& role);

  // The instances that have no VM, but had one on some host.
  [[nodiscard]] const std::unordered_set<std::string_view>& returning() const { return returning_; }
  [[nodiscard]] bool has_restart_reservation(const InstanceName& name) const {
    return homes_.contains(name);
  }
  void reserve_for_restart(HostId on, const Instance& instance);
  void release_restart_reservation(const InstanceName& name);
  void release_restart_reservations();

  [[nodiscard]] bool has_evacuation_reservation(const InstanceName& name) const {
    return destinations_.contains(name);
  }
  void reserve_for_evacuation(HostId on, const Instance& instance);
  void release_evacuation_reservation(const Instance& instance);

  // Claims capacity for a waiting instance. With `holds_dependents`, the roles that start after it
  // cannot use that capacity.
  void claim(const Claim& claim, bool holds_dependents);
  // Returns the first start dependency of the instance that has claimed capacity, or nullptr.
  [[nodiscard]] const Instance* find_dependency_with_claim(const Type& type,
                                                           const Instance& instance) const;
  // Removes and returns the claims of the current priority.
  [[nodiscard]] std::vector<Claim> take_claims() { return std::exchange(claims_, {}); }
  // Takes the claimed capacity away from lower priorities. A claim that does not fit is dropped,
  // because it would only leave the host empty.
  void grant(const Claim& claim);

  // Names a reservation, as a suffix for the reason of an instance that does not fit. May be empty.
  [[nodiscard]] std::string describe() const;

 private:
  const ClusterState& cluster_;
  const StateIndex& index_;
  CapacityLedger ledger_;
  std::unordered_set<std::string_view> returning_;
  std::map<InstanceName, std::pair<HostId, const Instance*>> homes_;
  std::map<InstanceName, HostId> destinations_;
  std::vector<Claim> claims_;
  std::vector<const Instance*> claimants_;  // In the current resource.
  const Instance* last_granted_ = nullptr;
  std::optional<std::size_t> siblings_of_;  // The resource that `siblings_` describes.
  std::map<RoleName, std::map<HostId, int>> siblings_;
};

}  // namespace cierzo
