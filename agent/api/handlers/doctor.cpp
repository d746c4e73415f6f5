// The checks of `agentctl doctor`, and the logs for its bug report.
#include "agent/api/handlers/host_loss.hpp"
#include "agent/api/route_table.hpp"
#include "agent/api/views/hosts_view.hpp"
#include "agent/api/views/status_view.hpp"
#include "agent/doctor/service.hpp"
#include "agent/problems/checkup.hpp"

namespace cierzo::api {
namespace {

problems::Checkup assemble_checkup(const Call& call, const doctor::Service::Answers& answers) {
  Leader* leader = call.cluster.active_leader();
  const StatusView status = status_without_resources(call, leader);
  const std::vector<HostFacts> all = call.cluster.hosts();
  problems::Checkup checkup{.timing = call.cluster.timing(),
                            .clock_problem = status.clock_problem()};
  if (leader == nullptr) checkup.no_leader = status.no_leader();
  checkup.lacks_notify_target = leader && notify_target_records(call.cluster.committed()).empty();
  for (const HostRow& row : status.hosts()) {
    const HostId id{row.id()};
    checkup.hosts.push_back({row, answers.contains(id), value_or(answers, id)});
    const Report* report = leader ? leader->report_of(id) : nullptr;
    if (report == nullptr || row.state() != HostState::online) continue;
    problems::CheckedHost& host = checkup.hosts.back();
    host.has_report = report->polled;
    host.platform = report->platform;
    host.shortages = report->space_shortages;
    host.certificate_problem = report->certificate_problem;
    for (NetworkState state : leader->network_states(id, all)) {
      // The checkup's own probe is newer than the report, but STP can block its new ports.
      auto* probed =
          find_by(*host.facts.mutable_networks(), &doctor::GuestNetwork::name, state.name);
      if (probed && !probed->has_firewall()) probed->set_firewall(state.firewall);
      if (state.fault == state.firewall) state.fault.clear();
      state.firewall.clear();
      if (std::string fault = describe_network(state); !fault.empty())
        host.network_faults.push_back(std::move(fault));
    }
  }
  return checkup;
}

void add_resources(const ClusterState& cluster, const std::set<HostId>& with_fence_agent,
                   problems::Checkup& checkup) {
  for (const DesiredResource* desired : cluster.declared()) {
    const Resource& resource = *desired->resource;
    if (resource.ensure == Ensure::absent || resource.temporary) continue;
    if (auto text = describe_manual_failover(cluster, *desired, with_fence_agent); !text.empty())
      checkup.manual_failovers.push_back(std::move(text));
    const bool has_schedule = resource.backup && resource.backup->every > 0;
    if (!has_schedule && std::ranges::any_of(desired->instances, &Instance::stateful))
      checkup.without_backup.push_back(resource.name.value);
  }
}

ApiResponse lacks_doctor() { return not_found("this agent cannot check hosts"); }

}  // namespace

void run_checkup(const Call& call) {
  if (call.doctor == nullptr) return call.answer(lacks_doctor());
  const auto done = call.guard([call](const doctor::Service::Answers& answers) {
    const Leader* leader = call.cluster.active_leader();
    answer_computed(call, Lane::status,
                    [checkup = assemble_checkup(call, answers),
                     cluster = leader ? leader->cluster() : ClusterState{},
                     facts = failover_facts(call)]() mutable {
                      add_resources(cluster, facts.with_fence_agent, checkup);
                      return ApiResponse{200, to_json(problems::judge_checkup(checkup))};
                    });
  });
  if (!call.doctor->measure(call.cluster.members(), done)) call.answer(too_busy());
}

void get_host_logs(const Call& call) {
  if (call.doctor == nullptr) return call.answer(lacks_doctor());
  const std::string& name = call.target.name;
  const std::vector<HostFacts> hosts = call.cluster.hosts();
  const HostFacts* host = find_by(hosts, &HostFacts::name, name);
  if (host == nullptr)
    return call.answer(not_found("no host '" + name + "'", suggest_host(name, hosts)));
  const auto done = call.guard([call, name, id = host->id](const auto& answers) {
    HostLogsView view;
    view.set_text(value_or(answers, id).logs());
    if (!view.text().empty()) return call.reply(view);
    call.answer(refused(name + " has not sent its logs", {},
                        "run there: journalctl -u agentd -u cierzo-guard"));
  });
  if (!call.doctor->read_logs(host->id, done)) call.answer(too_busy());
}

}  // namespace cierzo::api
