// Chooses the host for a VM, and explains why other hosts are not eligible. Pure.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "resources/model/reason.hpp"
#include "resources/model/restart_policy.hpp"
#include "resources/model/state_index.hpp"
#include "resources/scheduler/action_slots.hpp"
#include "resources/scheduler/affinity.hpp"
#include "resources/scheduler/promotion_reserve.hpp"
#include "resources/storage/records.hpp"

namespace cierzo {

// A host's free capacity during a plan: the reported value minus the commands in flight and the
// actions planned so far.
struct FreeCapacity {
  const HostView* host = nullptr;
  std::uint64_t memory_free_kib = 0;
  int cpus_free = 0;
  ActionSlots slots{};
  // The part of the free capacity that waiting instances have claimed, so that their dependent
  // roles cannot take it.
  std::uint64_t memory_claimed_kib = 0;
  int cpus_claimed = 0;
  std::uint64_t memory_returning_kib = 0;                   // See HostCapacity.
  std::map<std::string, std::uint64_t> disk_taken_bytes{};  // By storage class.
  // The failover capacity that is reserved for the VMs whose replicas are on this host. It is
  // already subtracted from the free capacity. `memory_held_kib` is the memory that was really
  // subtracted, which is less than `held` if the host had too little.
  Footprint held{};
  std::uint64_t memory_held_kib = 0;
  // The part of the free memory that standbys without a replica occupy. Only new VMs are kept from
  // using it.
  std::uint64_t memory_for_standbys_kib = 0;
  std::uint64_t huge_pages_free_kib = 0;  // See HostCapacity.

  // Returns how much of the free memory a VM of the instance needs: none if it fits into the free
  // huge pages. Otherwise it needs all of its memory, because the kernel may add pages on demand.
  [[nodiscard]] std::uint64_t ordinary_memory_kib(const Instance& instance) const;
  // Returns the free space of a storage class. The result is meaningless if the size of the class
  // is unknown.
  [[nodiscard]] std::uint64_t disk_free_bytes(const std::string& storage_class) const;
  // These functions subtract and return the capacity of a VM. `overhead_kib` is further memory,
  // which does not count against a VM that restarts on this host.
  void take(std::uint64_t memory_kib, int cpus, std::uint64_t overhead_kib = 0);
  void give_back(std::uint64_t memory_kib, int cpus, std::uint64_t overhead_kib = 0);
  // The same for a VM of the instance, which may use huge pages.
  void take(const Instance& instance, std::uint64_t overhead_kib = 0);
  void give_back(const Instance& instance, std::uint64_t overhead_kib = 0);
  // Sets the failover capacity to reserve (`held`), and returns its former value.
  Footprint hold(Footprint wanted);
  // Returns a copy that reserves only `wanted` as failover capacity.
  [[nodiscard]] FreeCapacity with_promotion_reserve(Footprint wanted) const;
};

// Returns the free capacity that the host has reported, without any reservation.
[[nodiscard]] FreeCapacity reported_capacity(const HostView& host);

// Returns why the host has no space for `bytes` more; empty if it has, or if its space is unknown.
[[nodiscard]] Reason disk_space_problem(const FreeCapacity& capacity,
                                        const std::string& storage_class, std::uint64_t bytes);
// Returns why the host cannot store a disk in that class, whatever its size is; empty if it can.
[[nodiscard]] Reason storage_class_problem(const HostView& host, const std::string& storage_class);

// Returns the capacity for a VM that restarts on its host, which may use what is reserved.
[[nodiscard]] FreeCapacity capacity_for_local_restart(FreeCapacity capacity);

// The free capacity of all hosts, in the order of ClusterState::hosts, and their affinity state.
class CapacityLedger {
 public:
  CapacityLedger(const ClusterState& cluster, const StateIndex& index);

