// Plans the drill of a resource on another thread, and creates its job.
#include <algorithm>

#include "agent/api/handlers/host_loss.hpp"
#include "agent/api/jobs/collisions.hpp"
#include "agent/api/jobs/submit.hpp"
#include "agent/api/route_table.hpp"
#include "agent/api/views/hosts_view.hpp"
#include "agent/leader/backup/assignment.hpp"
#include "manifests/join.hpp"
#include "monitor/status/failover_capacity.hpp"
#include "resources/common/digest.hpp"
#include "resources/reconciler/instances/drill.hpp"

namespace cierzo::api {
namespace {

// Returns "" if the resource has no VM on a host. An unknown recovery comes before the longest one,
// so that repeated drills measure every part.
std::string choose_drill_host(const ClusterState& cluster, LossViews& losses,
                              const ResourceName& resource) {
  using State = RecoveryTimeline::State;
  std::set<HostId> hosts;
  for (const Observed& vm : cluster.observed) {
    if (vm.resource == resource && vm.presence == Presence::present) hosts.insert(vm.host);
  }
  std::map<std::tuple<bool, bool, Duration>, HostId> ranked;
  for (const HostId host : hosts) {
    const auto all = losses.predict_recoveries({host});
    if (const RecoveryTimeline* recovery = find_value(all, resource))
      ranked[{recovery->state != State::never, recovery->state == State::unknown,
              recovery->length()}] = host;
  }
  return ranked.empty() ? "" : find_by(cluster.hosts, &HostView::id, ranked.rbegin()->second)->name;
}

// The VMs stay on their new hosts, where they may take what a failover of others needs.
std::string why_drill_lacks_capacity(ClusterState cluster, const DrillPlan& drill) {
  const CapacityShortage before = capacity_shortage(cluster);
  if (before.why_unplaced.code == ReasonCode::insufficient_capacity)
    return "another VM is waiting for capacity, and could take that of a killed VM or its replica";
  for (Observed& vm : cluster.observed) {
    const InstanceRequest* move = find_value(drill.requests, vm.name);
    if (!move || vm.host != move->from) continue;
    vm.host = move->to;
    HostCapacity& from = find_by(cluster.hosts, &HostView::id, move->from)->capacity;
    HostCapacity& to = find_by(cluster.hosts, &HostView::id, move->to)->capacity;
    for (const auto kib : {&HostCapacity::memory_free_kib, &HostCapacity::memory_returning_kib}) {
      from.*kib += vm.spec.memory_kib;
      to.*kib -= std::min(to.*kib, vm.spec.memory_kib);
    }
    from.cpus_free += vm.spec.vcpus;
    to.cpus_free -= vm.spec.vcpus;
    DiskRecord* record = find_value(cluster.disk_records, vm.name);
    if (!record) continue;
    record->host = move->to;
    if (auto* replica = find_by(record->replication.replicas, &RecordedReplica::host, move->to))
      replica->host = record->replication.replica = move->from;
  }
  const CapacityShortage after = capacity_shortage(std::move(cluster));
  return after.unprotected > before.unprotected ? "it would leave " + after.why_unprotected.text
                                                : "";
}

// Returns the hint for a name that no resource has.
std::string suggest_drill(const ClusterState& cluster, const std::string& name) {
  const Observed* vm = find_by(cluster.observed, &Observed::name, InstanceName{name});
  return vm ? "a drill takes the resource of that instance; see: agentctl drill " +
                  vm->resource.value + " --dry-run"
            : "see: agentctl list";
}

struct CheckedDrill {
  ClusterState cluster;
  FailoverFacts facts;
  ResourceName resource;
  std::string host;  // Empty selects the worst one.
  RequestProblem problem{};
  DrillAnswer answer{};
  jobs::Drill details{};

