#include "agent/api_backend.hpp"

#include <algorithm>

#include "agent/api/views/hosts_view.hpp"
#include "agent/api/views/status_view.hpp"
#include "agent/cluster/networks.hpp"
#include "agent/config/address.hpp"
#include "agent/config/host_keys.hpp"
#include "agent/leader/upgrade/upgrades.hpp"
#include "agent/proto/api.pb.h"
#include "agent/runtime/clock.hpp"
#include "manifests/join.hpp"
#include "resources/common/ip_address.hpp"
#include "resources/common/ipv4.hpp"
#include "resources/storage/space_judge.hpp"

namespace cierzo {
namespace {

constexpr Duration forward_valid_max = std::chrono::minutes(1);  // Caps Forward::valid.

// Warns that the leader of a recovered cluster has the only copy of the catalog.
// (rule 22: bootstrap and recovery)
std::string sole_voter_warning(const election::Members& members,
                               const election::Catalog& committed) {
  const bool alone = members.voters().size() < 2 && members.all().size() > 1;
  if (!alone || !election::first_term(committed)) return {};
  return "the only voter since the cluster was recovered; when other hosts have joined, run "
         "`agentctl host set NAME --voter yes`";
}

// Hosts that a recovery has declared lost can revive the former cluster if they boot with their
// state. Only a recovery writes a fencing record without a term. (rule 22: bootstrap and recovery)
std::string former_state_warning(const election::HostStatus& host, const std::string& name) {
  if (host.fencing_record != election::FencingRecord{}) return {};
  return "it was lost before the cluster was recovered, and could revive the old cluster. Before "
         "its agent starts again, run `rm /var/lib/cierzo/state.db*` there. If it is gone for "
         "good, run `agentctl host remove " +
         name + "`";
}

std::string describe_missing_filter(const FilterReport& filter) {
  if (!filter.error.empty()) {
    return "its packet filter cannot be loaded (" + filter.error +
           "), so it starts no VM, and its running VMs may be unfiltered. Repair nftables";
  }
  if (filter.unfiltered.empty()) return {};
  return "the packet filter does not cover every interface of " +
         manifests::join(filter.unfiltered, ", ", &InstanceName::value) +
         ". It needs a Linux bridge, and an interface from the manifest";
}

std::string describe_dropped_packets(const FilterReport& filter) {
  if (filter.dropping.empty()) return {};
  return "the packet filter drops packets of " +
         manifests::join(filter.dropping, ", ", &InstanceName::value) +
         ", for a forged address, a flood or a host's port. If a guest needs further addresses, "
         "set allowed_addresses in its manifest";
}

std::set<InstanceName> list_instance_names(const Desired& desired) {
  std::set<InstanceName> names;
  const auto add = [&](const DesiredResource& resource) {
    for (const Instance* vm : resource.instances_and_surplus()) names.insert(vm->name);
  };
  for (const auto& [name, resource] : desired.resources()) add(resource);
  for (const auto& [name, quarantined] : desired.quarantined()) add(quarantined.desired);
  return names;
}

}  // namespace

std::vector<api::HostRow> ApiBackend::host_rows() const {
  const Leader* leader = parts_.leadership.leader();
  std::map<HostId, Time> last_seen;
  for (const election::HostStatus& host : node_.hosts(now())) {
    if (host.seen) last_seen[host.id] = host.last_seen;
  }
  std::vector<api::HostRow> rows;
  const HostMaintenance maintenance =
      leader ? leader->desired().maintenance() : maintenance_of(node_.local_view());
  const std::vector<HostFacts> all = parts_.hosts.all_hosts();
  const std::set<InstanceName> declared =
      leader ? list_instance_names(leader->desired()) : std::set<InstanceName>{};
  for (const HostFacts& facts : all) {
    const election::Member* member = node_.members().find(facts.id);
    const Report* report = leader ? leader->report_of(facts.id) : nullptr;
    const auto last = last_seen.find(facts.id);
    const Duration silent = last == last_seen.end() ? Duration::zero() : now() - last->second;
    const PollError error = leader ? leader->poll_error(facts.id) : PollError{};
    // A host of a rival cluster or with another protocol is silent, but it is not down.
    const bool may_be_down =
        leader && !node_.is_rival(facts.id, now()) && !parts_.refused_peers->contains(facts.id);
    api::HostRow& row = rows.emplace_back(host_row(
        facts, node_.members().is_voter(facts.id), report, error, silent,
        may_be_down ? value_or(leader->recent_history().hosts, facts.id) : RecentHistory::Host{},
        leader ? leader->wall_seconds() : 0));
    row.set_witness(member != nullptr && member->witness);
    if (!facts.zone.empty()) row.set_zone(facts.zone);
    row.set_healthy(facts.state == HostState::online && row.reason().empty());
    if (report != nullptr) row.set_version(report->software);
    // An agent that is away or has restarted may have been downgraded since its report.
    if (report != nullptr && facts.state == HostState::online &&
        report->process == agent_run(facts.id))
      row.set_highest_format_level(report->highest_format_level);
    if (report != nullptr && !report->console_url.empty()) row.set_console_url(report->console_url);
    add_maintenance(row, maintenance,
                    leader ? leader->maintenance_left(facts.id) : Duration::zero(), report,
                    leader ? find_upgrade_draining(leader->jobs().records(), facts.id) : "");
    const auto add = [&row](api::HostReason::Value code, const std::string& text) {
      add_reason(row, code, text);
      if (!text.empty() && code != api::HostReason::image_copy) row.set_healthy(false);
    };
    const auto add_http_problems = [&] {
      if (report == nullptr || facts.state != HostState::online) return;
      add(api::HostReason::certificate, report->certificate_problem);
      add(api::HostReason::http_unavailable, report->http_problem);
    };
    if (leader && !error.is_outdated && leader->misses_shared_state(facts.id)) {
      add(api::HostReason::no_report,
          "it has not confirmed the current tokens, networks and notification targets; on that "
          "host, run: journalctl -u agentd");
    }
    if (row.witness() && facts.state == HostState::online) {
      clear_reason(row);  // A witness needs no hypervisor.
      add_http_problems();
      continue;
    }
    if (leader) {
      const JobCoordinator& all_jobs = leader->jobs();
      add(api::HostReason::drained,
          all_jobs.upgrades().describe_unfinished(all_jobs.records(), facts.id));
    }
    if (parts_.refused_peers->contains(facts.id))
      add(api::HostReason::incompatible_version, parts_.refused_peers->at(facts.id));
    if (leader)
      add(api::HostReason::undeclared_vms,
          describe_kept_vms(facts.id, leader->kept_after_recovery()));
    // The host is healthy meanwhile, because the leader stops such a VM by itself.
    if (report != nullptr && facts.state != HostState::lost) {
      add_reason(row, api::HostReason::undeclared_vms,
                 describe_leftover_vms(report->instances, declared, leader->kept_after_recovery()));
    }
    if (report != nullptr && facts.state == HostState::online) {
      for (const NetworkState& state : leader->network_states(facts.id, all)) {
        add(api::HostReason::network_fault, describe_network(state));
      }
      add(api::HostReason::unknown_disks,
          describe_unknown_disks(facts.id, leader->kept_after_recovery(), report->unknown_files));
      for (const SpaceShortage& shortage : report->space_shortages) {
        // A full host keeps `low_space` too, or that problem would be notified as resolved.
        const std::string text = describe_shortage(shortage);
        if (shortage.is_full) add(api::HostReason::out_of_space, text);
        add(api::HostReason::low_space,
            shortage.is_full ? "VMs that need space there are paused" : text);
      }
      if (!report->platform.kvm_problem.empty() && leader->lacks_kvm(facts.id)) {
        add(api::HostReason::no_kvm,
            "it lacks KVM, and gets no VMs: " + report->platform.kvm_problem +
                ". To emulate instead, set `virtualization: qemu` in its agentd.yaml");
      }
      if (!report->safe_mode.empty()) {
        add(api::HostReason::safe_mode,
            report->safe_mode +
                ". VMs keep running, but none fails over while this host leads. "
                "See its log: journalctl -u agentd");
      }
      add(api::HostReason::filter_unavailable, describe_missing_filter(report->filter));
      add(api::HostReason::packets_dropped, describe_dropped_packets(report->filter));
      for (const ImageCopy& copy : report->copies) {
        if (report->images.contains(copy.image)) continue;  // The copy has finished.
        add(copy.in_progress ? api::HostReason::image_copy : api::HostReason::image_copy_failed,
            describe_copy(copy, node_.members().name(copy.from)));
      }
    }
    add(api::HostReason::fencing, parts_.leadership.fencing_progress(facts.id));
    if (node_.is_rival(facts.id, now()))
      add(api::HostReason::rival_cluster, rival_cluster(facts.name));
    if (leader && facts.state == HostState::lost)
      add(api::HostReason::not_joined,
          former_state_warning(node_.host(facts.id, now()), facts.name));
    if (leader && facts.id == config_.self)
      add(api::HostReason::sole_voter, sole_voter_warning(node_.members(), node_.committed()));
    add_http_problems();
    if (leader == nullptr && facts.id == config_.self) {
      const Report own = parts_.worker.report();
      clear_reason(row);
      if (!own.hypervisor_answers) add_hypervisor_error(row, own.poll_error());
      row.set_healthy(own.hypervisor_answers);
    }
  }
  for (api::HostRow& row : rows) add_degradation(row, maintenance.degraded);
  add_links(rows, parts_.links.host_links(), node_.members());
  return rows;
}

void ApiBackend::test_addresses(const election::Member& changed,
                                std::function<void(AddressVerdict)> done) {
  std::set<HostId> online;
  for (const HostFacts& host : hosts()) {
    if (host.state == HostState::online) online.insert(host.id);
  }
  parts_.address_tester.test(node_.members(), online, changed, std::move(done));
}

std::function<std::vector<ResourceStatus>()> ApiBackend::local_status() const {
  return
      [catalog = node_.local_view(), report = parts_.worker.report(), facts = hosts(), at = now()] {
        Desired desired;
        desired.update(catalog);
        Inventory inventory;
        inventory.store_report(report, at);
        ClusterState cluster;
        cluster.now = at;
        cluster.desired = desired.list();
        cluster.unreadable = desired.unreadable();
        cluster.quarantined = desired.quarantined();
        cluster.recovered = desired.recovered();
        cluster.stopped = desired.stopped_instances();
        cluster.hosts = inventory.views(facts);
        cluster.observed = inventory.observed(facts);
        Plan local = plan(cluster);
        local.redundancy.clear();  // Only the leader knows the state of a replica.
        local.standbys.clear();
        return status(cluster, local);
      };
}

// The networks may differ between hosts, so those that the others report count too.
ClusterAddresses ApiBackend::addresses() const {
  const Leader* leader = parts_.leadership.leader();
  ClusterAddresses known;
  // The leader's own copy lags behind a commit.
  known.networks = leader ? networks_in_force(stored_networks(node_.committed()), config_.networks)
                          : parts_.dependencies.networks.list();
  for (const election::Member& host : node_.members().all()) {
    for (const std::string& address : host.addresses()) {
      const auto endpoint = endpoint_of(address);
      if (const auto own = parse_address(endpoint ? host_of(*endpoint) : ""))
        known.hosts[own->text()] = host.name;
    }
    const Report* report = leader ? leader->report_of(host.id) : nullptr;
    if (!report) continue;
    known.cidrs.insert(known.cidrs.end(), report->networks.begin(), report->networks.end());
  }
  return known;
}

std::string ApiBackend::explain_removal() const {
  const bool replaced = members().is_member(config_.self);
  if (replaced && members().has_key(config_.self, node_.key())) return {};
  return std::string(replaced ? "another host has taken over this host's ID"
                              : "this host was removed from the cluster") +
         "; see docs/guides/hosts.md#add-a-removed-host-again";
}

std::string ApiBackend::explain_no_leader() const {
  if (const std::string out = explain_removal(); !out.empty()) return out;
  const auto state = node_.state_status(now());
  if (const auto& former = parts_.dependencies.former_membership;
      former && node_.record().cluster.empty())
    return explain_lost_state(*former, state, node_.members());
  const election::QuorumStatus quorum_status = node_.quorum_status(now());
  std::string text = election::to_string(quorum_status, node_.members());
  if (!state.has_state && !state.silent.empty()) {
    text +=
        "; this host has no state, and a new cluster starts only when every voter is reachable; "
        "unreachable:";
    for (const HostId host : state.silent) text += " " + node_.members().name(host);
  } else if (!state.has_state && state.with_state.empty()) {
    text += "; no voter has a state. If this lasts, run agentctl status on the other voters";
  }
  return text;
}

api::HostProblem ApiBackend::problem() const {
  if (parts_.stop->in_progress())
    return {"the agent is shutting down", "start it again: systemctl start agentd"};
  if (!node_.leader_term()) {
    return {"no leader: " + explain_no_leader(),
            "check which hosts are reachable: agentctl host list"};
  }
  const election::Member* self = node_.members().find(config_.self);
  if (self != nullptr && self->witness) return {};
  if (!parts_.guard.error().empty()) {
    return {"this host cannot run VMs: " + parts_.guard.error(),
            "check the guard: systemctl status cierzo-guard"};
  }
  const Report own = parts_.worker.report();
  if (own.hypervisor_answers) return {};
  if (own.disk_health.stalled) return {"the disk of this host hangs", "check the device: dmesg"};
  return {"the hypervisor is not responding: " + own.hypervisor_error,
          "check libvirt: systemctl status libvirtd"};
}

std::string ApiBackend::reload_key() {
  try {
    const std::string secret = read_secret_key(config_.secret_key_file);
    const std::string before = node_.key(), key = public_key_of(secret);
    if (!parts_.election.use_key(key))
      return "the cluster does not know the key in " + config_.secret_key_file + " for this host";
    if (key != before) parts_.dependencies.network.use_secret_key(secret);
    return {};
  } catch (const KeyError& error) {
    return error.what();
  }
}

bool ApiBackend::is_in_time(const Forward& forward) const {
  const auto age = node_.age_of({forward.term, forward.heartbeat_at}, now());
  const Duration valid = std::min(forward.valid, forward_valid_max);
  return (age && *age <= node_.timing().minus_drift(valid)) ||
         has(parts_.mutations, Mutation::rule_10_late);
}

std::size_t ApiBackend::catalog_bytes() const { return cierzo::catalog_bytes(node_.committed()); }

std::string ApiBackend::metrics() const {
  return parts_.telemetry.render_metrics(active_leader(), parts_.router->waiting(),
                                         parts_.guard.is_alive(), parts_.worker.report().capacity) +
         parts_.links.metrics();
}

std::int64_t ApiBackend::wall_seconds() const { return cierzo::wall_seconds(); }

}  // namespace cierzo
