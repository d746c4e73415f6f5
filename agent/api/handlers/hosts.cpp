// Drain, rebalancing, maintenance and the handover of the leadership.
#include <algorithm>
#include <set>
#include <utility>

#include "agent/api/child.hpp"
#include "agent/api/handlers/changes.hpp"
#include "agent/api/handlers/host_loss.hpp"
#include "agent/api/jobs/submit.hpp"
#include "agent/api/route_table.hpp"
#include "agent/api/views/hosts_view.hpp"
#include "agent/leader/upgrade/upgrades.hpp"
#include "agent/proto/codec.hpp"
#include "resources/reconciler/rebalance.hpp"

namespace cierzo::api {
namespace {

ApiResponse no_host(const std::vector<HostFacts>& hosts, const std::string& name) {
  return not_found("there is no host " + name, suggest_host(name, hosts));
}

// Returns the first online voter, preferring one that is not drained, degraded or in maintenance.
const HostFacts* successor_of(const std::vector<HostFacts>& hosts, const election::Members& members,
                              const HostMaintenance& maintenance, HostId self) {
  const HostFacts* best = nullptr;
  const auto busy = [&](const HostFacts& host) {
    return maintenance.drained.contains(host.id) || maintenance.maintenance.contains(host.id) ||
           maintenance.degraded.contains(host.id);
  };
  for (const HostFacts& host : hosts) {
    const bool can =
        host.id != self && members.is_voter(host.id) && host.state == cierzo::HostState::online;
    if (can && (!best || (busy(*best) && !busy(host)))) best = &host;
  }
  return best;
}

// The job plans each move again, so the view may be outdated.
void answer_rebalance(const Call& call, Leader& leader, const RebalanceRequest& request,
                      RebalanceView& view) {
  for (const auto& [id, job] : leader.jobs().records()) {
    if (job.kind() == jobs::REBALANCE && !has_ended(job.state()))
      *view.mutable_job() = job_row(leader, job);
  }
  if (!request.begin() || view.has_job()) return call.reply(view);
  jobs::Job job = make_user_job(call, leader, jobs::REBALANCE);
  jobs::Rebalance& state = *job.mutable_rebalance();
  // The job stores only instances that the current rebalance plan moves, so a client cannot make
  // its record arbitrarily large.
  for (const std::string& name : std::set(request.instances().begin(), request.instances().end())) {
    if (std::ranges::count(view.moves(), name, &MoveRow::instance) == 0) {
      return call.answer(
          refused(name + " is no longer to be moved, because the cluster has changed", {},
                  "show the current plan with: agentctl rebalance --dry-run"));
    }
    state.add_approved(name);
  }
  state.set_timeout_seconds(static_cast<std::int64_t>(to_integer(request.timeout_seconds())));
  submit_job(call, leader, job, [&](const JobRow& row) {
    *view.mutable_job() = row;
    return to_json(view);
  });
}

}  // namespace

void drain_host(const Call& call, Leader& leader, const DrainRequest& request) {
  const std::vector<HostFacts> hosts = call.cluster.hosts();
  const HostFacts* host = find_by(hosts, &HostFacts::name, request.host());
  if (!host) return call.answer(no_host(hosts, request.host()));
  ClusterState cluster = leader.cluster();
  const auto there = std::ranges::find(cluster.hosts, host->id, &HostView::id);
  std::vector<election::CatalogChange> changes;
  for (const std::string& key : {degraded_key(host->id), was_degraded_key(host->id)}) {
    if (request.undo() && !request.dry_run() && call.cluster.committed().entries.contains(key))
      changes.push_back({key, std::nullopt});
  }
  DrainView unknown;
  unknown.set_host(host->name);
  unknown.set_unreported(true);
  if (there == cluster.hosts.end()) {
    if (!changes.empty()) return store_changes(call, std::move(changes), to_json(unknown));
    return call.answer(refused(request.host() + " is a witness and has no VMs to drain", {}));
  }
  if (const std::string job = find_upgrade_draining(leader.jobs().records(), host->id);
      request.undo() && !job.empty()) {
    return call.answer(refused(request.host() + " is being upgraded, and may reboot", {},
                               "wait for the upgrade, or run: agentctl job cancel " + job));
  }
  // The planner's view of a host that is shutting down has a drain that the catalog lacks.
  const HostMaintenance& stored = leader.desired().maintenance();
  const DrainOrder before = value_or(stored.drained, host->id);
  const bool ends_shutdown = request.undo() && stored.shutdowns.contains(host->id);
  DrainOrder order;
  if (!request.undo())
    order = {request.leave_vms() ? HostDrain::keep_disks : HostDrain::all, request.for_reboot()};
  if (!request.undo() && request.limit_restarts()) {
    order.restarts.emplace();
    const std::set<std::string> named(request.restarts().begin(), request.restarts().end());
    for (const DesiredResource& desired : cluster.desired) {  // This bounds the record.
      for (const Instance& instance : desired.instances) {
        if (named.contains(instance.name.value)) order.restarts->insert(instance.name);
      }
    }
  }
  there->set_drain(order);
  const bool is_same = order == before && !ends_shutdown && changes.empty();
  FailoverFacts facts = failover_facts(call);
  // Its user has been told that such a host can be rebooted, so it may go down at any moment.
  for (const HostFacts& other : hosts) {
    if (value_or(stored.drained, other.id).for_reboot && facts.absences[other.id].empty())
      facts.absences[other.id] = other.name + " is drained for a reboot";
  }
  const std::string quorum_loss =
      request.undo() || hosts.size() == 1 ? "" : facts.quorum_loss_without({host->id});
  unknown.set_quorum_loss(quorum_loss);
  // A cluster with too few voters can never spare this host, so only a reboot is refused there.
  const bool is_always_needed = !predict_quorum_loss(facts.members, {}, {host->id}).empty();
  const bool needs_force =
      !quorum_loss.empty() && !request.force() && (request.for_reboot() || !is_always_needed);
  if (needs_force && !request.dry_run()) {
    return call.answer(refused(quorum_loss, {},
                               "without quorum, the other hosts pause their VMs. To drain " +
                                   host->name + " anyway, add --force"));
  }
  std::optional<std::string> mark;
  if (!request.undo()) mark = encode_drain(order);
  auto make_view = [then = std::move(cluster), id = host->id, quorum_loss, needs_force,
                    not_drained = request.dry_run() && before.vms == HostDrain::no] {
    DrainView view = drain_view(then, cierzo::plan(then), id);
    view.set_not_drained(not_drained);
    view.set_quorum_loss(quorum_loss);
    view.set_needs_force(needs_force);
    return to_json(view);
  };
  // A user's drain takes over that of an upgrade, which then no longer undrains the host.
  const bool takes_over = call.cluster.committed().entries.contains(upgrade_mark_key(host->id));
  if (request.dry_run() || (is_same && !takes_over))
    return answer_computed_as_leader(call, Lane::change, call.executor.now() + planning_limit,
                                     std::move(make_view));
  changes.push_back({drain_key(host->id), std::move(mark)});
  if (takes_over) changes.push_back({upgrade_mark_key(host->id), std::nullopt});
  if (ends_shutdown) changes.push_back({shutdown_key(host->id), std::nullopt});
  store_changes(with_planned_view(call, std::move(make_view)), std::move(changes),
                to_json(unknown));
}

void rebalance_cluster(const Call& call, Leader&, const RebalanceRequest& request) {
  const auto prepare = [](Leader& leader) -> Decide {
    return [cluster = leader.cluster()](const election::Catalog&) {
      const Plan now = cierzo::plan(cluster);
      // During a move the best next move is unknown.
      const bool moves = cluster.move && !now.move_over;
      return ApiResponse{200, to_json(rebalance_view(cluster, now,
                                                     moves ? std::vector<RebalanceMove>()
                                                           : cierzo::rebalance(cluster)))};
    };
  };
  const auto finish = [call, request](Leader& leader, const Verdict& verdict) {
    if (verdict.response.status != 200) return call.answer(verdict.response);
    auto view = std::get<RebalanceView>(from_json<RebalanceView>(verdict.response.body));
    answer_rebalance(call, leader, request, view);
  };
  decide_in_child(call, {Lane::preview, call.executor.now() + planning_limit, prepare, finish});
}

void set_maintenance(const Call& call, Leader& leader, const MaintenanceRequest& request) {
  if (request.network()) return set_network_maintenance(call, request);
  const std::vector<HostFacts> hosts = call.cluster.hosts();
  const HostFacts* host =
      request.host().empty() ? nullptr : find_by(hosts, &HostFacts::name, request.host());
  if (!host && !request.host().empty()) return call.answer(no_host(hosts, request.host()));
  const HostId id = host ? host->id : HostId{};
  const auto& under = leader.desired().maintenance().maintenance;
  const auto known = under.find(id);
  ApplyAnswer accepted =
      accepted_answer(host ? host->name : "the cluster",
                      request.on() ? ChangeKind::in_maintenance : ChangeKind::maintenance_ended);
  if (!request.on()) {
    if (known == under.end()) accepted.mutable_changes(0)->set_change(ChangeKind::unchanged);
    for (const auto& [other, record] : under) {
      if (other == id) continue;
      const std::string name = other == HostId{} ? "the cluster" : leader.host_name(other);
      accepted.add_warnings(name + " is still in maintenance");
    }
    if (call.cluster.network_maintenance().left > Duration::zero())
      accepted.add_warnings(
          "the network is still in maintenance; to end that, add --network-outage");
    if (known == under.end()) return call.reply(accepted);
    return write_changes(call, {{maintenance_key(id), std::nullopt}}, accepted);
  }
  MaintenanceRecord record;
  record.left = std::chrono::seconds(to_integer(request.duration_seconds()));
  record.began_at = known != under.end() ? known->second.began_at : leader.wall_seconds();
  // A host that is lost by now keeps the instances that it had when its maintenance began.
  if (known != under.end()) record.instances = known->second.instances;
  if (host && host->state == cierzo::HostState::online && leader.report_of(id) == nullptr) {
    return call.answer(failure(429, host->name + " has not reported to the leader yet",
                               "try again in a few seconds"));
  }
  if (host && host->state != cierzo::HostState::lost)
    record.instances = leader.possible_instances(id);
  store_changes(call, {{maintenance_key(id), encode_record(record)}}, to_json(accepted));
}

// Answers first, because this host cannot answer as the leader afterwards.
void hand_over_leadership(const Call& call, Leader& leader, const LeaderHandoverRequest& request) {
  const std::string& wanted = request.host();
  const std::vector<HostFacts> hosts = call.cluster.hosts();
  const election::Members members = call.cluster.members();
  const HostId self = call.host.config().self;
  const HostFacts* to = find_by(hosts, &HostFacts::name, wanted);
  if (wanted.empty()) {
    to = successor_of(hosts, members, leader.desired().maintenance(), self);
    if (!to) return call.answer(refused("no other voter is online", {}, "see: agentctl host list"));
  }
  if (!to) return call.answer(no_host(hosts, wanted));
  ApplyAnswer accepted =
      accepted_answer(to->name, to->id == self ? ChangeKind::unchanged : ChangeKind::next_leader);
  if (leader.desired().maintenance().degraded.contains(to->id))
    accepted.add_warnings(to->name + " is degraded, and hands over to a healthy voter when it can");
  if (to->id == self) return call.reply(accepted);
  if (!members.is_voter(to->id)) {
    return call.answer(
        refused(to->name + " cannot become the leader because it is not a voter", {},
                "make it a voter with: agentctl host set " + to->name + " --voter yes"));
  }
  if (to->state != cierzo::HostState::online) {
    return call.answer(refused(to->name + " cannot become the leader because it is not online", {},
                               "see: agentctl host list"));
  }
  call.reply(accepted);
  call.host.hand_over(to->id);
}

}  // namespace cierzo::api
