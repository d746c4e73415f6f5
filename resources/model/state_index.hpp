// Indexes the cluster state by instance and by host. Above all, it determines whether a VM of an
// instance may exist where the leader cannot see it. (rule 14: lost and stopped hosts; rule 15:
// inherited host leases; rule 18: unknown is not down)
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "resources/model/cluster_state.hpp"

namespace cierzo {

// All VMs and disks of one instance.
struct Copies {
  std::vector<const Observed*> live;   // VMs on responsive hosts, newest first.
  std::vector<const Observed*> disks;  // Disks without a VM on responsive hosts, newest first.
  // Destinations of live migrations on responsive hosts, complete ones first. They have never run,
  // and count neither as a VM nor as a disk. (rule 24: migration switchover)
  std::vector<const Observed*> arrivals;
  const Observed* left = nullptr;      // The source of the newest completed live migration.
  std::vector<const Observed*> tried;  // All entries of responsive hosts, with failed starts.
  const HostView* lost = nullptr;      // A lost host that had the instance, or may have had it.
  bool lost_seen = false;              // The host in `lost` has reported the instance.
  bool lost_unconfirmed = false;       // The loss of one such host is not confirmed.
  // The instance may run on an unreachable host, which will soon be online or lost.
  bool on_unreachable_host = false;
  // The host that must be fenced before the instance can start: a lost one, or an unreachable one
  // without a guard.
  const HostView* unfenced = nullptr;
  // The lost host on which a released VM may still run. `unknown` is then set. Cutting its power
  // would only end the service, so it is not `unfenced`. (rule 35: release from self-fencing)
  const HostView* released_on = nullptr;
  std::string unknown;          // Why it may run where the leader cannot see it; usually empty.
  bool newest_is_live = false;  // live.front() is newer than every unknown VM.
  Incarnation lost_newest;      // The newest incarnation that a lost host has reported.
  // Set while the instance is in a cloud. The other members then ignore what the hosts have.
  const CloudLaunch* launch = nullptr;
  // The VMs and disks on responsive hosts that a deleted resource has left under this name. They
  // are in none of the other lists.
  std::vector<const Observed*> predecessors;

  [[nodiscard]] const Observed* current_vm() const {
    return newest_is_live ? live.front() : nullptr;
  }
  // True when other instances should wait to learn its state. A released VM on a lost host is no
  // such case, because it stays unknown until an administrator acts.
  [[nodiscard]] bool is_awaited() const { return !unknown.empty() && !released_on; }
};

// A replica and the host that has reported it, which may have gone offline since.
struct HostedReplica {
  const HostView* host = nullptr;
  const Replica* replica = nullptr;
};

// A standby and the host that has reported it, which may have gone offline since.
struct HostedStandby {
  const HostView* host = nullptr;
  const Standby* standby = nullptr;
};

// Finds the Observed entries by instance name. It is a flat hash table, because memory access
// dominates the planning time of a large cluster.
class ObservedByName {
 public:
  explicit ObservedByName(const std::vector<Observed>& observed);

  static constexpr std::size_t npos = static_cast<std::size_t>(-1);
  // Returns the index of the first entry with that name, or npos.
  [[nodiscard]] std::size_t first(std::string_view name) const;
  // Returns the index of the next entry with the same name, or npos.
  [[nodiscard]] std::size_t next(std::size_t seen) const { return next_[seen]; }
  // Calls `call` with the first index of every name.
  template <class Call>
  void for_each(Call call) const {
    for (const Slot& slot : slots_) {
      if (slot.first != empty) call(std::size_t{slot.first});
    }
  }

 private:
  static constexpr std::uint32_t empty = static_cast<std::uint32_t>(-1);
  struct Slot {
    std::uint32_t hash = 0, first = empty;
  };
  [[nodiscard]] std::size_t find(std::string_view name, std::size_t hash) const;

  const std::vector<Observed>& observed_;
  std::vector<Slot> slots_;  // Open addressing; a power of two, at most half full.
  std::vector<std::size_t> next_;
};

// True when the VM may still run on a lost host, or still have its shared storage open.
// (rule 14: lost and stopped hosts)
[[nodiscard]] bool may_still_run_on(const HostView& lost, const Observed& vm);
[[nodiscard]] bool may_still_run_on(const HostView& lost, const Instance& instance);

// True when the host's fencing is confirmed, or it was removed from the cluster (null).
// (rule 14: lost and stopped hosts)
[[nodiscard]] bool is_certainly_off(const HostView* host);

// Explains why StateIndex::answers() is false for a host that is neither lost nor stopped.
[[nodiscard]] std::string why_unreachable(const HostView& host);
// True if the VM's storage class is hung, while its host works with the others.
// (rule 37.7: suspended storage classes)
[[nodiscard]] bool is_in_suspended_class(const HostView& host, const Observed& vm);
[[nodiscard]] std::string describe_suspension(const HostView& host, const Observed& vm);
// Precondition: HostInventory::unreadable_files has the instance.
[[nodiscard]] std::string describe_unreadable_file(const HostView& host, const InstanceName& name);

// The index points into the cluster state, which must outlive it.
class StateIndex {
 public:
  explicit StateIndex(const ClusterState& cluster);

