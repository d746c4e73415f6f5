// The status of the cluster and of its hosts.
#include <utility>

#include "agent/api/access/scope.hpp"
#include "agent/api/route_table.hpp"
#include "agent/api/views/autoscale_view.hpp"
#include "agent/api/views/backups_view.hpp"
#include "agent/api/views/hosts_view.hpp"
#include "agent/api/views/status_view.hpp"
#include "agent/problems/problems.hpp"
#include "monitor/status/failover_capacity.hpp"
#include "monitor/status/status.hpp"

namespace cierzo::api {
namespace {

// Without a leader the view shows what this host knows, and says so. (rule 21)
StatusView status_without_resources(const Call& call, Leader* leader) {
  StatusView view;
  append(*view.mutable_hosts(), call.cluster.host_rows());
  if (leader != nullptr) {
    const Term term = call.cluster.leader_term().value_or(Term{});
    view.mutable_leader()->set_id(term.owner.value);
    view.mutable_leader()->set_name(call.cluster.members().name(term.owner));
    view.mutable_leader()->set_term(to_number(term.counter));
    view.set_mass_failure(leader->mass_failure().reason);
    view.set_clock_problem(
        leader->clock().describe_disagreement(call.cluster.hosts(), call.executor.now()));
    if (leader->desired().maintenance().maintenance.contains(HostId{})) {
      view.set_maintenance(cluster_in_maintenance(leader->maintenance_left(HostId{})));
    }
    for (const auto& [name, delivery] : leader->deliveries()) {
      if (delivery.failures == 0) continue;
      NotifyFailureRow& row = *view.add_failing_notify_targets();
      row.set_name(name);
      row.set_error(delivery.error);
    }
    if (leader->desired().maintenance().cluster_shutdown) {
      view.set_shutdown(
          "the cluster is shut down: its resources start again after the hosts have rebooted. To "
          "start them now, run: agentctl cluster shutdown --cancel");
    }
  } else {
    view.set_local_view(true);
    view.set_no_leader(call.cluster.explain_no_leader());
  }
  return view;
}

// Removes what concerns other resources than those of a limited token.
void keep_scope(const Identity& identity, StatusView& view) {
  if (identity.resources.empty()) return;
  auto& rows = *view.mutable_resources();
  rows.erase(
      std::remove_if(rows.begin(), rows.end(),
                     [&](const ResourceRow& row) { return !is_in_scope(identity, row.name()); }),
      rows.end());
  view.clear_clouds();
  view.clear_failing_notify_targets();
  view.clear_failover_capacity();
  for (HostRow& host : *view.mutable_hosts()) host.clear_reason();
}

// Makes the leader's view. `then` also gets the leader, and the time for further work.
template <class Then>
void complete_status(const Call& call, Leader& leader, Then then) {
  const auto view = std::make_shared<StatusView>(status_without_resources(call, &leader));
  const auto now = std::make_shared<ClusterState>(leader.cluster());
  const Time give_up = call.executor.now() + planning_limit;
  const auto add_plan = [view, now, hosts = call.cluster.hosts()] {
    const Plan planned = cierzo::plan(*now);
    append(*view->mutable_resources(), resource_rows(cierzo::status(*now, planned), hosts));
    append(*view->mutable_clouds(), cloud_rows(*now, planned));
    view->set_failover_hosts(losses_to_survive(*now));
    const Reason reserve = missing_failover_capacity(std::move(*now));
    view->set_failover_capacity(reserve.text);
    view->set_failover_capacity_code(to_string(reserve.code));
  };
  compute_aside(call, leader, Lane::status, give_up, add_plan, [=](Leader& still) {
    add_autoscale_rows(still.autoscaling(), WithHistory::no, *view->mutable_resources());
    add_backup_summaries(still, still.wall_seconds(), *view->mutable_resources());
    then(view, still, give_up);
  });
}

}  // namespace

void get_hosts(const Call& call) {
  call.reply(status_without_resources(call, call.cluster.active_leader()));
}

void collect_status(const Call& call, Leader& leader, std::function<void(const StatusView&)> then) {
  complete_status(call, leader,
                  [then = std::move(then)](const auto& view, auto&&...) { then(*view); });
}

void get_status(const Call& call) {
  Leader* leader = call.cluster.active_leader();
  if (leader == nullptr) {
    StatusView view = status_without_resources(call, nullptr);
    append(*view.mutable_resources(),
           resource_rows(call.cluster.local_status(), call.cluster.hosts()));
    keep_scope(call.request.identity, view);
    return call.reply(view);
  }
  complete_status(call, *leader, [call](const auto& view, Leader& still, Time give_up) {
    keep_scope(call.request.identity, *view);
    reply_aside(call, still, Lane::status, give_up, [view] {
      problems::add_problem_rows(*view);
      return to_json(*view);
    });
  });
}

}  // namespace cierzo::api