  [[nodiscard]] FreeCapacity* of(HostId id);
  // Returns the host's reserve for the promotion of its replicas. The host must be one of the
  // cluster's.
  [[nodiscard]] const PromotionReserve& reserve(HostId id) const {
    return reserves_[by_id_.at(id.value)];
  }
  // True when a host has a zone that does not span the cluster.
  [[nodiscard]] bool has_zones() const { return has_zones_; }
  [[nodiscard]] const std::vector<FreeCapacity>& all() const { return hosts_; }
  [[nodiscard]] const Affinity& affinity() const { return affinity_; }
  [[nodiscard]] const DiskRecords& records() const { return records_; }
  [[nodiscard]] DiskRecords& records() { return records_; }
  // Why the host's storage rules the instance out; empty when it does not (same_storage.hpp).
  [[nodiscard]] Reason storage_problem(const Instance& instance, const HostView& host,
                                       bool live = false) const;
  // Why storage keeps the instance on this host: "node2 has other storage at ...". Empty when
  // another host in its pool may have the same storage, or when there is no other host.
  [[nodiscard]] std::string why_storage_pins_to_host(const Instance& instance, HostId home) const;
  // The space that a new VM of the instance takes on the host: its declared sizes, or nothing if
  // the host already has its disk or a replica, or does not store that kind.
  [[nodiscard]] std::uint64_t disk_needed(const Instance& instance, HostId host) const;
  // The thin_data_bytes() that a live migration has yet to copy to the host.
  [[nodiscard]] std::uint64_t data_to_migrate(const Instance& instance, HostId host) const;
  void take_disk_space(HostId id, const std::string& storage_class, std::uint64_t bytes);
  // Counts a new VM, and ends the reservation of its replica on that host.
  void take(HostId id, const Instance& instance);
  void give_back(HostId id, const Instance& instance);  // Frees the capacity of a VM.
  // Adds a replica to the host's reserve, or replaces it. Without a primary, its promotion has
  // begun. A VM that starts on its own disk may still use the reserve
  // (capacity_for_local_restart()).
  void reserve_for_promotion(HostId id, const Instance& instance, const HostView* primary);
  // Recomputes all reserves. A simulation calls it after it has changed the state of hosts.
  void update_reserves();
  // Returns the hosts that need reserve_for_promotion() for the instance: those of its replicas,
  // except the destination of `command` if that is a live migration.
  [[nodiscard]] std::vector<HostId> replica_hosts(const Instance& instance,
                                                  const InFlight* command) const;
  // Returns what the instance's replicas reserve, with the host of each.
  [[nodiscard]] std::vector<std::pair<HostId, PromotionReserve::Entry>> reserved_for(
      const Instance& instance) const;
  // Reserves the memory of a standby, unless the reservation for its replica already covers it.
  void reserve_for_standby(HostId id, const VmSpec& spec);
  // Protects capacity from the instance's dependents, until clear_protected_capacity() is called.
  void protect_from_dependents(HostId id, const Instance& instance);
  void clear_protected_capacity();

 private:
  void set_reserved(HostId id, const Instance& instance, const HostView* primary);
  bool clear_reserved(HostId id, const InstanceName& name);
  void update_reserve(HostId id);
  void reserve_for_promotions(const ClusterState& cluster, const StateIndex& index);
  void reserve_unreported_replica(const Instance& instance, const DiskRecord& record);

  const StateIndex& index_;
  Affinity affinity_;
  DiskRecords records_;
  std::vector<FreeCapacity> hosts_;
  std::unordered_map<std::uint32_t, std::size_t> by_id_;
  std::vector<PromotionReserve> reserves_;  // Parallel to hosts_.
  std::map<std::pair<HostId, InstanceName>, PromotionReserve::Entry> reserved_;
  bool has_claims_ = false, has_zones_ = false;
};

// Counts the instances of one role by zone and by host. `on_hosts` must outlive it, unchanged.
class RoleSpread {
 public:
  RoleSpread(const std::map<HostId, int>& on_hosts, const CapacityLedger& ledger);
  // Returns the instances in the host's zone, and those on the host itself.
  [[nodiscard]] std::pair<int, int> at(const HostView& host) const;