  // Returns the VMs and disks of cluster.desired[resource].instances[which].
  [[nodiscard]] Copies copies(std::size_t resource, std::size_t which) const;
  // Returns the VMs and disks of an instance by its name, which is slower but works for surplus
  // instances.
  [[nodiscard]] Copies copies(const Instance& surplus) const;
  // Returns the entries of undeclared instances, by name. VMs precede disks, and the oldest is
  // first, so that it is removed before the evidence that it was replaced.
  [[nodiscard]] std::vector<const Observed*> undeclared() const;
  // Returns the newest VM of that name that runs or may run in a cloud or on a host that is not
  // lost, or nullptr. The instance need not be declared.
  [[nodiscard]] const Observed* may_run(const InstanceName& name) const;
  // Everything that the cluster's hosts have reported about the instance, ordered by host.
  [[nodiscard]] std::vector<const Observed*> observed(const InstanceName& name) const;
  // Returns the command that blocks further ones for the instance, or nullptr. A command to a lost
  // host blocks only if it is a start whose VM may be running.
  [[nodiscard]] const InFlight* in_flight(const InstanceName& name) const;
  // Returns the action of the instance's blocking command if it is of this kind, or nullptr.
  template <class Kind>
  [[nodiscard]] const Action* in_flight(const InstanceName& name) const {
    const InFlight* command = in_flight(name);
    return command && std::holds_alternative<Kind>(command->action.work) ? &command->action
                                                                         : nullptr;
  }
  // The command of replication in flight to that host, or nullptr. It blocks no other command.
  [[nodiscard]] const Action* replicating(const InstanceName& name, HostId on) const;
  // Returns the instance's replicas, the highest generation first.
  [[nodiscard]] const std::vector<HostedReplica>& replicas(const InstanceName& name) const;
  // Returns the instance's standbys, the ready ones first.
  [[nodiscard]] const std::vector<HostedStandby>& standbys(const InstanceName& name) const;
  // Returns the resource that declares the instance, or else the one that a host names, or none.
  [[nodiscard]] ResourceName resource_of(const InstanceName& name) const;
  // Returns the record of a released VM that may be using this IP or MAC address, or nullptr.
  [[nodiscard]] const ReleaseRecord* find_released_vm_by_address(const std::string& address) const;
  [[nodiscard]] const HostView* host(HostId id) const;
  [[nodiscard]] std::string host_name(HostId id) const;  // "host 7" for an unknown ID.

  // True when the host is online, has reported, and its hypervisor responds. Its report is then
  // complete, and it can get commands.
  [[nodiscard]] static bool answers(const HostView& host);

 private:
  [[nodiscard]] Copies copies_from(std::size_t first, const Instance& instance) const;
  void add_copy(const Observed& seen, const Instance& instance, Copies& copies) const;
  void add_release(const HostView* on, Copies& copies) const;
  void add_unreported_hosts(const Instance& instance, Copies& copies) const;

  const ClusterState& cluster_;
  std::unordered_map<std::uint32_t, const HostView*> hosts_;
  ObservedByName by_name_;
  std::vector<bool> declared_;         // Indexed by the first Observed of a name.
  std::vector<std::size_t> first_of_;  // The first Observed of each desired instance, or npos.
  std::vector<std::size_t> offsets_;   // Where each resource begins in `first_of_`.
  std::unordered_map<std::string_view, const InFlight*> in_flight_;
  std::unordered_multimap<std::string_view, const Action*> replicating_;
  std::unordered_map<std::string_view, std::vector<HostedReplica>> replicas_;
  std::unordered_map<std::string_view, std::vector<HostedStandby>> standbys_;
  std::unordered_map<std::string_view, const HostView*> stopped_with_;
  // The resource of each instance. It is filled on first use, because most plans have no action.
  mutable std::unordered_map<std::string_view, const ResourceName*> resources_;
  // The hosts of release records that do not answer, by instance.
  std::unordered_map<std::string_view, const HostView*> silent_releases_;
  // The release records by IP or MAC address. It is filled on first use.
  mutable std::unordered_map<std::string_view, const ReleaseRecord*> released_addresses_;
  // Hosts without a report that are neither lost nor stopped.
  std::vector<const HostView*> unreported_;
  std::vector<const HostView*> unreported_lost_;  // Lost hosts without a report.
};

// Returns the host's position in the instance's pool, or none if it is not in the pool.
[[nodiscard]] std::optional<std::size_t> pool_rank(const Instance& instance, const HostView& host);

}  // namespace cierzo
