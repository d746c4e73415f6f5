// A host: what it reports of itself, and what the election and the catalog know of it. Pure.
#pragma once
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "resources/common/lookup.hpp"
#include "resources/model/capacity.hpp"
#include "resources/model/host_fault.hpp"
#include "resources/model/image.hpp"
#include "resources/model/observed.hpp"
#include "resources/model/standby.hpp"
#include "resources/model/storage/disk_health.hpp"
#include "resources/model/storage/original_vm.hpp"
#include "resources/model/storage/snapshot.hpp"
#include "resources/model/storage/space.hpp"

namespace cierzo {

// An image transfer to the reporting host, which is in progress or has failed.
struct ImageCopy {
  std::string image;
  HostId from;
  std::uint64_t bytes = 0, done = 0;  // The size of the image, and the bytes copied so far.
  bool in_progress = false;
  Failure failure;
  bool operator==(const ImageCopy&) const = default;
};

// The state of the cloud gateway on the reporting host. (rule 27: cloud gateway)
struct GatewayReport {
  bool open = false;
  std::vector<Observed> guests{};                   // The connected cloud instances, by name.
  std::map<InstanceName, std::string> endpoints{};  // The address that it dials for each of them.
};

enum class Capability {
  live_migration,  // VMs can be live-migrated to and from the host.
  replication,     // The host can be a primary, and can keep replicas.
};

// The facts that a host reports of itself. A poll, a report and the planner's view contain this one
// struct, so a new fact needs a member here, a field in peer.proto, a row in codec_report.cpp, and
// the code that produces it. Any change of a member sends a report, so values are sorted, and
// figures that drift are rounded.
struct HostInventory {
  // If this is false, the host's instances and the other members are the last known state.
  bool hypervisor_answers = true;
  std::string hypervisor_error{};  // For messages. It is empty while the hypervisor answers.
  // Why the host has no working guard, without which it gets no host lease; usually empty.
  std::string guard_error{};
  HostCapacity capacity{};
  // For each capability, an empty text if the host has it, and otherwise the reason why not. A
  // capability that is not listed is missing too, but for no reason that an administrator could
  // fix.
  std::map<Capability, std::string> capabilities{};
  // The digests of the host's images. An image in the image directory is listed both by name and by
  // path. Any other image is listed by path if the leader has asked about it and it exists.
  std::map<std::string, std::string> images{};
  // The absolute paths that the leader has asked about and the host has checked, sorted. A path
  // that is listed here but not in `images` is not usable on the host.
  std::vector<std::string> images_asked{};
  // The contents of the images in the image directory, as far as the host has read them. An entry
  // that `images` lacks is a file that no VM can use, and has only a `problem`.
  std::map<std::string, ImageContent> contents{};
  std::vector<ImageCopy> copies{};  // By image.
  // The guest networks that the host has, as CIDRs such as "10.77.0.0/16". An empty list allows any
  // address.
  std::vector<std::string> networks{};
  // The results of probing those networks; empty if the host cannot probe. In a HostView, a network
  // also has a fault if this host cannot reach a gateway that another online host can reach.
  std::vector<NetworkState> network_states{};
  // The answers to the leader's questions about storage sources, and about the requirements of
  // domain templates. Both have exactly the entries that were asked about, once the host has
  // checked them.
  StorageIdentities storage{};
  std::map<Requirement, RequirementAnswer> requirements{};
  // The replaced or removed disks that the host still keeps, the oldest first.
  std::vector<RetainedDisk> retained{};
  std::vector<Replica> replicas{};  // By instance and generation.
  PoolContents pool{};              // The Ceph pool, as this host sees it.
  GatewayReport gateway{};
  // The libvirt domains that resources were imported from, as far as the leader has asked about
  // them. They are sorted by UUID.
  std::vector<OriginalVm> originals{};
  FilterReport filter{};  // The state of the packet filter.
  std::vector<SnapshotHolder> snapshot_holders{};
  // The sorted names of the hypervisor's VMs that are not Cierzo's, running or not. No instance of
  // such a name can start there. Names that no instance can have are left out.
  std::vector<std::string> foreign_vms{};
  // By instance: a patch with the UEFI variables that an ended VM has left unsaved. It is empty
  // until a poll has seen the end of the VM. (docs/design/FIRMWARE.md)
  std::map<std::string, std::string> unsaved_variables{};
  std::vector<Standby> standbys{};  // By instance, and at most one of each.
  DiskHealth disk_health{};
  std::vector<SpaceShortage> space_shortages{};  // By storage class.
  HostPlatform platform{};  // In a HostView it is the last known one, even without a report.
  std::vector<VmsOnPlatform> vm_platforms{};
  std::map<InstanceName, DiskFacts> disk_facts{};  // Including the disks in the Ceph pool.
  // The first few disk files in its directories that Cierzo has not created. It leaves them alone.
  std::vector<std::string> unknown_files{};
  UnreadableFiles unreadable_files{};
  // The sorted sources in `storage` that a killed VM of this host could still write to.
  std::vector<std::string> late_writes{};

