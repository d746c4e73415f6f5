#include "resources/scheduler/placement.hpp"

#include <algorithm>
#include <tuple>
#include <utility>

#include "resources/common/ipv4.hpp"
#include "resources/common/lookup.hpp"
#include "resources/common/units.hpp"
#include "resources/model/availability.hpp"
#include "resources/model/network/gateway_vm.hpp"
#include "resources/model/network/unreachable_hosts.hpp"
#include "resources/scheduler/plan_scope.hpp"
#include "resources/scheduler/platforms.hpp"
#include "resources/scheduler/replica_placement.hpp"
#include "resources/storage/promotion.hpp"
#include "resources/storage/same_storage.hpp"

namespace cierzo {
namespace {

constexpr std::size_t reasons_max = 32;  // Further hosts are only counted in a reason.

std::string mebibytes(std::uint64_t kib) { return std::to_string(kib / 1024) + " MiB"; }

// A refusal that has no code of its own. An empty text is no refusal.
Reason ineligible(std::string text) {
  return {text.empty() ? ReasonCode::none : ReasonCode::no_eligible_host, std::move(text)};
}

std::string state_problem(const HostView& host) {
  switch (host.state) {
    case HostState::lost:
      return host.is_loss_assumed ? "would be lost" : "is " + describe_loss(host);
    case HostState::unreachable:
      return "is unreachable";
    case HostState::stopped:
      return "has a stopped agent";
    case HostState::online:
      break;
  }
  if (!host.inventory_known) return "has not reported yet";
  if (host.disk_health.stalled) return "has a disk that hangs";
  if (!host.hypervisor_answers) return "has an unresponsive hypervisor";
  if (!host.guard_error.empty()) return "cannot self-fence: " + host.guard_error;
  if (!host.filter.error.empty()) return "cannot load its packet filter: " + host.filter.error;
  return {};
}

// Returns why the host gets no new VMs. Its existing VMs may still restart there.
std::string closed(const HostView& host, const PlacementRequest* request = nullptr) {
  if (request && request->leaves == host.id) return "is its current host";
  if (request && request->only && request->only != host.id) return "is not the requested host";
  return why_host_is_closed(host, request ? request->instance : nullptr);
}

// A host lists its whole image directory, but only the absolute paths that it was asked about.
bool has_answered(const HostView& host, const std::string& image) {
  const auto& asked = host.images_asked;
  return !image.starts_with('/') || host.images.contains(image) ||
         std::ranges::binary_search(asked, image);
}

Reason image_problem(const HostView& host, const std::string& image) {
  if (host.images.contains(image)) return {};
  if (std::string problem = why_image_is_unusable(host, image); !problem.empty())
    return {ReasonCode::image_unusable, "cannot use the image " + image + ": " + problem};
  if (!has_answered(host, image)) {
    return {ReasonCode::waiting_for_report, "has not yet reported whether it has " + image};
  }
  return {image.starts_with('/') ? ReasonCode::image_path_missing : ReasonCode::image_missing,
          "has no image " + image};
}

Reason declared_class_problem(const HostView& host, const Instance& instance) {
  if (!storage_traits(instance.disk).survives_host_loss)
    return storage_class_problem(host, instance.storage_class);
  // The other files of such a VM may be in any class.
  const auto is_available = [](const auto& space) { return space.problem.empty(); };
  return std::ranges::any_of(host.capacity.classes, is_available) ? Reason{}
                                                                  : storage_class_problem(host, {});
}

std::string network_problem(const HostView& host, const Instance& instance) {
  // Declared interfaces are checked among the instance's requirements.
  if (!instance.interfaces.empty()) return {};
  if (host.networks.empty() || cidr_of(host.networks, instance.address)) return {};
  return "has no network that contains " + instance.address;
}

const NetworkState& network_state(const HostView& host, const Instance& instance) {
  return state_of_network(host.network_states, instance.address, instance.interfaces);
}

// Returns why the host gets no further VM of the instance's network.
std::string uplink_problem(const PlacementRequest& request, const HostView& host) {
  const NetworkState& state = network_state(host, *request.instance);
  // A VM may restart where it was, so that a fault of all hosts does not keep it down.
  if (request.home == host.id && !request.live_from) return {};
  // A firewall may admit more than its probe shows, so it never keeps a VM down.
  if (state.fault == state.firewall && !request.live_from) return {};
  if (!state.fault.empty()) return "has a network fault: " + state.fault;
  // All other hosts are suspect for as long as they miss this very VM.
  if (request.live_from && is_cut_off_gateway(*request.live_from, *request.instance)) return {};
  // When a switch restarts, its ports return one by one. That is no reason to move VMs.
  const bool flees =
      request.live_from && !network_state(*request.live_from, *request.instance).fault.empty();
  return flees && state.suspect ? "has recently had a network fault too" : "";
}

bool uses_huge_pages(const Instance& instance) {
  return std::ranges::contains(instance.requirements, Requirement::Kind::huge_pages,
                               &Requirement::kind);
}

std::uint64_t usable_memory(const FreeCapacity& capacity, bool spares_claims) {
  const std::uint64_t claimed = spares_claims ? capacity.memory_claimed_kib : 0;
  return capacity.memory_free_kib - std::min(capacity.memory_free_kib, claimed);
}

int usable_cpus(const FreeCapacity& capacity, bool spares_claims) {
  return std::max(capacity.cpus_free - (spares_claims ? capacity.cpus_claimed : 0), 0);
}

// Like capacity_problem(), without the cost of its text.
bool fits(const FreeCapacity& capacity, const Instance& instance, bool spares_claims) {
  return usable_memory(capacity, spares_claims) >= capacity.ordinary_memory_kib(instance) &&
         usable_cpus(capacity, spares_claims) >= instance.vcpus;
}

Reason capacity_problem(const FreeCapacity& capacity, const Instance& instance,
                        bool spares_claims) {
  const std::uint64_t memory_claimed = spares_claims ? capacity.memory_claimed_kib : 0;
  const std::uint64_t memory = usable_memory(capacity, spares_claims);
  if (memory < capacity.ordinary_memory_kib(instance)) {
    // The host's reserved memory is mentioned only if it makes the difference.
    return {ReasonCode::insufficient_capacity,
            "has " + mebibytes(memory) + " of free memory" +
                (uses_huge_pages(instance)
                     ? " and " + mebibytes(capacity.huge_pages_free_kib) + " of free huge pages"
                     : "") +
                " but the VM needs " + mebibytes(instance.memory_kib) +
                (capacity.host->capacity.memory_reserved_kib == 0 ||
                         capacity.memory_returning_kib < memory_claimed + instance.memory_kib
                     ? ""
                     : " (another " + mebibytes(capacity.host->capacity.memory_reserved_kib) +
                           " is reserved for the host)")};
  }
  const int cpus = usable_cpus(capacity, spares_claims);
  if (cpus < instance.vcpus) {
    return {ReasonCode::insufficient_capacity, "has " + std::to_string(cpus) +
                                                   " free vCPUs but the VM needs " +
                                                   std::to_string(instance.vcpus)};
  }
  return {};
}

bool displaces_standby(const FreeCapacity& capacity, const Instance& instance) {
  return capacity.memory_for_standbys_kib > 0 &&
         capacity.memory_free_kib <
             capacity.memory_for_standbys_kib + capacity.ordinary_memory_kib(instance);
}

// Returns the host's capacity, with the part of its reserve that this request may use.
FreeCapacity capacity_for(const PlacementRequest& request, const CapacityLedger& ledger,
                          const FreeCapacity& capacity) {
  const HostId id = capacity.host->id;
  if (request.may_use_own_reserve &&
      replica_on(ledger.records().of(*request.instance).replication, id))
    return capacity.with_promotion_reserve(ledger.reserve(id).due(request.live_from));
  return request.is_displaced ? capacity.with_promotion_reserve(ledger.reserve(id).due())
                              : capacity;
}

// Rules out a full host cheaply.
bool may_fit(const PlacementRequest& request, const FreeCapacity& capacity) {
  return fits(capacity, *request.instance, request.spares_claims) ||
         ((request.is_displaced || request.may_use_own_reserve) && capacity.held.memory_kib > 0);
}

// The sort key of an eligible host. The smallest is the best.
using Preference = std::tuple<bool, bool, bool, int, bool, bool, bool, bool, std::pair<int, int>,
                              std::size_t, std::uint64_t, int, std::string_view>;

Preference preference(const PlacementRequest& request, const RoleSpread& spread,
                      const FreeCapacity& capacity, std::size_t rank) {
  const HostId id = capacity.host->id;
  const Failure* failure = failed_start(*request.tried, id);
  // Finding the instance's network parses addresses, and most hosts have no fault at all.
  const bool has_fault =
      std::ranges::any_of(capacity.host->network_states,
                          [](const NetworkState& state) { return !state.fault.empty(); });
  return {request.towards.has_value() && request.towards != id,
          has_fault && !network_state(*capacity.host, *request.instance).fault.empty(),
          request.avoid == id,
          failure && needs_other_host(*failure) ? failure->count : 0,
          capacity.host->degraded.has_value(),
          request.is_displaced && request.home != id && !fits(capacity, *request.instance, false),
          displaces_standby(capacity, *request.instance),
          request.apart_from && shares_zone(*request.apart_from, *capacity.host),
          spread.at(*capacity.host),
          rank,
          ~capacity.memory_free_kib,
          -capacity.cpus_free,
          capacity.host->name};
}

// Returns why the host cannot be the destination of a live migration, regardless of its image.
std::string live_problem(const PlacementRequest& request, const HostView& host) {
  if (!request.live_from) return {};
  // A degraded host is still better than a restart, or than a host that clients cannot reach.
  if (host.degraded && request.live_from->drain == HostDrain::no &&
      network_state(*request.live_from, *request.instance).fault.empty()) {
    return "is degraded";
  }
  if (needs_replica_host(*request.instance) && !host.supports(Capability::replication))
    return "cannot keep the replica that the VM would migrate onto";
  if (host.supports(Capability::live_migration))
    return live_platform_problem(host, request.instance->name, *request.live_from);
  const std::string why = host.why_capability_is_missing(Capability::live_migration);
  return "does not accept live migrations" + (why.empty() ? "" : ": " + why);
}

// A live migration copies only the overlay, so both hosts need the same base image.
std::string other_image(const PlacementRequest& request, const HostView& host) {
  const Instance& instance = *request.instance;
  if (!request.live_from || !storage_traits(instance.disk).copied_on_migration) return {};
  const auto same = is_same_image(*request.live_from, host, instance.image);
  if (!same.has_value()) return "is not known to have the same " + instance.image;
  return *same ? "" : "has a different " + instance.image + " than " + request.live_from->name;
}

// Returns why the instance's disks do not fit on the host.
Reason space_problem(const PlacementRequest& request, const CapacityLedger& ledger,
                     const FreeCapacity& capacity) {
  const HostView& host = *capacity.host;
  if (request.home != host.id && is_full_for(host, *request.instance))
    return ineligible("has no free disk space");
  std::uint64_t bytes = ledger.disk_needed(*request.instance, host.id);
  if (const auto data =
          request.live_from ? ledger.data_to_migrate(*request.instance, host.id) : 0) {
    // A migration is canceled when its destination reports no free space, and a host rounds that
    // figure down by up to this much.
    bytes += data + std::min<std::uint64_t>(
                        host.capacity.space_of(request.instance->storage_class).total_bytes / 256,
                        1 << 30);
  }
  return disk_space_problem(capacity, request.instance->storage_class, bytes);
}

// Builds the sentence that names every host and what it lacks.
class Refusals {
 public:
  void add(const std::string& host, const Reason& why) {
    if (++count_ > reasons_max) return;
    text_ += (text_.empty() ? "" : "; ") + host + " " + why.text;
    code_ = std::max(code_, why.code);
    lacks_capacity_ = lacks_capacity_ || why.code == ReasonCode::insufficient_capacity;
  }
  [[nodiscard]] bool only_counts() const { return count_ >= reasons_max; }
  // The most specific code. A missing image or file is not the cause while a host with it is full.
  [[nodiscard]] ReasonCode code() const {
    const bool lacks_image =
        code_ >= ReasonCode::requirement_unmet && code_ <= ReasonCode::image_path_missing;
    return lacks_image && lacks_capacity_ ? ReasonCode::insufficient_capacity : code_;
  }
  [[nodiscard]] std::string text() const {
    if (count_ == 0) return "no eligible host: the cluster has no hosts";
    std::string text = "no eligible host: " + text_;
    if (count_ > reasons_max) text += "; and " + std::to_string(count_ - reasons_max) + " more";
    return text;
  }

