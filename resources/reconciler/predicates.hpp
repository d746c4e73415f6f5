// Questions about an instance and its VM that several steps, the status and rebalancing share. None
// of these functions has an effect.
#pragma once
#include <optional>
#include <set>
#include <string>

#include "resources/desired/guest_needs.hpp"
#include "resources/model/state_index.hpp"

namespace cierzo {

// True when the instance may be restarted on an empty disk: it is stateless, and Cierzo creates its
// disk on its host.
[[nodiscard]] inline bool may_restart_on_empty_disk(const Instance& instance) {
  return !storage_traits(instance.disk).survives_host_loss && !instance.stateful;
}

// True when the instance's disk on the host has more than its image could replace. No automatic
// action stops a VM in order to give such a disk up, even if the instance is stateless.
[[nodiscard]] bool has_volumes_or_snapshots(const HostView& host, const Instance& instance);

// True when the instance can start on any eligible host after the loss of its own, because its disk
// survives that loss or is not needed. It is false for a stateful instance with a replicated disk,
// which needs a promotion instead.
[[nodiscard]] inline bool fails_over(const Instance& instance) {
  return storage_traits(instance.disk).survives_host_loss || may_restart_on_empty_disk(instance);
}

// True when the image may be copied between hosts. An unmanaged disk is the image itself, and an
// administrator provides an absolute path on each host.
[[nodiscard]] inline bool may_copy_image(const Instance& instance) {
  return storage_traits(instance.disk).managed && !instance.image.starts_with('/');
}

// Returns how a superseded disk of the instance is retained.
[[nodiscard]] inline Disposal retention_of(const Instance& instance) {
  return instance.stateful ? Disposal::retain_stateful : Disposal::retain;
}

// Names a role's health check in a reason.
[[nodiscard]] inline std::string describe_health_check(const RoleName& role) {
  return "health check of " + role.value;
}

// Returns what the host reports about a role of the VM, or an empty value.
[[nodiscard]] const RoleObserved& role_of(const Observed& vm, const RoleName& role);

// Returns the role whose health check from the host is awaited as the sign that the guest has
// booted. Returns null if the guest is not booting, or no such check is still undecided, or one has
// failed.
[[nodiscard]] const RoleType* find_booting_role(const DesiredResource& desired,
                                                const Instance& instance, const Observed& vm);

// True when the role's `start` script has run with the digest `inputs` and `stop` has not run
// since, or the role has no `start`.
[[nodiscard]] bool is_started(const RoleType& role, const Observed& vm, const std::string& inputs);

// True when the role has no health check, or one that passes at least some of the time.
[[nodiscard]] bool is_role_serving(const RoleType& role, const Observed& vm);

// True once the drain of a role has begun, or a role has been stopped, in this boot of the guest.
[[nodiscard]] bool is_taken_down(const Observed& vm);

// True when the action stops the VM, or runs a `drain` or `stop` script.
[[nodiscard]] bool ends_service(const ActionSpec& work);

// Describes why a VM that was started with the address `from` needs a restart on this host to get
// its declared one, or returns an empty string.
[[nodiscard]] std::string address_difference(const HostView& host, const Instance& instance,
                                             const std::string& from);

[[nodiscard]] inline std::string outdated_network(const HostView& host, const Instance& instance,
                                                  const Observed& vm) {
  return address_difference(host, instance, vm.started_with_address);
}

// These two describe how a VM's settings differ from the declared ones. The result is empty unless
// applying them needs a restart. The first is for a VM on `host`, and the second also handles cloud
// instances.
[[nodiscard]] std::string outdated_settings(const HostView& host, const Instance& instance,
                                            const Observed& vm);
[[nodiscard]] std::string outdated_settings(const ClusterState& cluster,
                                            const DesiredResource& desired,
                                            const Instance& instance, const Observed& vm);

// Returns why a running VM needs a rolling update; empty when it does not.
[[nodiscard]] std::string restart_reason(const ClusterState& cluster,
                                         const DesiredResource& desired, const Instance& instance,
                                         const Observed& vm);

// Returns the role's circuit breaker if it is open for this VM and these inputs, or nullptr.
[[nodiscard]] const CircuitBreaker* find_breaker_for_vm(const ClusterState& cluster,
                                                        const InstanceName& instance,
                                                        const RoleName& role, const Observed& vm,
                                                        const std::string& inputs);

// True when the VM or disk predates the cluster's recovery, and its resource has not been applied
// or deleted since. That is assumed of a disk whose age and resource are unknown.
// (rule 22: bootstrap and recovery)
[[nodiscard]] bool predates_recovery(const Observed& seen,
                                     const std::optional<Recovered>& recovered);

// Returns the entries of Recovered::settled that are no longer needed. That list names the
// resources that were applied or deleted since the cluster's recovery. An entry is obsolete once
// its resource is deleted, and no host can still have a VM, a disk or a replica of it.
// Precondition: no resource is unreadable.
[[nodiscard]] std::set<ResourceName> find_obsolete_settlements(const ClusterState& cluster);

// True when the VM's QEMU can sync a replica or delete a snapshot. That includes a VM that is
// paused only for lack of disk space, because this work may free some.
[[nodiscard]] inline bool can_change_disks(const Observed& vm) {
  return vm.run == RunState::running || (vm.awaits_space && vm.paused_under == 0);
}

}  // namespace cierzo