  // True when the host may have replicas and retained disks that it does not report.
  [[nodiscard]] bool may_have_unlisted_disks() const {
    return capacity.has_unavailable_class() || !unreadable_files.empty();
  }
  [[nodiscard]] bool supports(Capability capability) const {
    const auto found = capabilities.find(capability);
    return found != capabilities.end() && found->second.empty();
  }
  // Returns why the host lacks the capability. It is empty if it has it, or gives no reason.
  [[nodiscard]] std::string why_capability_is_missing(Capability capability) const {
    return value_or(capabilities, capability);
  }
};

enum class HostState { online, unreachable, lost, stopped };
[[nodiscard]] inline std::string to_string(HostState state) {
  constexpr const char* names[] = {"online", "unreachable", "lost", "stopped"};
  return names[static_cast<int>(state)];
}

// Which VMs of a lost host have certainly stopped. (rule 14: lost and stopped hosts)
enum class FencingStatus {
  lease_expired,   // VMs with local disks, which the guard has paused.
  disks_released,  // Also VMs with shared disks, which the guard has killed.
  // All VMs, even with `on_isolation: ignore`. A fence program, a new boot ID or `agentctl
  // host confirm-lost` has established that.
  proven,
};

// A drained host gets no new VMs, and its VMs are evacuated (evacuation.cpp). `keep_disks`
// evacuates only those that keep their disk.
enum class HostDrain { no, keep_disks, all };

// A drain that a user or an upgrade has ordered.
struct DrainOrder {
  HostDrain vms = HostDrain::no;  // Which VMs are evacuated.
  bool for_reboot = false;        // The host keeps its replicas. It is false without a drain.
  // The running VMs that the drain may restart, namely those that the user was warned about.
  // Without a value, it may restart any VM.
  std::optional<std::set<InstanceName>> restarts{};
  bool operator==(const DrainOrder&) const = default;
};

// A host as the election and the catalog see it.
struct HostFacts {
  HostId id;
  std::string name, address;
  // `lost` means that its lease has certainly expired. While it is `unreachable`, its VMs may run.
  HostState state = HostState::unreachable;
  // The instances that had a VM or disk on the host when its agent stopped. For a host that was
  // lost in maintenance, those that it had when the maintenance began.
  std::set<InstanceName> instances_at_stop;
  FencingStatus fencing_status = FencingStatus::lease_expired;  // Only for a lost host.
  // When the status becomes `disks_released` by timeout; 0 means never.
  Time disks_released_at{};
  // When an unreachable host must be fenced, because its guard was down at its last heartbeat and
  // it cannot become lost by timeout. It is 0 for other hosts.
  // (rule 13: self-fencing; rule 14: lost and stopped hosts)
  Time fencing_due{};
  // An administrator confirmed the loss, so mass-failure protection allows the failover.
  bool confirmed_lost = false;
  // The loss was confirmed during a mass failure. The host counts as part of that failure until all
  // other hosts are back.
  bool in_mass_failure = false;
  bool returning = false;  // The host responds, but its fencing record is not deleted yet.
  // The host has not been seen since it became a member, so it has no VMs.
  bool added = false;
  bool unjoined = false;  // Not seen since the cluster's recovery. It stays unreachable.
  // The host's agent stopped while the host had no VM and no command, so `instances_at_stop` lists
  // only disks. The planner sees such a host as lost and fenced, without any confirmation.
  // (rule 28: host shutdown)
  bool vacated = false;
  // The addresses that were in use on the host when its agent stopped, each with its instance.
  // (rule 40: exclusive addresses)
  std::map<std::string, InstanceName> addresses_at_stop{};
  // The host's rack or room. A host without one fails independently of all others.
  std::string zone{};
};

[[nodiscard]] inline bool shares_zone(const HostFacts& a, const HostFacts& b) {
  return !a.zone.empty() && a.zone == b.zone;
}

// A host together with its last report. Without a report, the inventory has its defaults.
struct HostView : HostFacts, HostInventory {
  // The host has reported to this leader, so it has no VM or disk that is not listed.
  bool inventory_known = false;
  HostDrain drain = HostDrain::no;
  bool maintenance = false;  // The host is monitored, but gets no actions.
  // The end of the last maintenance of this host, the cluster or the network in this term.
  Time maintenance_ended{};
  // Set while the host is about to be powered off, and `drain` is then set too. Its VMs are
  // live-migrated until this time, and shut down afterward. (rule 28: host shutdown)
  std::optional<Time> shutdown_at{};
  // The next two members apply only to a `vacated` host. Until `boot_grace_end`, stateless VMs wait
  // for their disks on that host. `serves_replicas` is true if only its agent was stopped, so that
  // its replicas still work.
  Time boot_grace_end{};
  bool serves_replicas = false;
  // When `failover_delay` began: at the host's loss, or earlier if it is flapping.
  // (rule 33: failover delay)
  std::optional<Time> lost_at{};
  // A degraded host is the last choice for anything new. (docs/design/DEGRADED_HOSTS.md)
  std::optional<HostFault::Kind> degraded{};
  DegradedMoves moves = DegradedMoves::none;  // What is moved off the host while it is degraded.
  // The host is online, but has long failed to acknowledge a command.
  bool misses_commands = false;
  bool disks_unreadable = false;    // `hypervisor_error` comes from its storage.
  bool drained_for_reboot = false;  // DrainOrder::for_reboot
  bool may_be_rebooting = false;    // From its orderly shutdown until shortly after its return.
  bool lacks_kvm = false;           // The host has a `kvm_problem`, and another host has KVM.
  std::optional<std::set<InstanceName>> drain_restarts{};  // DrainOrder::restarts
  // The host is `lost` only in a simulation, so messages must not present the loss as a fact.
  bool is_loss_assumed = false;
  ResourceName drain_exemption{};  // The self-test that may use the host despite its drain.