 private:
  std::string text_;
  std::size_t count_ = 0;
  ReasonCode code_ = ReasonCode::no_eligible_host;
  bool lacks_capacity_ = false;
};

// Returns the eligible host of the instance's pool that has the smallest key, or nullptr. `key_of`
// gets a host and its Preference. `is_eligible` costs much more, so it is called only for a
// host that would be the best so far.
template <class KeyOf, class IsEligible>
const HostView* best_host(const PlacementRequest& request, const CapacityLedger& ledger,
                          KeyOf key_of, IsEligible is_eligible) {
  const HostView* best = nullptr;
  std::invoke_result_t<KeyOf, const FreeCapacity&, const Preference&> best_key;
  const RoleSpread spread(*request.siblings, ledger);
  for (const FreeCapacity& capacity : ledger.all()) {
    const auto rank = pool_rank(*request.instance, *capacity.host);
    if (!rank) continue;
    const auto key = key_of(capacity, preference(request, spread, capacity, *rank));
    if ((best && !(key < best_key)) || !is_eligible(capacity)) continue;
    best = capacity.host;
    best_key = key;
  }
  return best;
}

bool is_of_cluster(const std::string& name, const CapacityLedger& ledger) {
  return std::any_of(ledger.all().begin(), ledger.all().end(), [&](const FreeCapacity& capacity) {
    return capacity.host->name == name || capacity.host->address == name;
  });
}

Reason refusal_of_only(const PlacementRequest& request, const CapacityLedger& ledger) {
  for (const FreeCapacity& capacity : ledger.all()) {
    const HostView& host = *capacity.host;
    if (request.only != host.id) continue;
    const Reason why = pool_rank(*request.instance, host) ? refusal(request, ledger, capacity)
                                                          : ineligible("is not in its pool");
    return {why.code, host.name + " " + why.text};
  }
  return ineligible("the requested host was removed from the cluster");
}

}  // namespace

Footprint FreeCapacity::hold(Footprint wanted) {
  memory_free_kib += memory_held_kib;
  memory_held_kib = std::min(memory_free_kib, wanted.memory_kib);
  memory_free_kib -= memory_held_kib;
  cpus_free += held.cpus - wanted.cpus;
  return std::exchange(held, wanted);
}

FreeCapacity FreeCapacity::with_promotion_reserve(Footprint wanted) const {
  FreeCapacity copy = *this;
  copy.hold(wanted);
  return copy;
}

void FreeCapacity::take(std::uint64_t memory_kib, int cpus, std::uint64_t overhead_kib) {
  const Footprint reserve = hold({});
  memory_free_kib -= std::min(memory_free_kib, memory_kib + overhead_kib);
  memory_returning_kib -= std::min(memory_returning_kib, memory_kib);
  cpus_free -= cpus;
  hold(reserve);
}

void FreeCapacity::give_back(std::uint64_t memory_kib, int cpus, std::uint64_t overhead_kib) {
  const Footprint reserve = hold({});
  // A full host may have lent some of its reserved memory, which is repaid first.
  const std::uint64_t own = host->capacity.memory_reserved_kib;
  const std::uint64_t lent = memory_free_kib == 0 ? own - std::min(own, memory_returning_kib) : 0;
  memory_free_kib += memory_kib + overhead_kib - std::min(memory_kib + overhead_kib, lent);
  memory_returning_kib += memory_kib;
  cpus_free += cpus;
  hold(reserve);
}

std::uint64_t FreeCapacity::ordinary_memory_kib(const Instance& instance) const {
  const bool is_in_pool = instance.memory_kib <= huge_pages_free_kib && uses_huge_pages(instance);
  return is_in_pool ? 0 : instance.memory_kib;
}

void FreeCapacity::take(const Instance& instance, std::uint64_t overhead_kib) {
  const std::uint64_t ordinary_kib = ordinary_memory_kib(instance);
  huge_pages_free_kib -= instance.memory_kib - ordinary_kib;
  take(ordinary_kib, instance.vcpus, overhead_kib);
}

void FreeCapacity::give_back(const Instance& instance, std::uint64_t overhead_kib) {
  // Only the pages that this plan has taken are known to return to the pool.
  const bool is_from_pool =
      huge_pages_free_kib + instance.memory_kib <= host->capacity.huge_pages_free_kib &&
      uses_huge_pages(instance);
  if (is_from_pool) huge_pages_free_kib += instance.memory_kib;
  give_back(is_from_pool ? 0 : instance.memory_kib, instance.vcpus, overhead_kib);
}

std::uint64_t FreeCapacity::disk_free_bytes(const std::string& storage_class) const {
  return host->capacity.space_of(storage_class).free_bytes -
         value_or(disk_taken_bytes, storage_class);
}

Reason disk_space_problem(const FreeCapacity& capacity, const std::string& storage_class,
                          std::uint64_t bytes) {
  const std::uint64_t free = capacity.disk_free_bytes(storage_class);
  if (bytes <= free || capacity.host->capacity.space_of(storage_class).total_bytes == 0) return {};
  return {ReasonCode::insufficient_capacity,
          "has " + print_disk_space(free) + " of free disk space" +
              storage_class_suffix(storage_class) + " but the VM needs " + print_disk_space(bytes)};
}

Reason storage_class_problem(const HostView& host, const std::string& storage_class) {
  if (!host.capacity.has_class(storage_class))
    return ineligible("has no storage class " + storage_class);
  const std::string problem = host.capacity.space_of(storage_class).problem;
  if (problem.empty()) return {};
  return ineligible("cannot use its storage class " + print_class(storage_class) + ": " + problem);
}

FreeCapacity reported_capacity(const HostView& host) {
  FreeCapacity capacity;
  capacity.host = &host;
  capacity.memory_free_kib = host.capacity.memory_free_kib;
  capacity.memory_returning_kib =
      std::max(host.capacity.memory_free_kib, host.capacity.memory_returning_kib);
  capacity.huge_pages_free_kib = host.capacity.huge_pages_free_kib;
  capacity.cpus_free = host.capacity.cpus_free;
  return capacity;
}

FreeCapacity capacity_for_local_restart(FreeCapacity capacity) {
  capacity.hold({});
  capacity.memory_free_kib = capacity.memory_returning_kib;
  return capacity;
}

RoleSpread::RoleSpread(const std::map<HostId, int>& on_hosts, const CapacityLedger& ledger)
    : on_hosts_(on_hosts) {
  if (!ledger.has_zones()) return;
  for (const FreeCapacity& capacity : ledger.all()) {
    const HostView& host = *capacity.host;
    if (!host.zone.empty()) in_zones_[host.zone] += value_or(on_hosts, host.id);
  }
}

std::pair<int, int> RoleSpread::at(const HostView& host) const {
  const int own = value_or(on_hosts_, host.id);
  return {value_or(in_zones_, host.zone, own), own};
}

CapacityLedger::CapacityLedger(const ClusterState& cluster, const StateIndex& index)
    : index_(index), affinity_(cluster, index), records_(cluster, index) {
  hosts_.reserve(cluster.hosts.size());
  for (const HostView& host : cluster.hosts) {
    by_id_.emplace(host.id.value, hosts_.size());
    // A replica would be of little use without memory, even if nobody asks for failover capacity.
    reserves_.emplace_back(host, std::max(cluster.policy.failover_hosts.value_or(1), 1));
    has_zones_ = has_zones_ || host.zone != cluster.hosts.front().zone;
    hosts_.push_back(reported_capacity(host));
    for (const Standby& standby : host.standbys) reserve_for_standby(host.id, standby.spec);
  }
  for (const InFlight& command : cluster.in_flight) {
    if (!index.host(command.action.on)) continue;
    FreeCapacity* capacity = of(command.action.on);
    capacity->slots.take(command.action);
    if (const auto* start = std::get_if<StartVm>(&command.action.work)) {
      take(command.action.on, start->instance);
    } else if (const auto* boot = std::get_if<StartStandby>(&command.action.work)) {
      if (!find_by(capacity->host->standbys, &Standby::instance, command.action.instance))
        reserve_for_standby(command.action.on, boot->instance.spec);
    } else if (const auto* resize = std::get_if<ResizeVm>(&command.action.work)) {
      capacity->take(resize->added_memory_kib, resize->added_vcpus);
    } else if (const auto* migrate = std::get_if<MigrateVm>(&command.action.work)) {
      // The migration will not finish, and the VM may need that capacity for its restart.
      if (!will_report_command_results(capacity->host)) continue;
      // The destination counts the VM itself once it has begun to arrive.
      const bool there = std::ranges::any_of(cluster.observed, [&](const Observed& seen) {
        return seen.arrival != Arrival::no && seen.presence == Presence::present &&
               seen.host == migrate->to && seen.name == command.action.instance;
      });
      if (!there) take(migrate->to, migrate->instance);
      take_disk_space(migrate->to, migrate->instance.storage_class,
                      data_to_migrate(migrate->instance, migrate->to));
    }
  }
  if (!cluster.disk_records.empty()) reserve_for_promotions(cluster, index);
}

void CapacityLedger::reserve_for_promotions(const ClusterState& cluster, const StateIndex& index) {
  if (cluster.scope) {
    for (const auto& [host, entry] : cluster.scope->other_replicas)
      reserves_[by_id_.at(host.value)].add(entry);
  }
  for (const DesiredResource* declared : cluster.declared()) {
    const DesiredResource& desired = *declared;
    if (desired.resource->ensure != Ensure::running) continue;
    for (const Instance& instance : desired.instances) {
      if (!needs_replica_host(instance) || cluster.stopped_by(instance.name)) continue;
      if (cluster.scope && !cluster.scope->instances.contains(instance.name)) continue;
      const DiskRecord& record = records_.of(instance);
      reserve_unreported_replica(instance, record);
      if (record.replication.state == ReplicationState::promoting) {
        set_reserved(record.replication.replica, instance, nullptr);
        continue;
      }
      for (const HostId host : replica_hosts(instance, index.in_flight(instance.name))) {
        // The host counts a VM itself that has migrated onto the replica.
        const auto has_arrived = [&](const Observed* seen) {
          return seen->host == host && seen->presence == Presence::present;
        };
        // The replicas of a removed host are promoted as soon as they fit.
        static const HostView removed;
        const HostView* primary = index.host(record.host);
        if (std::ranges::none_of(index.observed(instance.name), has_arrived))
          set_reserved(host, instance, primary ? primary : &removed);
      }
    }
  }
  update_reserves();
}

// The host sets the space aside itself once it has created the replica.
void CapacityLedger::reserve_unreported_replica(const Instance& instance,
                                                const DiskRecord& record) {
  const RecordedReplica* planned = syncing_replica(record.replication);
  if (!planned || find_replica(index_, instance.name, *planned)) return;
  for (const Observed* seen : index_.observed(instance.name)) {
    if (seen->host == record.host && seen->presence == Presence::present)
      take_disk_space(planned->host, instance.storage_class,
                      space_for_replica(instance, seen->primary.layout));
  }
}

std::vector<HostId> CapacityLedger::replica_hosts(const Instance& instance,
                                                  const InFlight* command) const {
  const auto* migrate = command ? std::get_if<MigrateVm>(&command->action.work) : nullptr;
  std::vector<HostId> hosts;
  for (const RecordedReplica& replica : records_.of(instance).replication.replicas) {
    if (index_.host(replica.host) && !(migrate && migrate->to == replica.host))
      hosts.push_back(replica.host);
  }
  return hosts;
}

std::vector<std::pair<HostId, PromotionReserve::Entry>> CapacityLedger::reserved_for(
    const Instance& instance) const {
  const ReplicationRecord& record = records_.of(instance).replication;
  std::vector<HostId> hosts = replica_hosts(instance, nullptr);
  if (record.state == ReplicationState::promoting) hosts = {record.replica};
  std::vector<std::pair<HostId, PromotionReserve::Entry>> found;
  for (const HostId host : hosts) {
    if (const auto* entry = find_value(reserved_, std::pair(host, instance.name)))
      found.emplace_back(host, *entry);
  }
  return found;
}

bool CapacityLedger::clear_reserved(HostId id, const InstanceName& name) {
  if (reserved_.empty()) return false;
  const auto entry = reserved_.extract({id, name});
  if (entry) reserves_[by_id_.at(id.value)].remove(entry.mapped());
  return !entry.empty();
}

void CapacityLedger::set_reserved(HostId id, const Instance& instance, const HostView* primary) {
  if (!of(id)) return;
  clear_reserved(id, instance.name);
  const std::uint64_t overhead_kib = primary ? of(id)->host->capacity.vm_overhead_kib : 0;
  const PromotionReserve::Entry entry{
      primary, {instance.memory_kib + overhead_kib, instance.vcpus}, instance.standby};
  reserved_[{id, instance.name}] = entry;
  reserves_[by_id_.at(id.value)].add(entry);
}

void CapacityLedger::update_reserve(HostId id) {
  if (!of(id)) return;
  reserves_[by_id_.at(id.value)].update();
  of(id)->hold(reserve(id).total());
}

void CapacityLedger::update_reserves() {
  for (const FreeCapacity& capacity : hosts_) update_reserve(capacity.host->id);
}

void CapacityLedger::reserve_for_promotion(HostId id, const Instance& instance,
                                           const HostView* primary) {
  set_reserved(id, instance, primary);
  update_reserve(id);
}

void CapacityLedger::reserve_for_standby(HostId id, const VmSpec& spec) {
  if (!storage_traits(spec.disk).replicated) of(id)->memory_for_standbys_kib += spec.memory_kib;
}

FreeCapacity* CapacityLedger::of(HostId id) {
  const auto found = by_id_.find(id.value);
  return found == by_id_.end() ? nullptr : &hosts_[found->second];
}

Reason CapacityLedger::storage_problem(const Instance& instance, const HostView& host,
                                       bool live) const {
  if (instance.external_disks.empty()) return {};
  return cierzo::storage_problem(instance, records_.of(instance), host, live);
}

std::string CapacityLedger::why_storage_pins_to_host(const Instance& instance, HostId home) const {
  if (instance.external_disks.empty()) return {};
  std::string why;
  for (const FreeCapacity& capacity : hosts_) {
    const HostView& host = *capacity.host;
    if (host.id == home || !StateIndex::answers(host) || !pool_rank(instance, host)) continue;
    const std::string problem = storage_problem(instance, host).text;
    if (problem.empty() || find_unreported_external_disk(instance, host)) return {};
    if (why.empty()) why = host.name + " " + problem;
  }
  return why;
}

std::uint64_t CapacityLedger::disk_needed(const Instance& instance, HostId host) const {
  const std::uint64_t bytes = declared_disk_bytes(instance);
  if (bytes == 0 || !storage_traits(instance.disk).copied_on_migration) return 0;
  const auto has_disk = [&](const Observed* seen) {
    return seen->host == host && seen->has_local_disk;
  };
  const bool has_space = std::ranges::any_of(index_.observed(instance.name), has_disk) ||
                         replica_on(records_.of(instance).replication, host) != nullptr;
  return has_space ? 0 : bytes;
}

std::uint64_t CapacityLedger::data_to_migrate(const Instance& instance, HostId host) const {
  std::uint64_t all = 0, arrived = 0;
  for (const Observed* seen : index_.observed(instance.name)) {
    if (seen->presence != Presence::present) continue;
    std::uint64_t bytes = thin_data_bytes(instance, seen->primary.layout);
    // The snapshots of a migrated disk share no blocks with it.
    if (const HostView* on = index_.host(seen->host);
        on && !storage_traits(seen->disk).replicated &&
        find_by(on->snapshot_holders, &SnapshotHolder::instance, instance.name))
      bytes += seen->primary.layout.used_bytes;
    if (seen->host == host) arrived = bytes;
    if (seen->arrival == Arrival::no) all = std::max(all, bytes);
  }
  if (all <= arrived || replica_on(records_.of(instance).replication, host)) return 0;
  return all - arrived;
}

void CapacityLedger::take_disk_space(HostId id, const std::string& storage_class,
                                     std::uint64_t bytes) {
  if (FreeCapacity* capacity = of(id); capacity && bytes > 0)
    capacity->disk_taken_bytes[storage_class] +=
        std::min(capacity->disk_free_bytes(storage_class), bytes);
}

void CapacityLedger::take(HostId id, const Instance& instance) {
  FreeCapacity* capacity = of(id);
  if (!capacity) return;
  if (clear_reserved(id, instance.name)) update_reserve(id);
  capacity->take(instance, capacity->host->capacity.vm_overhead_kib);
  take_disk_space(id, instance.storage_class, disk_needed(instance, id));
  affinity_.put(id, instance);
}

void CapacityLedger::give_back(HostId id, const Instance& instance) {
  FreeCapacity* capacity = of(id);
  if (!capacity) return;
  capacity->give_back(instance, capacity->host->capacity.vm_overhead_kib);
  if (std::uint64_t* taken = find_value(capacity->disk_taken_bytes, instance.storage_class))
    *taken -= std::min(*taken, disk_needed(instance, id));
  affinity_.remove(id, instance);
}

void CapacityLedger::protect_from_dependents(HostId id, const Instance& instance) {
  FreeCapacity* capacity = of(id);
  if (!capacity) return;
  has_claims_ = true;
  capacity->memory_claimed_kib += capacity->ordinary_memory_kib(instance);
  capacity->cpus_claimed += instance.vcpus;
}

void CapacityLedger::clear_protected_capacity() {
  if (!has_claims_) return;
  has_claims_ = false;
  for (FreeCapacity& capacity : hosts_) {
    capacity.memory_claimed_kib = 0;
    capacity.cpus_claimed = 0;
  }
}

Reason iso_problem(const HostView& host, const Instance& instance, const HostView* live_from) {
  for (const std::string& iso : instance.cdroms) {
    if (live_from && !live_from->images.contains(iso)) continue;
    if (Reason problem = image_problem(host, iso); !problem.empty()) return problem;
  }
  return {};
}

Reason why_host_cannot_run(const FreeCapacity& capacity, const Instance& instance,
                           bool spares_claims) {
  const HostView& host = *capacity.host;
  // Copying the image would not help a host that lacks something else.
  const bool may_run = state_problem(host).empty() && name_problem(host, instance).empty() &&
                       requirement_problem(host, instance).empty() &&
                       declared_class_problem(host, instance).empty();
  Reason problem = may_run ? image_problem(host, instance.image) : Reason{};
  if (!problem.empty()) return problem;
  return why_host_cannot_run_given_image(capacity, instance, spares_claims);
}

Reason why_host_cannot_run_given_image(const FreeCapacity& capacity, const Instance& instance,
                                       bool spares_claims) {
  const HostView& host = *capacity.host;
  if (Reason problem = ineligible(state_problem(host)); !problem.empty()) return problem;
  if (Reason problem = ineligible(network_problem(host, instance)); !problem.empty())
    return problem;
  if (Reason problem = ineligible(name_problem(host, instance)); !problem.empty()) return problem;
  if (Reason problem = requirement_problem(host, instance); !problem.empty()) return problem;
  if (Reason problem = declared_class_problem(host, instance); !problem.empty()) return problem;
  return capacity_problem(capacity, instance, spares_claims);
}

Reason requirement_problem(const HostView& host, const Instance& instance) {
  if (Reason lack = ineligible(platform_problem(host, instance)); !lack.empty()) return lack;
  for (const Requirement& requirement : instance.requirements) {
    if (Reason lack = requirement_problem(host, instance, requirement); !lack.empty()) return lack;
  }
  return {};
}

Reason requirement_problem(const HostView& host, const Instance& instance,
                           const Requirement& requirement) {
  const RequirementAnswer* answer = find_value(host.requirements, requirement);
  if (!answer || answer->verdict != RequirementAnswer::Verdict::unmet) return {};
  if (requirement.declared) return {ReasonCode::requirement_unmet, answer->text};
  if (requirement.kind == Requirement::Kind::program && requirement.name == "tc")
    return {ReasonCode::requirement_unmet, answer->text + ", which `network_bandwidth` needs"};
  const std::string attribute = firmware_attribute(instance, requirement);
  if (attribute == "firmware" || attribute == "tpm")
    return {ReasonCode::requirement_unmet, answer->text + ", which `" + attribute + "` needs"};
  if (requirement.is_for_boot()) {
    const auto content = host.contents.find(instance.image);
    if (content == host.contents.end() || content->second.files.size() != 1) return {};
  }
  return {ReasonCode::requirement_unmet, answer->text + ", which the domain template needs"};
}

std::string firmware_attribute(const Instance& instance, const Requirement& requirement) {
  if (!instance.volumes.contains(firmware_volume)) return {};
  if (requirement.kind == Requirement::Kind::program && requirement.name.starts_with("swtpm"))
    return instance.tpm ? "tpm" : "vm_domain";
  if (requirement.kind == Requirement::Kind::firmware && instance.firmware != Firmware::bios)
    return "firmware";
  return requirement.is_for_boot() ? "vm_domain" : "";
}

std::vector<std::string> copyable_images(const Instance& instance) {
  std::vector<std::string> images = instance.cdroms;
  if (storage_traits(instance.disk).managed && !instance.image.starts_with('/'))
    images.insert(images.begin(), instance.image);
  return images;
}

std::string next_image_to_copy(const HostView& host, const Instance& instance) {
  for (const std::string& image : copyable_images(instance)) {
    if (host.images.contains(image)) continue;
    return image == instance.image || host.images.contains(instance.image) ? image : "";
  }
  return {};
}

std::string name_problem(const HostView& host, const Instance& instance) {
  if (!std::ranges::binary_search(host.foreign_vms, instance.name.value)) return {};
  return "has a libvirt VM named " + instance.name.value + " that Cierzo does not manage";
}

bool could_run_if_empty(const HostView& host, const Instance& instance) {
  return state_problem(host).empty() && network_problem(host, instance).empty() &&
         name_problem(host, instance).empty() && requirement_problem(host, instance).empty() &&
         declared_class_problem(host, instance).empty() &&
         instance.memory_kib <= host.capacity.memory_total_kib &&
         instance.vcpus <= host.capacity.cpus_total;
}

std::vector<std::string> hosts_yet_to_report_image(const Instance& instance,
                                                   const CapacityLedger& ledger) {
  std::vector<std::string> names;
  for (const FreeCapacity& capacity : ledger.all()) {
    const bool open = state_problem(*capacity.host).empty() && closed(*capacity.host).empty();
    if (!open || !pool_rank(instance, *capacity.host)) continue;
    if (!has_answered(*capacity.host, instance.image)) names.push_back(capacity.host->name);
  }
  return names;
}

const ImageCopy* find_image_transfer(const HostView& host, const std::string& image) {
  return find_by(host.copies, &ImageCopy::image, image);
}

std::string why_image_is_unusable(const HostView& host, const std::string& image) {
  const ImageContent* content = find_value(host.contents, image);
  return !content || host.images.contains(image) ? "" : content->problem;
}

std::string image_difference(const std::vector<HostView>& hosts, const std::string& image) {
  const HostView* first = nullptr;
  std::string others;
  for (const HostView& host : hosts) {
    const bool has_read_it = is_same_image(host, host, image).has_value();
    if (host.state == HostState::lost || !has_read_it) continue;
    if (first == nullptr) first = &host;
    if (is_same_image(*first, host, image) == false)
      others += (others.empty() ? "" : ", ") + host.name;
  }
  if (others.empty()) return {};
  return image + " on " + others + " differs from the one on " + first->name;
}

const Failure* failed_start(const std::vector<const Observed*>& tried, HostId host) {
  for (const Observed* seen : tried) {
    if (seen->host == host && seen->start.count > 0) return &seen->start;
  }
  return nullptr;
}

Reason refusal(const PlacementRequest& request, const CapacityLedger& ledger,
               const FreeCapacity& capacity) {
  const HostView& host = *capacity.host;
  const Instance& instance = *request.instance;
  Reason why = ineligible(closed(host, &request));
  const bool is_up = state_problem(host).empty();
  // Storage comes before a missing base image or a lack of memory: fixing those would not help.
  const bool lacks_shared_image =
      !storage_traits(instance.disk).managed && !host.images.contains(instance.image);
  if (why.empty() && is_up && !lacks_shared_image) {
    why = ledger.storage_problem(instance, host, request.live_from != nullptr);
  }
  if (why.empty() && is_up) why = ineligible(uplink_problem(request, host));
  if (why.empty() && is_up) why = ineligible(live_problem(request, host));
  if (why.empty() && is_up) why = space_problem(request, ledger, capacity);
  const bool returns = request.home == host.id && !request.live_from;
  if (why.empty()) {
    why = why_host_cannot_run(
        returns ? capacity_for_local_restart(capacity) : capacity_for(request, ledger, capacity),
        instance, request.spares_claims);
  }
  if (why.empty() && request.spares_standbys && displaces_standby(capacity, instance)) {
    why = {ReasonCode::insufficient_capacity, "has too little memory beside the " +
                                                  mebibytes(capacity.memory_for_standbys_kib) +
                                                  " that its standbys use"};
  }
  if (why.empty() && request.needs_isos) why = iso_problem(host, instance, request.live_from);
  if (why.empty()) why = ineligible(other_image(request, host));
  if (!why.empty()) return why;
  why.text = ledger.affinity().describe_violated_rule(instance, host.id);
  if (!why.empty()) why.code = ReasonCode::affinity_unsatisfied;
  return why;
}

Placement place(const PlacementRequest& request, const CapacityLedger& ledger) {
  const Instance& instance = *request.instance;
  Refusals refusals;
  for (const std::string& name : instance.pool) {
    if (is_of_cluster(name, ledger)) continue;
    refusals.add(name, {ReasonCode::unknown_pool_host, "is in its pool but not in the cluster"});
  }
  const auto key_of = [](const FreeCapacity&, const Preference& usual) { return usual; };
  const auto is_eligible = [&](const FreeCapacity& capacity) {
    if (refusals.only_counts() && request.home != capacity.host->id &&
        !may_fit(request, capacity)) {
      refusals.add({}, {});
      return false;
    }
    const Reason why = refusal(request, ledger, capacity);
    if (!why.empty()) refusals.add(capacity.host->name, why);
    return why.empty();
  };
  const HostView* best = best_host(request, ledger, key_of, is_eligible);
  if (!best && request.only) return {.reason = refusal_of_only(request, ledger)};
  if (!best) return {.reason = {refusals.code(), refusals.text()}};
  const Failure* failure = failed_start(*request.tried, best->id);
  if (!failure) return {best, {}, {}};
  return {best, due(*failure), {ReasonCode::backoff, failure->error}};
}

const HostView* choose_host_for_image_copy(const PlacementRequest& request,
                                           const CapacityLedger& ledger,
                                           const std::function<bool(const HostView&)>& allows) {
  const Instance& instance = *request.instance;
  const std::vector<std::string> images = copyable_images(instance);
  const auto has_all = [&](const FreeCapacity& capacity) {
    return std::ranges::all_of(images, [&](const std::string& needed_image) {
      return capacity.host->images.contains(needed_image);
    });
  };
  if (std::ranges::all_of(ledger.all(), has_all)) return nullptr;
  const auto key_of = [&](const FreeCapacity& capacity, const Preference& usual) {
    const HostView& host = *capacity.host;
    const std::string image = host.copies.empty() ? "" : next_image_to_copy(host, instance);
    const ImageCopy* copy = find_image_transfer(host, image);
    const bool busy = std::ranges::any_of(host.copies, [&](const ImageCopy& other) {
      return other.in_progress && other.image != image;
    });
    return std::tuple(host.degraded.has_value(), !copy || !copy->in_progress, busy,
                      copy ? copy->failure.count : 0, usual);
  };
  return best_host(request, ledger, key_of, [&](const FreeCapacity& capacity) {
    const HostView& host = *capacity.host;
    if (!may_fit(request, capacity) || (allows && !allows(host))) return false;
    const std::string image = next_image_to_copy(host, instance);
    return !image.empty() && why_image_is_unusable(host, image).empty() &&
           closed(host, &request).empty() && live_problem(request, host).empty() &&
           uplink_problem(request, host).empty() &&
           ledger.storage_problem(instance, host, request.live_from != nullptr).empty() &&
           why_host_cannot_run_given_image(capacity_for(request, ledger, capacity), instance,
                                           request.spares_claims)
               .empty() &&
           !(request.spares_standbys && displaces_standby(capacity, instance)) &&
           space_problem(request, ledger, capacity).empty() &&
           ledger.affinity().describe_violated_rule(instance, host.id).empty();
  });
}

const HostView* choose_host_for_reservation(const PlacementRequest& request,
                                            const CapacityLedger& ledger) {
  const Instance& instance = *request.instance;
  const auto key_of = [&](const FreeCapacity& capacity, const Preference& usual) {
    return std::tuple(!capacity.host->images.contains(instance.image),
                      !fits(capacity, instance, true), usual);
  };
  return best_host(request, ledger, key_of, [&](const FreeCapacity& capacity) {
    const HostView& host = *capacity.host;
    return closed(host, &request).empty() && could_run_if_empty(host, instance) &&
           uplink_problem(request, host).empty() &&
           ledger.storage_problem(instance, host).empty() &&
           ledger.affinity().describe_violated_rule(instance, host.id).empty();
  });
}

}  // namespace cierzo