 private:
  const std::map<HostId, int>& on_hosts_;
  std::map<std::string_view, int> in_zones_;
};

// The placement constraints and preferences of one instance.
struct PlacementRequest {
  const Instance* instance = nullptr;
  // The number of instances of the instance's first role on each host.
  const std::map<HostId, int>* siblings = nullptr;
  const std::vector<const Observed*>* tried = nullptr;  // The instance's failed starts per host.
  std::optional<HostId> home{};   // The instance's previous host; see capacity_for_local_restart().
  std::optional<HostId> avoid{};  // Chosen only if no other is eligible.
  std::optional<HostId> leaves{};       // Never chosen.
  std::optional<HostId> towards{};      // Preferred to all others.
  const HostView* live_from = nullptr;  // The source of a live migration.
  bool spares_claims = false;           // The placement must not use claimed capacity.
  std::optional<HostId> only{};         // No other is eligible.
  bool needs_isos = true;               // See iso_problem().
  bool spares_standbys = false;         // The placement must not use the memory of standbys.
  // The instance's host has failed or is drained, so it may use what is reserved for a further
  // failure.
  bool is_displaced = false;
  bool may_use_own_reserve = false;  // The instance may migrate into what its replica has reserved.
  const HostView* apart_from = nullptr;  // The zone of this host is avoided.
};

struct Placement {
  const HostView* host = nullptr;    // Null if no host is eligible.
  std::optional<Time> not_before{};  // The end of the backoff after failed starts there.
  Reason reason;                     // The last start error, or why no host is eligible.
};

// Chooses an eligible host. Hosts with repeated start failures come last, and before them degraded
// hosts and those on which the VM would displace a standby or use the reserve. The next criteria
// are the fewest instances of the role in the zone and on the host, which limits the impact of a
// loss, then the pool's order, the most free memory, the most free vCPUs, and the name.
[[nodiscard]] Placement place(const PlacementRequest& request, const CapacityLedger& ledger);

// Returns why a host of the pool is not eligible, including affinity; empty if it is.
[[nodiscard]] Reason refusal(const PlacementRequest& request, const CapacityLedger& ledger,
                             const FreeCapacity& capacity);

// Chooses where to reserve capacity for an instance that cannot start now, among the hosts that
// could run it if they were empty and had its image. It prefers a host with the image, then one
// with unreserved capacity, then as place() does. Returns nullptr if there is none.
[[nodiscard]] const HostView* choose_host_for_reservation(const PlacementRequest& request,
                                                          const CapacityLedger& ledger);

// Chooses where to copy the instance's image, among the hosts that lack only that. It prefers a
// host that already receives it, then one that receives no other image, then the fewest failed
// transfers, then as place() does. Returns nullptr if there is none. `allows` narrows the choice.
[[nodiscard]] const HostView* choose_host_for_image_copy(
    const PlacementRequest& request, const CapacityLedger& ledger,
    const std::function<bool(const HostView&)>& allows = {});

// True when the host could run the instance if it were empty and had the image.
[[nodiscard]] bool could_run_if_empty(const HostView& host, const Instance& instance);

// Returns why the host cannot provide one of the instance's ISO images; empty if it has all. A live
// migration needs only those that its source, `live_from`, has.
[[nodiscard]] Reason iso_problem(const HostView& host, const Instance& instance,
                                 const HostView* live_from = nullptr);

// Returns why the host cannot run the instance now; empty if it can. The pool is ignored, and so
// are the ISO images, because a VM can run with an empty drive. With `spares_claims`, the capacity
// that waiting instances have claimed does not count as free.
[[nodiscard]] Reason why_host_cannot_run(const FreeCapacity& capacity, const Instance& instance,
                                         bool spares_claims = false);

// Like why_host_cannot_run(), but assumes that the host has the image.
[[nodiscard]] Reason why_host_cannot_run_given_image(const FreeCapacity& capacity,
                                                     const Instance& instance,
                                                     bool spares_claims = false);

// Returns the first of the instance's requirements that the host is known to lack; empty if there
// is none. They include KVM, its CPU model and its machine type.
[[nodiscard]] Reason requirement_problem(const HostView& host, const Instance& instance);

// Returns why the host does not meet this one requirement; empty if it does.
[[nodiscard]] Reason requirement_problem(const HostView& host, const Instance& instance,
                                         const Requirement& requirement);

// Returns the attribute because of which the instance needs UEFI firmware or swtpm: "firmware",
// "tpm" or "vm_domain". Returns "" for any other requirement.
[[nodiscard]] std::string firmware_attribute(const Instance& instance,
                                             const Requirement& requirement);

// Returns the instance's images that hosts copy to each other. An unmanaged disk is the image
// itself, and an administrator provides an absolute path on each host.
[[nodiscard]] std::vector<std::string> copyable_images(const Instance& instance);
// Returns the first of copyable_images() that the host lacks. Returns "" if it has all, or if it
// also lacks an image that is not copied.
[[nodiscard]] std::string next_image_to_copy(const HostView& host, const Instance& instance);

// Returns the eligible hosts of the pool that have not yet reported on the instance's image.
[[nodiscard]] std::vector<std::string> hosts_yet_to_report_image(const Instance& instance,
                                                                 const CapacityLedger& ledger);

// Returns the transfer of the image to that host, or nullptr.
[[nodiscard]] const ImageCopy* find_image_transfer(const HostView& host, const std::string& image);

// Describes how an image differs between hosts that are not lost, such as "web.qcow2 on node3
// differs from the one on node1". The result is empty if no difference is known.
[[nodiscard]] std::string image_difference(const std::vector<HostView>& hosts,
                                           const std::string& image);

// Returns why no VM can boot from the host's file of that name or path, and what to do. Empty if
// one can, or if the host has no such file.
[[nodiscard]] std::string why_image_is_unusable(const HostView& host, const std::string& image);

// Returns the instance's failed starts on that host, or nullptr.
[[nodiscard]] const Failure* failed_start(const std::vector<const Observed*>& tried, HostId host);

// Returns why the host's hypervisor would refuse the instance's name, or an empty string.
[[nodiscard]] std::string name_problem(const HostView& host, const Instance& instance);

}  // namespace cierzo
