// The status of the cluster and of its hosts.
#include <utility>

#include "agent/api/route_table.hpp"
#include "agent/api/views/autoscale_view.hpp"
#include "agent/api/views/backups_view.hpp"
#include "agent/api/views/hosts_view.hpp"
#include "agent/api/views/status_view.hpp"
#include "monitor/status/failover_capacity.hpp"
#include "monitor/status/status.hpp"

namespace cierzo::api {
namespace {

// Without a leader the view shows what this host knows, and says so. (rule 21)
StatusView status_without_resources(const Call& call, const Leader* leader) {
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

}  // namespace

void get_hosts(const Call& call) {
  call.reply(status_without_resources(call, call.cluster.active_leader()));
}

void get_status(const Call& call) {
  const Leader* leader = call.cluster.active_leader();
  StatusView view = status_without_resources(call, leader);
  if (leader == nullptr) {
    append(*view.mutable_resources(),
           resource_rows(call.cluster.local_status(), call.cluster.hosts()));
    return call.reply(view);
  }
  ClusterState now = leader->cluster();
  const Plan planned = cierzo::plan(now);
  append(*view.mutable_resources(),
         resource_rows(cierzo::status(now, planned), call.cluster.hosts()));
  append(*view.mutable_clouds(), cloud_rows(now, planned));
  add_autoscale_rows(leader->autoscaling(), WithHistory::no, *view.mutable_resources());
  add_backup_summaries(*leader, leader->wall_seconds(), *view.mutable_resources());
  const Reason reserve = missing_failover_capacity(std::move(now));
  view.set_failover_capacity(reserve.text);
  view.set_failover_capacity_code(to_string(reserve.code));
  call.reply(view);
}

}  // namespace cierzo::api
