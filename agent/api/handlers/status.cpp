// The status of the cluster and of its hosts.
#include <set>
#include <utility>

#include "agent/api/access/scope.hpp"
#include "agent/api/handlers/host_loss.hpp"
#include "agent/api/route_table.hpp"
#include "agent/api/views/autoscale_view.hpp"
#include "agent/api/views/backups_view.hpp"
#include "agent/api/views/data_problems.hpp"
#include "agent/api/views/hosts_view.hpp"
#include "agent/api/views/status_view.hpp"
#include "agent/leader/jobs/coordinator.hpp"
#include "agent/problems/problems.hpp"
#include "agent/runtime/clock.hpp"
#include "monitor/status/failover_capacity.hpp"
#include "monitor/status/status.hpp"

namespace cierzo::api {

// Without a leader the view shows what this host knows, and says so. (rule 21: no quorum)
StatusView status_without_resources(const Call& call, Leader* leader) {
  StatusView view;
  const std::vector<HostRow> hosts = call.cluster.host_rows();
  append(*view.mutable_hosts(), hosts);
  view.set_format_level(call.cluster.format_level());
  view.set_possible_format_level(std::max(view.format_level(), common_format_level(hosts)));
  const election::NetworkMaintenanceStatus network = call.cluster.network_maintenance();
  view.set_network_maintenance(describe_network_maintenance(network, call.cluster.members()));
  if (network.left > Duration::zero()) {
    view.set_network_maintenance_ends_at(
        wall_clock(std::chrono::seconds(call.host.wall_seconds()) + network.left));
  }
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
    for (const auto& [host, record] : leader->desired().maintenance().maintenance) {
      const std::chrono::seconds age(leader->wall_seconds() - record.began_at);
      if (record.left == Duration::zero() && age >= std::chrono::hours(1))
        view.add_overdue_maintenance(host == HostId{} ? "" : leader->host_name(host));
    }
    for (const auto& [name, delivery] : leader->deliveries()) {
      if (delivery.failures == 0) continue;
      NotifyFailureRow& row = *view.add_failing_notify_targets();
      row.set_name(name);
      row.set_error(delivery.error);
    }
    for (const ApiToken& token : leader->tokens()) {
      if (!token.expires_soon(leader->wall_seconds())) continue;
      ExpiringTokenRow& row = *view.add_expiring_tokens();
      row.set_name(token.name);
      row.set_expires_at(format_wall_time(token.expires_at));
    }
    for (const auto& [name, error] : leader->failing_controllers()) {
      ControllerFailureRow& row = *view.add_failing_controllers();
      row.set_name(name);
      row.set_error(error);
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

namespace {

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
  view.clear_expiring_tokens();
  view.clear_failover_capacity();
  for (HostRow& host : *view.mutable_hosts()) {
    host.clear_reason();
    host.clear_last_instances();
  }
}

// A root disk without `disk_size` has the size of its image, which only a replicated disk reports.
void add_instance_sizes(const ClusterState& cluster, StatusView& view) {
  std::map<std::string_view, const Instance*> instances;
  for (const DesiredResource& desired : cluster.desired) {
    for (const Instance* instance : desired.instances_and_surplus())
      instances[instance->name.value] = instance;
  }
  std::map<std::string_view, std::uint64_t> reported;
  for (const Observed& seen : cluster.observed) {
    if (const auto* bytes = find_value(seen.primary.layout.sizes, ""))
      reported[seen.name.value] = *bytes;
  }
  for (ResourceRow& resource : *view.mutable_resources()) {
    for (InstanceRow& row : *resource.mutable_instances()) {
      const Instance* vm = value_or(instances, row.name());
      if (vm == nullptr || row.has_cloud()) continue;
      row.set_cpus(vm->vcpus);
      row.set_memory_bytes(to_number(vm->memory_kib * 1024));
      std::uint64_t bytes = std::max(vm->disk_bytes, value_or(reported, row.name()));
      if (bytes == 0) continue;
      for (const auto& [name, volume] : declared_volumes(vm->volumes)) bytes += volume.bytes;
      row.set_disk_bytes(to_number(bytes));
    }
  }
}

// Names an open drill in the reason of each of its VMs, and a rehearsal in that of the first VM.
void add_drills_and_rehearsals(const JobRecords& records, StatusView& view) {
  for (const auto& [id, job] : records) {
    if (has_ended(job.state()) || !(job.has_drill() || job.has_rehearsal())) continue;
    const std::string note = kind_name(job.kind()) + " job " + id + " by " + job.user() +
                             (job.state() == jobs::WAITING ? " is waiting"
                              : job.has_drill()            ? " is testing its failover"
                                                : " is testing a copy of " + job.resource());
    std::set<std::string> drilled;
    for (const jobs::Drill::Vm& vm : job.drill().vms()) drilled.insert(vm.instance());
    for (ResourceRow& resource : *view.mutable_resources()) {
      // A deletion counts as unfinished while an instance has a reason.
      if (resource.name() != job.resource() || resource.ensure() == DesiredState::absent) continue;
      for (InstanceRow& row : *resource.mutable_instances()) {
        if (job.has_drill() && !drilled.contains(row.name())) continue;
        row.set_reason(row.reason().empty() ? note : note + "; " + row.reason());
        if (job.has_rehearsal()) break;
      }
    }
  }
}

// The reason why there is no leader matters most, so it is shown even if the rest fails.
void reply_with_local_status(const Call& call) {
  StatusView hosts_only = status_without_resources(call, nullptr);
  keep_scope(call.request.identity, hosts_only);
  const auto json = std::make_shared<std::string>();
  compute_optional(
      call, Lane::status,
      [json, view = hosts_only, resources = call.cluster.local_status(),
       hosts = call.cluster.hosts(), client = call.request.identity]() mutable {
        append(*view.mutable_resources(), resource_rows(resources(), hosts));
        keep_scope(client, view);
        *json = to_json(view);
      },
      [json, hosts_only, call](bool is_complete) mutable {
        if (is_complete) return call.answer({200, std::move(*json)});
        hosts_only.mutable_no_leader()->append("; the resources cannot be listed now");
        call.reply(hosts_only);
      });
}

}  // namespace

void get_hosts(const Call& call) {
  call.reply(status_without_resources(call, call.cluster.active_leader()));
}

void collect_status(const Call& call, Leader& leader, LossForecasts forecasts,
                    std::function<void(StatusView&)> use, std::function<void()> then) {
  const auto view = std::make_shared<StatusView>(status_without_resources(call, &leader));
  const auto now = std::make_shared<ClusterState>(leader.planner_input());
  const Time give_up = call.executor.now() + planning_limit;
  const auto add_plan = [view, now, forecasts, facts = failover_facts(call),
                         wall_time = leader.wall_seconds()] {
    const Plan planned = cierzo::plan(*now);
    append(*view->mutable_resources(), resource_rows(cierzo::status(*now, planned), facts.hosts));
    add_instance_sizes(*now, *view);
    add_data_problems(*now, wall_time, *view);
    append(*view->mutable_clouds(), cloud_rows(*now, planned));
    const auto has_goal = [](const DesiredResource& desired_resource) {
      return desired_resource.resource->recover_within > Duration::zero();
    };
    if (forecasts != LossForecasts::for_problems || std::ranges::any_of(now->desired, has_goal)) {
      LossViews losses(facts, *now);
      const std::map<ResourceName, RecoveryRow> recoveries = losses.worst_recoveries();
      for (ResourceRow& row : *view->mutable_resources()) {
        if (const RecoveryRow* recovery = find_value(recoveries, {row.name()}))
          *row.mutable_recovery() = *recovery;
      }
      if (forecasts == LossForecasts::all) *view->mutable_next_loss() = losses.judge_next_loss();
    }
    view->set_failover_hosts(host_losses_to_survive(*now));
    const Reason reserve = missing_failover_capacity(std::move(*now));
    view->set_failover_capacity(reserve.text);
    view->set_failover_capacity_code(to_string(reserve.code));
    if (reserve.empty() || !view->has_next_loss()) return;
    // The check of the failover capacity also covers zones, and the VMs that have yet to start.
    view->mutable_next_loss()->set_survival(Survival::at_risk);
    view->mutable_next_loss()->set_reason(reserve.text);
  };
  compute_required(call, Lane::status, add_plan, on_same_leader(call, give_up, [=](Leader& still) {
                     add_autoscale_rows(still.autoscaling(), WithHistory::no,
                                        *view->mutable_resources());
                     if (forecasts != LossForecasts::for_problems)
                       add_drills_and_rehearsals(still.jobs().records(), *view);
                     add_recent_history(still.recent_history(), *view);
                     add_backup_summaries(still, still.wall_seconds(), *view->mutable_resources());
                     compute_required(
                         call, Lane::status,
                         [view, use] {
                           StatusView own = std::move(*view);  // Freeing it takes time too.
                           use(own);
                         },
                         on_same_leader(call, give_up, [then](Leader&) { then(); }));
                   }));
}

void get_status(const Call& call) {
  Leader* leader = call.cluster.active_leader();
  if (leader == nullptr) return reply_with_local_status(call);
  const auto json = std::make_shared<std::string>();
  // The N+1 state can name any resource, so a limited token does not get it.
  collect_status(
      call, *leader,
      call.request.identity.resources.empty() ? LossForecasts::all : LossForecasts::recoveries,
      [json, client = call.request.identity](StatusView& view) {
        keep_scope(client, view);
        problems::add_problem_rows(view);
        *json = to_json(view);
      },
      [json, answer = call.answer] {
        answer({200, std::move(*json)});
      });
}

}  // namespace cierzo::api