  void compute() {
    LossViews losses(facts, cluster);
    if (host.empty()) host = choose_drill_host(cluster, losses, resource);
    const HostFacts* from = find_by(facts.hosts, &HostFacts::name, host);
    if (!from) {
      problem = {"it has no running VM on a host", "see: agentctl describe " + resource.value};
      return;
    }
    const DrillPlan drill = plan_drill(cluster, resource, from->id);
    problem = drill.problem;
    // The VM of a self-test does not stay, and uses only spare capacity.
    if (problem.text.empty() && !cluster.find_desired(resource)->resource->temporary)
      problem = {why_drill_lacks_capacity(cluster, drill), "stop a VM or add a host"};
    if (!problem.text.empty()) return;
    answer.set_host(host);
    details.set_from(from->id.value);
    for (const auto& [name, request] : drill.requests) {
      jobs::Drill::Vm& vm = *details.add_vms();
      vm.set_instance(name.value);
      vm.set_incarnation(request.vm);
      vm.set_to(request.to.value);
      DrilledVmRow& row = *answer.add_vms();
      row.set_instance(name.value);
      row.set_to(find_by(cluster.hosts, &HostView::id, request.to)->name);
      if (drill.replaced.contains(name)) answer.add_losses(drill.replaced.at(name));
      const auto left = find_snapshots_left_behind(cluster, {name, {}, from->id, request.to});
      if (!left.empty())
        answer.add_losses("the snapshots " + manifests::join(left, ", ") + " of " + name.value);
    }
    const LossView loss = losses.describe({from->id});
    for (const RecoveryRow& row : loss.recoveries()) {
      if (row.resource() == resource.value) *answer.mutable_predicted() = row;
    }
    // A drill kills the VMs itself, so it would pass where quorum or fencing is missing. A
    // self-test is about the hosts alone.
    if (answer.predicted().state() == RecoveryState::never &&
        !cluster.find_desired(resource)->resource->temporary) {
      problem = {"there would be " + answer.predicted().text(),
                 "see: agentctl plan --assume-lost " + host};
    }
    DrillTimes times;
    *times.mutable_predicted() = answer.predicted();
    details.set_times(times.SerializeAsString());
  }
};

// The planner checks each VM again before its kill, so the hosts' reports may have changed.
void submit_drill(const Call& call, Leader& leader, const DrillRequest& body,
                  CheckedDrill& checked) {
  const std::string& name = call.target.name;
  const auto refuse = [&](const std::string& why, const std::string& hint) {
    call.answer(refused("cannot drill " + name + ": " + why, {}, hint));
  };
  const auto with_job = [&](const JobRow& row) {
    *checked.answer.mutable_job() = row;
    return to_json(checked.answer);
  };
  jobs::Job job = make_user_job(call, leader, jobs::DRILL);
  if (!body.request_id().empty())
    job.set_id(sha256_of({call.request.user, name, "drill", body.request_id()}).substr(0, 8));
  if (leader.jobs().records().contains(job.id())) {
    checked.answer.Clear();
    return submit_job(call, leader, job, with_job);
  }
  job.set_resource(name);
  if (const JobMeeting met =
          meet_open_jobs(find_collisions(job, leader.jobs().records()), "cannot drill " + name);
      !met)
    return call.answer(met.error());
  if (!checked.problem.text.empty()) return refuse(checked.problem.text, checked.problem.hint);
  const DesiredResource* now = leader.desired().find(checked.resource);
  if (!now || now->resource != checked.cluster.find_desired(checked.resource)->resource)
    return call.answer(failure(429, checked.resource.value + " has just changed", "try again"));
  if (body.dry_run()) return call.reply(checked.answer);
  for (const std::string& loss : checked.answer.losses()) {
    if (std::ranges::count(body.accepted_losses(), loss) == 0)
      return refuse("it would give up " + loss, "confirm the losses of a new dry run");
  }
  job.set_state(jobs::RUNNING);
  job.set_started_at(job.created_at());
  *job.mutable_drill() = checked.details;
  submit_job(call, leader, job, with_job);
}

}  // namespace

void drill_resource(const Call& call, Leader& leader, const DrillRequest& body) {
  const std::string& name = call.target.name;
  const auto checked = std::make_shared<CheckedDrill>(
      CheckedDrill{leader.cluster(), failover_facts(call), {name}, body.host()});
  if (const std::string why = why_unusable(checked->cluster.unreadable, name); !why.empty())
    return call.answer(refused(why, {}, "see: agentctl status"));
  if (!find_declared(checked->cluster, name))
    return call.answer(
        not_found("there is no resource " + name, suggest_drill(checked->cluster, name)));
  if (!body.host().empty() && !find_by(checked->facts.hosts, &HostFacts::name, body.host())) {
    return call.answer(not_found("there is no host " + body.host(),
                                 suggest_host(body.host(), checked->facts.hosts)));
  }
  compute_required(
      call, Lane::change, [checked] { checked->compute(); },
      on_same_leader(
          call, call.executor.now() + planning_limit,
          [call, body, checked](Leader& still) { submit_drill(call, still, body, *checked); }));
}

}  // namespace cierzo::api
