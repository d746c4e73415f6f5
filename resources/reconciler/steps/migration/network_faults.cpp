#include "resources/reconciler/steps/migration/network_faults.hpp"

#include <algorithm>
#include <optional>

#include "resources/model/network/gateway_vm.hpp"
#include "resources/model/spec.hpp"
#include "resources/reconciler/steps/addresses.hpp"
#include "resources/reconciler/steps/migration/evacuation.hpp"

namespace cierzo::reconciler {
namespace {

// The time for health checks to pass again after a VM has left a host with a network fault.
constexpr Duration recovery_after_migration = std::chrono::seconds(20);

// Returns the host whose bridge carries the VM's traffic. For a cloud instance it is the gateway.
HostId bridging_host(const ClusterState& cluster, const Observed& vm) {
  return vm.host == HostId{} ? cluster.cloud.gateway : vm.host;
}

const NetworkState& network_on_host(const StateIndex& index, const Instance& instance, HostId id) {
  static const std::vector<NetworkState> none;
  const HostView* host = index.host(id);
  return state_of_network(host ? host->network_states : none, instance.address,
                          instance.interfaces);
}

// Returns when the VM last migrated from a host whose network is still faulty or suspect.
std::optional<Time> left_faulty_network_at(const Context& ctx, const Subject& s) {
  std::optional<Time> latest;
  for (const Observed* source : s.copies.tried) {
    // The source may report the VM's absence before the end of the migration.
    const bool has_migrated =
        source->outgoing_migration.state == OutgoingMigration::State::left ||
        source->outgoing_migration.state == OutgoingMigration::State::in_progress;
    if (source->presence != Presence::absent || !has_migrated) continue;
    const NetworkState& network = network_on_host(ctx.index, s.instance, source->host);
    if (!network.suspect && network.fault.empty()) continue;
    latest = std::max(latest.value_or(source->since), source->since);
  }
  return latest;
}

// Returns the first instance whose network may have made a role of `s` fail, or nullptr. It
// requeues the plan if only time ends the suspicion.
const Instance* find_suspect(Context& ctx, const Subject& s, bool is_from_host) {
  for (std::size_t which = 0; which < s.desired.instances.size(); ++which) {
    const Subject other = ctx.subject(s.resource, which);
    const std::optional<Time> left_at = left_faulty_network_at(ctx, other);
    if (left_at && ctx.cluster.now < *left_at + recovery_after_migration) {
      ctx.requeue(*left_at + recovery_after_migration);
      return &other.instance;
    }
    if (!other.vm) continue;
    const NetworkState& network =
        network_on_host(ctx.index, other.instance, bridging_host(ctx.cluster, *other.vm));
    // A firewall's rules may last, and may admit the clients. They only excuse a role that needs
    // another one across that host's bridge.
    const auto has_dependency = [&](const RoleName& role) {
      return !s.desired.type->role(role)->after.empty();
    };
    const bool needs_its_bridge =
        which == s.which ? std::ranges::any_of(s.instance.roles, has_dependency)
                         : s.desired.type->starts_after(s.instance.roles, other.instance.roles);
    if (network.suspect ||
        (!network.fault.empty() && (network.fault != network.firewall || needs_its_bridge)))
      return &other.instance;
    const Reachability& probed = other.vm->reachability;
    if (probed.address != other.instance.address) continue;
    // A hung guest fails its probes until it is reset, which says nothing about the network. Over
    // SSH, a network fault looks the same.
    const bool is_silent = other.vm->readiness == Readiness::unresponsive;
    if (is_silent && other.vm->spec.access != GuestAccess::ssh) continue;
    if (!probed.suspect || (is_from_host && which == s.which)) continue;
    if (which == s.which || s.desired.type->starts_after(s.instance.roles, other.instance.roles))
      return &other.instance;
  }
  return nullptr;
}

}  // namespace

std::string describe_network_fault(const ClusterState& cluster, const StateIndex& index,
                                   const Instance& instance, const Observed& vm) {
  const HostId host = bridging_host(cluster, vm);
  const NetworkState& network = network_on_host(index, instance, host);
  if (const std::string& fault = network.client_fault(); !fault.empty()) {
    return "unreachable for clients: on " + index.host_name(host) + ", " + fault +
           (fault == network.firewall ? "" : ". Repair the network of that host");
  }
  if (const std::string fault = describe_interface_fault(cluster, instance, vm); !fault.empty())
    return "unreachable for clients: " + fault;
  const Reachability& probed = vm.reachability;
  if (probed.fault.empty() || probed.address != instance.address) return {};
  if (probed.booting && cluster.now - vm.since < instance.timeouts.boot) return {};
  return "unreachable for clients: " + probed.fault;
}

const std::string& client_fault_on(const StateIndex& index, const Instance& instance, HostId host) {
  return network_on_host(index, instance, host).client_fault();
}

bool has_lost_uplink(const Context& ctx, const Subject& s) {
  return s.vm && !network_on_host(ctx.index, s.instance, s.vm->host).fault.empty();
}

bool has_network_outage(const Context& ctx, const Instance& instance, HostId host) {
  return network_on_host(ctx.index, instance, host).is_outage() &&
         !ctx.cluster.network_maintenance && !ctx.cluster.maintenance &&
         !ctx.index.host(host)->maintenance;
}

bool restart_ends_outage(const StateIndex& index, const Instance& instance, const HostView& from,
                         HostId to) {
  const NetworkState& network = network_on_host(index, instance, to);
  // All other hosts are suspect for as long as they miss the gateway that this VM is.
  return network.client_fault().empty() && (!network.suspect || is_cut_off_gateway(from, instance));
}

Decision leave_faulty_network(Context& ctx, LiveMigration& migrations, const Subject& s) {
  if (ctx.cluster.network_maintenance) return Decision::pass();
  if (!has_lost_uplink(ctx, s) || !evacuation_reason(ctx, s, *s.vm).empty())
    return Decision::pass();
  return migrations.migrate_or_stay(
      s, "host " + ctx.index.host_name(s.vm->host) + " has a network fault");
}

Decision await_network(Context& ctx, const Subject& s, const std::string& failure,
                       bool is_from_host) {
  if (ctx.cluster.network_maintenance) {
    return ctx.wait(s.name, ReasonCode::health_check_failed,
                    failure + "; it is not restarted during the network maintenance");
  }
  const Instance* suspect = find_suspect(ctx, s, is_from_host);
  if (suspect == nullptr) return Decision::pass();
  return ctx.wait(s.name, ReasonCode::health_check_failed,
                  failure + "; it is not restarted while the network of " + suspect->name.value +
                      " may be the cause");
}

}  // namespace cierzo::reconciler