  // True if the drain keeps this instance off the host. A shutdown exempts nothing.
  [[nodiscard]] bool is_drained_for(const Instance& instance) const {
    return drain != HostDrain::no &&
           (shutdown_at || drain_exemption.value.empty() || drain_exemption != instance.resource);
  }
  void set_drain(const DrainOrder& order) {
    drain_restarts = order.restarts;
    drain = order.vms;
    drained_for_reboot = order.for_reboot;
  }
};

// True if the host's drain must not restart this VM, because the user was not warned of that. A
// shutdown of the host may restart any VM.
[[nodiscard]] inline bool drain_forbids_restart(const HostView& host, const InstanceName& name) {
  return host.drain_restarts && !host.shutdown_at && !host.drain_restarts->contains(name);
}

// True when the host is so degraded that a sync or a live migration would never end.
[[nodiscard]] inline bool stalls_transfers(const HostView& host) {
  return host.degraded == HostFault::Kind::mtu || host.degraded == HostFault::Kind::hung_disk;
}

// True when the host's drain moves its replicas too. A host that is shutting down keeps them until
// it is off, because the VMs' own hosts may be next.
[[nodiscard]] inline bool drain_moves_replicas(const HostView& host, const Instance& instance) {
  return host.is_drained_for(instance) && !host.drained_for_reboot && !host.shutdown_at;
}

// Returns the host's shortage of the space that the instance's disks use, or null.
[[nodiscard]] inline const SpaceShortage* find_shortage(const HostView& host,
                                                        const Instance& instance) {
  if (storage_traits(instance.disk).survives_host_loss) return nullptr;
  return find_by(host.space_shortages, &SpaceShortage::storage_class, instance.storage_class);
}

[[nodiscard]] inline bool is_full_for(const HostView& host, const Instance& instance) {
  const SpaceShortage* shortage = find_shortage(host, instance);
  return shortage && shortage->is_full;
}

// Says why a host with a `drain` gets no VMs, as a phrase that follows its name.
[[nodiscard]] inline std::string describe_drain(const HostView& host) {
  return host.shutdown_at ? "is shutting down" : "is drained";
}

// Says why a lost host runs no VMs, as a phrase that follows "is".
[[nodiscard]] inline std::string describe_loss(const HostView& host) {
  return host.vacated ? "stopped" : host.is_loss_assumed ? "assumed lost" : "lost";
}

}  // namespace cierzo
