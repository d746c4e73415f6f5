#include "agent/api/views/status_view.hpp"

#include <algorithm>
#include <cmath>
#include <variant>

#include "agent/config/address.hpp"
#include "agent/proto/json.hpp"
#include "agent/worker/storage_monitor.hpp"
#include "manifests/join.hpp"
#include "resources/common/lookup.hpp"
#include "resources/common/text.hpp"
#include "resources/storage/damage.hpp"
#include "resources/storage/promotion.hpp"

namespace cierzo {
namespace {

std::string name_of(HostId id, const std::vector<HostFacts>& hosts) {
  const HostFacts* host = find_by(hosts, &HostFacts::id, id);
  return host ? host->name : "host " + std::to_string(id.value);
}

// Indexed by FencingStatus.
constexpr api::Fencing::Value fencing_statuses[] = {
    api::Fencing::lease_expired, api::Fencing::disks_released, api::Fencing::fenced};
static_assert(std::ssize(fencing_statuses) == static_cast<int>(FencingStatus::proven) + 1);

api::Fencing::Value fencing_status_of(const HostFacts& host) {
  if (host.added) return api::Fencing::never_seen;
  if (host.confirmed_lost) return api::Fencing::confirmed;
  if (host.state != HostState::lost) return api::Fencing::none;
  return fencing_statuses[static_cast<int>(host.fencing_status)];
}

// Returns "09:53 UTC", preceded by the date unless the time is recent.
std::string format_time_of_day(std::int64_t seconds, std::int64_t now) {
  constexpr std::int64_t recent_seconds = 12 * 60 * 60;
  const std::string text = format_wall_time(seconds);
  const std::size_t separator = text.find('T');
  return (now - seconds < recent_seconds ? "" : text.substr(0, separator) + " ") +
         text.substr(separator + 1, 5) + " UTC";
}

// Adds the reason of a host that is unreachable or lost.
void explain_unreachable(api::HostRow& row, const HostFacts& host, const Report* report,
                         Duration unreachable_for, const RecentHistory::Host& history,
                         std::int64_t now) {
  if (host.added) {
    return add_reason(
        row, api::HostReason::never_seen,
        "added but never seen; list this host in its agentd.yaml and start its agent");
  }
  if (host.unjoined) {
    return add_reason(
        row, api::HostReason::not_joined,
        "not seen since the cluster was recovered. Its VMs may still be running, so they do not "
        "fail over. Start its agent or, if it is powered off, run: agentctl host confirm-lost " +
            host.name);
  }
  const auto add = [&row](const std::string& text) {
    add_reason(row, api::HostReason::unreachable, text);
  };
  const auto seconds = std::chrono::duration_cast<std::chrono::seconds>(unreachable_for).count();
  if (host.state == HostState::lost && history.down_since != 0) {
    add("down since " + format_time_of_day(history.down_since, now));
    row.set_down_at(format_wall_time(history.down_since));
    for (const InstanceName& name : history.instances) row.add_last_instances(name.value);
  } else {
    add(seconds > 0 ? "no heartbeat for " + std::to_string(seconds) + " s" : "no heartbeat");
  }
  if (host.state == HostState::unreachable && report != nullptr && !report->guard_error.empty()) {
    add("its guard was not running, so it cannot fence itself; if it is powered off, run: agentctl "
        "host confirm-lost " +
        host.name);
    row.set_reason_has_advice(true);
  }
  if (host.confirmed_lost) return add("an administrator confirmed that it is down");
  if (row.fencing_status() == api::Fencing::fenced) add("its fence agent has powered it off");
}

// Returns the API's enumerator that has the same word as one of the model's.
template <class Enum>
Enum from_word(bool (*parse)(const std::string&, Enum*), const std::string& word) {
  Enum value{};
  parse(word, &value);
  return value;
}

std::string cloud_as_host(const std::string& cloud) { return "cloud:" + cloud; }

void add_cloud_place(const CloudPlace& place, api::InstanceRow& to) {
  to.set_host(cloud_as_host(place.cloud));
  api::CloudInstanceRow& row = *to.mutable_cloud();
  row.set_cloud(place.cloud);
  row.set_id(place.id);
  row.set_type(place.type);
  row.set_zone(place.zone);
  row.set_endpoint(place.endpoint);
  row.set_spot(place.spot);
  row.set_age_seconds(std::round(place.hours * 3600));
}

constexpr api::LinkState::Value link_state_of(LinkState state) {
  return api::in_same_order(state, api::LinkState::unknown);
}
static_assert(link_state_of(LinkState::unused) == api::LinkState::Value_MAX);

void add_link(api::HostRow& row, const HostLink& link, const election::Members& members) {
  const auto number = static_cast<std::uint32_t>(row.links_size());
  api::LinkRow& made = *row.add_links();
  made.set_number(number);
  made.set_address(without_port(link.address));
  made.set_state(link_state_of(link.state));
  for (const HostId other : link.unreachable) made.add_unreachable(members.name(other));
  if (link.state != LinkState::down && link.state != LinkState::partial) return;
  add_reason(row, api::HostReason::link_down,
             "link " + std::to_string(number) + " (" + made.address() + ") " +
                 describe_link(link, members) + "; check its cable, switch and firewall");
  row.set_healthy(false);
}

void add_interface(const InterfaceStatus& status, api::InstanceRow& to) {
  api::InterfaceRow& row = *to.add_interfaces();
  row.set_mac(status.declared.mac);
  row.set_network(status.declared.network);
  row.set_vlan(status.declared.vlan);
  row.set_addressing(std::string(to_string(status.declared.addressing)));
  api::append(*row.mutable_addresses(), status.addresses);
  api::append(*row.mutable_guest_addresses(), status.claimed);
  row.set_problem(status.problem);
}

}  // namespace

api::DesiredState::Value desired_state(Ensure ensure) {
  if (ensure == Ensure::running) return api::DesiredState::running;
  return ensure == Ensure::stopped ? api::DesiredState::stopped : api::DesiredState::absent;
}

std::string rival_cluster(const std::string& host) {
  return host +
         " belongs to a cluster with another ID (split brain), so VMs may run twice. Decide which "
         "cluster to keep, and follow \"Repair a split cluster\" in "
         "docs/guides/disaster-recovery.md";
}

void add_reason(api::HostRow& row, api::HostReason::Value code, const std::string& text) {
  using Code = api::HostReason;
  if (text.empty()) return;
  if (row.reason().empty() || code < row.reason_code()) row.set_reason_code(code);
  if (std::ranges::count(row.reason_codes(), code) == 0) row.add_reason_codes(code);
  row.mutable_reason()->append(row.reason().empty() ? text : "; " + text);
  const bool advises = code == Code::rival_cluster || code == Code::not_joined ||
                       code == Code::undeclared_vms || code == Code::sole_voter ||
                       code == Code::maintenance || code == Code::drained || code == Code::shutdown;
  if (advises) row.set_reason_has_advice(true);
}

void clear_reason(api::HostRow& row) {
  row.clear_reason();
  row.clear_reason_code();
  row.clear_reason_codes();
  row.clear_reason_has_advice();
}

void add_hypervisor_error(api::HostRow& row, const PollError& error) {
  if (error.is_outdated) {
    return add_reason(
        row, api::HostReason::no_report,
        error.text +
            ", so the state of its VMs is unknown; on that host, run: journalctl -u agentd");
  }
  if (error.disks_unreadable) {
    return add_reason(row, api::HostReason::storage_unavailable,
                      "its storage is unavailable: " + error.text);
  }
  add_reason(row, api::HostReason::hypervisor_unavailable,
             "its hypervisor is not responding" + (error.text.empty() ? "" : ": " + error.text) +
                 "; on that host, run: systemctl status libvirtd");
}

api::HostRow host_row(const HostFacts& host, bool voter, const Report* report,
                      const PollError& hypervisor_error, Duration unreachable_for,
                      const RecentHistory::Host& history, std::int64_t now) {
  api::HostRow row;
  row.set_id(host.id.value);
  row.set_name(host.name);
  row.set_state(from_word(api::HostState::Value_Parse, to_string(host.state)));
  const bool unreachable_or_lost =
      host.state == HostState::unreachable || host.state == HostState::lost;
  // A host stays unjoined even after its lease has expired. (rule 22: bootstrap and recovery)
  if (unreachable_or_lost && host.unjoined) row.set_state(api::HostState::unjoined);
  row.set_voter(voter);
  row.set_address(host.address);
  if (unreachable_or_lost) {
    row.set_fencing_status(fencing_status_of(host));
    explain_unreachable(row, host, report, unreachable_for, history, now);
  } else if (host.vacated) {
    add_reason(row, api::HostReason::agent_stopped,
               "it runs no VMs, and takes them again when it or its agent is started");
    row.set_reason_has_advice(true);
  } else if (host.state == HostState::stopped) {
    add_reason(row, api::HostReason::agent_stopped, "its agent was stopped; its VMs keep running");
  } else if (report != nullptr ? !report->hypervisor_answers : !hypervisor_error.text.empty()) {
    add_hypervisor_error(row, hypervisor_error);
  } else if (report == nullptr) {
    add_reason(row, api::HostReason::no_report, "it has not reported yet");
  } else if (!report->guard_error.empty()) {
    add_reason(row, api::HostReason::guard_unavailable,
               "it cannot run VMs without its guard: " + report->guard_error);
  }
  if (report == nullptr || host.state == HostState::lost) return row;
  row.set_memory_total_bytes(api::to_number(report->capacity.memory_total_kib * 1024));
  std::uint64_t free_kib = report->capacity.memory_free_kib;
  for (const Standby& standby : report->standbys)
    free_kib -= std::min(free_kib, standby.spec.memory_kib);
  row.set_memory_free_bytes(api::to_number(free_kib * 1024));
  row.set_memory_reserved_bytes(api::to_number(report->capacity.memory_reserved_kib * 1024));
  row.set_disk_total_bytes(api::to_number(report->capacity.disk_total_bytes));
  row.set_disk_free_bytes(api::to_number(report->capacity.disk_free_bytes));
  for (const ClassCapacity& storage_class : report->capacity.classes) {
    api::StorageClassRow& shown = *row.add_storage_classes();
    shown.set_name(print_class(storage_class.name));
    shown.set_total_bytes(api::to_number(storage_class.total_bytes));
    shown.set_free_bytes(api::to_number(storage_class.free_bytes));
    shown.set_problem(storage_class.problem);
    if (storage_class.problem.empty()) continue;
    add_reason(row, api::HostReason::storage_unavailable,
               "its storage class " + shown.name() + " is unavailable: " + storage_class.problem);
  }
  if (const UnreadableFiles& files = report->unreadable_files; !files.empty()) {
    const std::string more = std::to_string(files.size() - 1);
    add_reason(row, api::HostReason::storage_unavailable,
               "a copy of the disk of " + files.begin()->first.value +
                   (files.size() > 1 ? " (and of " + more + " more)" : "") + " is unusable: " +
                   files.begin()->second + "; see \"Unreadable files\" in docs/troubleshooting.md");
  }
  row.set_cpus_total(report->capacity.cpus_total);
  row.set_cpus_free(report->capacity.cpus_free);
  return row;
}

void add_recent_history(const RecentHistory& history, api::StatusView& view) {
  for (api::ResourceRow& resource : *view.mutable_resources()) {
    if (history.failing_over.contains({resource.name()})) resource.set_failing_over(true);
    for (api::InstanceRow& row : *resource.mutable_instances()) {
      const RecentHistory::Repairs* repairs = find_value(history.repairs, {row.name()});
      if (repairs == nullptr) continue;
      row.set_repair_count(repairs->count);
      row.set_last_repair(repairs->last);
    }
  }
}

std::string describe_network(const NetworkState& state) {
  if (!state.firewall.empty() && state.client_fault() == state.firewall) return state.firewall;
  if (!state.fault.empty()) return state.fault + ", so it gets no new VMs in " + state.cidr;
  // A gateway that has never answered any host may not exist, and then nobody depends on it.
  const bool was_lost = state.gateway == GatewayState::silent && state.suspect;
  return was_lost ? "the gateway of " + state.cidr + " has stopped answering" : "";
}

void add_links(std::vector<api::HostRow>& rows, const HostLinks& links,
               const election::Members& members) {
  int most = 1;
  for (const auto& [host, own] : links) most = std::max(most, static_cast<int>(own.size()));
  for (api::HostRow& row : rows) {
    if (const auto own = links.find(HostId{row.id()}); own != links.end()) {
      for (const HostLink& link : own->second) add_link(row, link, members);
    }
    const int count = std::max(row.links_size(), 1);
    if (count == most || row.state() != api::HostState::online) continue;
    add_reason(
        row, api::HostReason::link_missing,
        "it has no address for link " + std::to_string(count) + "; see: agentctl host set --help");
  }
}

std::string describe_copy(const ImageCopy& copy, const std::string& from) {
  const std::string what = "copying " + copy.image + " from " + from;
  if (copy.in_progress) return what + ", " + progress(copy.done, copy.bytes);
  return what + " failed " + counted(copy.failure.count, "time") + ": " + copy.failure.error;
}

std::string describe_kept_vms(HostId host, const std::set<Kept>& all) {
  std::string names;
  for (const Kept& kept : all) {
    if (kept.host == host && !kept.is_foreign)
      names += (names.empty() ? "" : ", ") + kept.instance.value;
  }
  if (names.empty()) return {};
  return "it has VMs that the recovered catalog does not declare (" + names +
         "); see: agentctl plan";
}

std::string describe_leftover_vms(const std::vector<Observed>& on_host,
                                  const std::set<InstanceName>& declared,
                                  const std::set<Kept>& kept) {
  std::vector<std::string> names;
  for (const Observed& vm : on_host) {
    if (vm.presence != Presence::absent && vm.run != RunState::paused &&
        !declared.contains(vm.name) && !std::ranges::contains(kept, vm.name, &Kept::instance))
      names.push_back(vm.name.value);
  }
  if (names.empty()) return {};
  return "it still runs VMs that are no longer declared (" + manifests::join(names, ", ") + ")";
}

std::string describe_unknown_disks(HostId host, const std::set<Kept>& all,
                                   std::vector<std::string> files) {
  for (const Kept& kept : all) {
    if (kept.host == host && kept.is_foreign) files.push_back(kept.instance.value);
  }
  if (files.empty()) return {};
  return "it has disks of unknown origin, which are left alone (" +
         brief(manifests::join(files, ", ")) +
         "); see \"Disks of unknown origin\" in docs/troubleshooting.md";
}

api::ReplicationRow replication_row(const DiskRedundancy& disk,
                                    const std::vector<HostFacts>& hosts) {
  api::ReplicationRow row;
  row.set_instance(disk.instance.value);
  row.set_state(from_word(api::SyncState::Value_Parse, std::string(to_string(disk.state))));
  row.set_primary(name_of(disk.primary, hosts));
  if (disk.replica != HostId{}) row.set_replica(name_of(disk.replica, hosts));
  row.set_total_bytes(api::to_number(disk.bytes));
  row.set_done_bytes(api::to_number(disk.done));
  row.set_reason(disk.reason);
  row.set_blocked(disk.blocked);
  row.set_declared_copies(disk.copies);
  row.set_current_copies(1 + static_cast<int>(disk.in_sync.size()));
  for (const HostId host : disk.in_sync) row.add_in_sync(name_of(host, hosts));
  if (disk.target != HostId{}) row.set_syncing_to(name_of(disk.target, hosts));
  for (const HostId host : disk.unverified) row.add_unverified(name_of(host, hosts));
  if (const auto resyncs = select_resyncs(disk.scrub); !resyncs.empty() && !resyncs[0].settled) {
    api::SavedBlocksRow& saved = *row.mutable_saved();
    saved.set_host(resyncs[0].host);
    saved.set_saved_blocks(api::to_number(resyncs[0].found.saved_blocks));
    saved.set_suspect_blocks(api::to_number(resyncs[0].found.suspect_blocks));
    saved.set_text(describe_findings(resyncs[0]));
    saved.set_hint(advise_on_findings(disk.instance, resyncs[0], row.primary()));
  }
  if (disk.scrub.attempted_at == 0) return row;
  api::ScrubRow& scrub = *row.mutable_scrub();
  if (disk.scrub.finished_at != 0) scrub.set_finished_at(format_wall_time(disk.scrub.finished_at));
  scrub.set_result(disk.scrub.result);
  scrub.set_repaired_blocks(api::to_number(disk.scrub.repaired_blocks));
  scrub.set_unresolved_blocks(api::to_number(disk.scrub.unresolved_blocks));
  scrub.set_error(disk.scrub.error);
  return row;
}

api::ReplicaState::Value replica_state(const ClusterState& cluster, HostId host,
                                       const Replica& replica) {
  if (const auto found = cluster.disk_records.find(replica.instance);
      found != cluster.disk_records.end()) {
    const ReplicationRecord& record = found->second.replication;
    const bool is_promoted = record.state == ReplicationState::promoting &&
                             record.replica == host && replica.generation == record.promoted;
    const RecordedReplica* own = replica_on(record, host);
    if (is_promoted || (own && own->generation == replica.generation))
      return api::ReplicaState::current;
  }
  return replica.complete ? api::ReplicaState::outdated : api::ReplicaState::incomplete;
}

std::vector<api::ResourceRow> resource_rows(const std::vector<ResourceStatus>& status,
                                            const std::vector<HostFacts>& hosts) {
  std::vector<api::ResourceRow> rows;
  for (const ResourceStatus& resource : status) {
    api::ResourceRow& row = rows.emplace_back();
    row.set_type(resource.type);
    row.set_name(resource.name.value);
    row.set_ensure(desired_state(resource.ensure));
    row.set_quarantine(resource.quarantine);
    if (resource.temporary) row.set_temporary(true);
    row.set_state(from_word(api::ResourceState::Value_Parse, to_string(resource.state)));
    for (const InstanceStatus& instance : resource.instances) {
      api::InstanceRow& made = *row.add_instances();
      made.set_name(instance.name.value);
      if (!instance.display_name.empty()) made.set_display_name(instance.display_name);
      for (const RoleName& role : instance.roles) made.add_roles(role.value);
      made.set_address(instance.address);
      for (const InterfaceStatus& interface : instance.interfaces) add_interface(interface, made);
      made.set_seat(instance.seat);
      if (instance.host) made.set_host(name_of(*instance.host, hosts));
      if (instance.cloud) add_cloud_place(*instance.cloud, made);
      made.set_state(from_word(api::InstanceState::Value_Parse, to_string(instance.state)));
      made.set_health(from_word(api::InstanceHealth::Value_Parse, to_string(instance.health)));
      if (instance.incarnation) made.set_incarnation(to_string(*instance.incarnation));
      made.set_reason(instance.reason.text);
      made.set_reason_code(to_string(instance.reason.code));
      made.set_advises_abandon(instance.reason.advises_abandon);
      made.set_overdue(instance.is_overdue);
      made.set_reason_has_advice(includes_advice(instance.reason.code));
      made.set_load(instance.load);
      made.set_rescue_cd(instance.rescue_cd);
      made.set_empty_after_failover(instance.is_empty_after_failover);
      if (instance.is_guest_booting) made.set_guest_booting(true);
      if (instance.bound_to) made.set_bound_to(name_of(*instance.bound_to, hosts));
      if (instance.redundancy) {
        *made.mutable_replication() = replication_row(*instance.redundancy, hosts);
      }
      if (const auto& standby = instance.standby) {
        api::StandbyRow& shown = *made.mutable_standby();
        shown.set_state(to_string(standby->state));
        if (standby->host != HostId{}) shown.set_host(name_of(standby->host, hosts));
        shown.set_reason(standby->reason);
        shown.set_blocked(standby->blocked);
      }
      for (const CircuitBreaker& open : instance.breakers) {
        api::CircuitBreakerRow& breaker = *made.add_circuit_breakers();
        breaker.set_role(open.role.value);
        breaker.set_reason(open.reason);
      }
    }
    for (const RoleScale& scale : resource.scale) {
      api::ScaleRow& made = *row.add_scale();
      made.set_role(scale.role.value);
      made.set_desired(scale.wanted);
      made.set_declared(scale.declared);
      made.set_address_count(scale.slots);
    }
  }
  return rows;
}

std::vector<api::CloudRow> cloud_rows(const ClusterState& cluster, const Plan& plan) {
  std::vector<api::CloudRow> rows;
  const auto gateway = std::ranges::find(cluster.hosts, cluster.cloud.gateway, &HostView::id);
  for (const CloudStatus& status : cloud_status(cluster.cloud)) {
    const Cloud& cloud = *status.cloud;
    api::CloudRow& row = rows.emplace_back();
    row.set_name(cloud.name);
    row.set_provider(cloud.provider);
    row.set_endpoint(cloud.endpoint);
    for (const auto& [key, values] : cloud.settings) api::set_texts(row, key, values);
    api::append(*row.mutable_gateways(), cloud.gateways);
    row.set_timeout_seconds(std::chrono::duration<double>(cloud.timeout).count());
    if (gateway != cluster.hosts.end()) row.set_gateway(gateway->name);
    row.set_instance_count(status.instances);
    row.set_instance_seconds(std::round(status.hours * 3600));
    row.set_problem(status.error.empty() ? plan.cloud.gateway_problem : status.error);
  }
  return rows;
}

api::PlanView plan_view(const Plan& plan, const std::vector<HostFacts>& hosts) {
  api::PlanView view;
  for (const Action& action : plan.actions) {
    api::ActionRow& row = *view.add_actions();
    row.set_action(action_name(action.work));
    row.set_instance(action.instance.value);
    row.set_host(name_of(action.on, hosts));
    row.set_reason(action.reason);
    row.set_text(to_string(action, row.host()));
  }
  std::set<InstanceName> acted_on;
  for (const LaunchOrder& order : plan.cloud.launches) {
    api::ActionRow& row = *view.add_actions();
    row.set_action("launch");
    row.set_instance(order.instance.name.value);
    row.set_host(cloud_as_host(order.overflow.cloud));
    row.set_reason(order.reason);
    row.set_text("launch " + row.instance() + " in cloud " + order.overflow.cloud +
                 ", where it is billed: " + order.reason);
    acted_on.insert(order.instance.name);
  }
  for (const Termination& termination : plan.cloud.terminations) {
    api::ActionRow& row = *view.add_actions();
    row.set_action("terminate");
    row.set_instance(termination.instance.value);
    row.set_reason(termination.reason);
    row.set_text("terminate the cloud instance " + row.instance() + ": " + termination.reason);
    acted_on.insert(termination.instance);
  }
  for (const Blocked& blocked : plan.blocked) {
    if (acted_on.contains(blocked.instance)) continue;
    api::BlockedRow& row = *view.add_blocked();
    row.set_instance(blocked.instance.value);
    row.set_waiting(blocked.waiting);
    row.set_reason(blocked.reason.text);
    row.set_reason_code(to_string(blocked.reason.code));
  }
  view.set_summary(counted(plan.actions.size() + acted_on.size(), "action") + " now, " +
                   counted(view.blocked_size(), "instance") + " waiting");
  if (plan.actions.empty() && plan.blocked.empty()) view.set_summary("nothing to do");
  return view;
}

}  // namespace cierzo
