// Requests that record an unreachable host as powered off, or a stopping agent as stopped.
#include <algorithm>
#include <set>
#include <utility>

#include "agent/api/handlers/changes.hpp"
#include "agent/api/route_table.hpp"
#include "agent/api/views/hosts_view.hpp"
#include "agent/api/views/status_view.hpp"
#include "agent/proto/codec.hpp"
#include "resources/reconciler/address_users.hpp"
#include "resources/reconciler/steps/host_shutdown.hpp"

namespace cierzo::api {
namespace {

constexpr std::uint32_t addresses_at_stop_level = 2;  // The format level that stores them.

// The hosts that the administrator confirms to be off. Naming an online host is an error, because
// the administrator has probably confused two hosts.
struct Confirmed {
  std::vector<HostId> all, fresh;  // `fresh` are those that were not confirmed before.
  ConfirmView view;
  std::vector<std::string> errors;
  bool has_unknown_host = false;
};

Confirmed to_confirm(const std::set<std::string>& names, const std::vector<HostFacts>& hosts) {
  Confirmed made;
  for (const std::string& name : names) {
    if (made.errors.size() > hosts.size()) break;  // Each suggestion takes time.
    const auto host = std::ranges::find(hosts, name, &HostFacts::name);
    if (host == hosts.end()) {
      made.errors.push_back(name + " is not a host of this cluster; " + suggest_host(name, hosts));
      made.has_unknown_host = true;
      continue;
    }
    if (host->state == cierzo::HostState::online || host->returning) {
      made.errors.push_back(name +
                            " is online and cannot be confirmed lost; to take it out of service, "
                            "run: agentctl host drain " +
                            name);
      continue;
    }
    made.all.push_back(host->id);
    if (!host->confirmed_lost) made.fresh.push_back(host->id);
    *made.view.add_hosts() =
        change_row(name, host->confirmed_lost ? ChangeKind::unchanged : ChangeKind::confirmed);
    if (host->state == cierzo::HostState::stopped && !host->vacated) {
      made.view.add_warnings(name +
                             " is not fenced: its agent was stopped while its VMs were running, so "
                             "the guard will not pause them");
    }
  }
  return made;
}

}  // namespace

// Either all of the hosts are recorded as lost, or none. (rule 14: lost and stopped hosts)
void confirm_hosts_lost(const Call& call, Leader& leader, const ConfirmRequest& request) {
  if (request.hosts().empty()) return call.answer(usage("no host was given"));
  const std::vector<HostFacts> hosts = call.cluster.hosts();
  Confirmed confirmed = to_confirm({request.hosts().begin(), request.hosts().end()}, hosts);
  // No guard makes up for a wrong confirmation while a lease is extended.
  // (rule 34.8: fencing during maintenance)
  const election::NetworkMaintenanceStatus network = call.cluster.network_maintenance();
  for (const HostId host : confirmed.fresh) {
    if (!network.unreachable.contains(host)) continue;
    const std::string name = leader.host_name(host);
    confirmed.view.add_warnings(name +
                                " is not fenced: its lease was extended for the network "
                                "maintenance, so the guard has not paused its VMs");
    if (network.left == Duration::zero()) continue;
    confirmed.errors.push_back(name +
                               " may only be cut off by the work on the network; end that first: "
                               "agentctl maintenance off --network-outage");
  }
  if (!confirmed.errors.empty()) {
    return call.answer(failure(confirmed.has_unknown_host ? 404 : 409, "nothing was changed", {},
                               confirmed.errors));
  }
  const Call described = with_planned_view(
      call, [view = confirmed.view, hosts,
             assumed = assume_confirmed_lost(leader.cluster(), confirmed.all)]() mutable {
        Plan then = plan(assumed);
        std::erase_if(then.actions, [](const Action& action) {
          const auto* step = std::get_if<Replicate>(&action.work);
          return step ? step->step != Replicate::Step::promote
                      : !std::holds_alternative<StartVm>(action.work);
        });
        *view.mutable_actions() = plan_view(then, hosts).actions();
        return to_json(view);
      });
  confirmed.view.add_warnings("the VMs that fail over cannot be listed now");
  std::string text = to_json(confirmed.view);
  if (request.dry_run() || confirmed.fresh.empty()) return described.answer({200, std::move(text)});
  call.catalog.confirm_lost(confirmed.fresh, leader.mass_failure().is_active,
                            answer_when_stored(std::move(text), described.answer));
}

// The record names the agent's run, so that only a later start of the agent ends it.
// (rule 14: lost and stopped hosts)
void record_stopped_host(const Call& call, HostId host, const std::string& run) {
  const std::string current = call.cluster.agent_run(host);
  if (current.empty())
    return call.answer(refused("this host has not reported to the leader yet", {}));
  if (run != current) {
    return call.answer(
        refused("the agent of this host has restarted since it sent the request", {}));
  }
  // A new leader does not know the host's VMs yet. Any VM missing from the record would fail over.
  const Leader* leader = call.cluster.active_leader();
  if (leader == nullptr || leader->report_of(host) == nullptr) {
    return call.answer(refused("the leader does not know the VMs of this host yet", {}));
  }
  const ClusterState& cluster = leader->cluster();
  StoppedHostRecord record{leader->possible_instances(host), reconciler::is_vacated(cluster, host)};
  if (election::format_level(call.cluster.committed()) >= addresses_at_stop_level) {
    const StateIndex index(cluster);
    record.addresses = AddressUsers(cluster, index).used_on(host);
  }
  // Without the record the host is fenced, so that the VMs that are about to die with it fail over.
  if (!record.vacated && leader->desired().maintenance().shutdowns.contains(host))
    return call.answer(refused("this host is shutting down, and may still have VMs", {}));
  // The host is reachable, so its fencing record is void. If it stayed, it would cancel this one.
  store_changes(call,
                {{election::stopped_key(host), run},
                 {instances_at_stop_key(host), encode_record(record)},
                 {election::fencing_record_key(host), std::nullopt}},
                to_json(accepted_answer()));
}

}  // namespace cierzo::api
