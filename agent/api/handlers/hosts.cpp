// The requests about an administrator's work with hosts: drain, maintenance, who leads, and how
// long is waited for whom.
#include <algorithm>
#include <utility>

#include "agent/api/handlers/hosts_view.hpp"
#include "agent/api/handlers/status_view.hpp"
#include "agent/api/router.hpp"
#include "agent/cluster/timing.hpp"
#include "agent/config/keys.hpp"
#include "agent/proto/codec.hpp"
#include "agent/proto/json.hpp"
#include "manifests/nearest.hpp"
#include "resources/reconciler/rebalance.hpp"

namespace cierzo {
namespace {

// A candidate stores twice, and hears the others, within one.
constexpr int stores_in_a_lease = 3;

api::ApiResponse no_host(const std::vector<HostFacts>& hosts, const std::string& name) {
  std::vector<std::string> known;
  for (const HostFacts& host : hosts) known.push_back(host.name);
  const auto near = manifests::nearest(name, known);
  return api::not_found("there is no host " + name,
                        near ? "did you mean '" + *near + "'?" : "see: agentctl hosts");
}

const HostFacts* find(const std::vector<HostFacts>& hosts, const std::string& name) {
  const auto found = std::find_if(hosts.begin(), hosts.end(),
                                  [&](const HostFacts& host) { return host.name == name; });
  return found == hosts.end() ? nullptr : &*found;
}

// Who can lead at once: it votes, and answers. Rather one that nobody works on, then by its id.
const HostFacts* successor_of(const std::vector<HostFacts>& hosts, const election::Members& members,
                              const HostMaintenance& upkeep, HostId self) {
  const HostFacts* best = nullptr;
  const auto busy = [&](const HostFacts& host) {
    return upkeep.drained.contains(host.id) || upkeep.maintenance.contains(host.id);
  };
  for (const HostFacts& host : hosts) {
    const bool can = host.id != self && members.is_voter(host.id) && host.state == HostState::alive;
    if (can && (!best || (busy(*best) && !busy(host)))) best = &host;
  }
  return best;
}

}  // namespace

void Requests::drain(Leader& leader, const std::string& body, const api::Answer& answer) {
  auto parsed = api::from_json<api::DrainRequest>(body);
  if (const auto* error = std::get_if<api::JsonError>(&parsed)) {
    return answer(api::usage("the request cannot be read: " + error->text));
  }
  const auto& request = std::get<api::DrainRequest>(parsed);
  const std::vector<HostFacts> hosts = hooks_.host_facts();
  const HostFacts* host = find(hosts, request.host());
  if (!host) return answer(no_host(hosts, request.host()));
  ClusterState cluster = leader.cluster();
  const auto there = std::find_if(cluster.hosts.begin(), cluster.hosts.end(),
                                  [&](const HostView& one) { return one.id == host->id; });
  if (there == cluster.hosts.end()) {
    return answer(api::refused(request.host() + " runs no VMs: it is a witness", {}));
  }
  const HostDrain before = there->drain;
  there->drain = request.undo()         ? HostDrain::no
                 : request.keep_disks() ? HostDrain::keep_disks
                                        : HostDrain::all;
  const std::string text = api::to_json(drain_view(cluster, cierzo::plan(cluster), host->id));
  if (request.dry_run() || there->drain == before) return answer({200, text});
  std::optional<std::string> mark;
  if (!request.undo()) mark = encode_drain(there->drain);
  store({{drain_key(host->id), std::move(mark)}}, text, answer);
}

// One VM at a time: the next begins only when this one serves again, whoever asks.
void Requests::rebalance(Leader& leader, const std::string& body, const api::Answer& answer) {
  auto parsed = api::from_json<api::RebalanceRequest>(body);
  if (const auto* error = std::get_if<api::JsonError>(&parsed)) {
    return answer(api::usage("the request cannot be read: " + error->text));
  }
  const std::string& wanted = std::get<api::RebalanceRequest>(parsed).begin();
  ClusterState cluster = leader.cluster();
  const Plan now = cierzo::plan(cluster);
  // While one moves nobody knows what is best then, and who waits for it asks often.
  const bool moves = cluster.move && !now.move_over;
  const std::vector<Better> better = moves ? std::vector<Better>() : cierzo::rebalance(cluster);
  api::RebalanceView view = rebalance_view(cluster, now, better);
  if (wanted.empty() || !view.moving().empty()) return answer({200, api::to_json(view)});
  if (cluster.maintenance) {
    return answer(api::refused("the site is in maintenance: nothing is moved", {},
                               "end it first: agentctl maintenance off"));
  }
  if (better.empty() || better.front().move.instance.value != wanted) {
    return answer(api::refused(wanted + " is not the next to move: the site has changed", {},
                               "see what would move now: agentctl rebalance --dry-run"));
  }
  cluster.move = better.front().move;
  const Plan then = cierzo::plan(cluster);
  const auto leaving = std::find_if(then.leaving.begin(), then.leaving.end(),
                                    [&](const auto& one) { return one.instance.value == wanted; });
  if (leaving == then.leaving.end() || leaving->way == Leaving::Way::stays) {
    return answer(api::refused(
        wanted + " cannot move: " +
            (leaving == then.leaving.end() ? "it does not run as it should" : leaving->reason),
        {}, "more: agentctl describe " + wanted));
  }
  if (leaving->way == Leaving::Way::waits) {
    view.set_reason(leaving->reason);
    return answer({200, api::to_json(view)});
  }
  view.set_moving(wanted);
  store({{move_key, encode_move(*cluster.move)}}, api::to_json(view), answer);
}

void Requests::maintenance(Leader& leader, const std::string& body, const api::Answer& answer) {
  auto parsed = api::from_json<api::MaintenanceRequest>(body);
  if (const auto* error = std::get_if<api::JsonError>(&parsed)) {
    return answer(api::usage("the request cannot be read: " + error->text));
  }
  const auto& request = std::get<api::MaintenanceRequest>(parsed);
  const std::vector<HostFacts> hosts = hooks_.host_facts();
  const HostFacts* host = request.host().empty() ? nullptr : find(hosts, request.host());
  if (!host && !request.host().empty()) return answer(no_host(hosts, request.host()));
  const HostId id = host ? host->id : HostId{};
  const auto& under = leader.desired().upkeep().maintenance;
  const auto known = under.find(id);
  api::ApplyAnswer accepted = accepted_answer(
      host ? host->name : "the site", request.on() ? "in maintenance" : "maintenance ended");
  if (!request.on()) {
    if (known == under.end()) accepted.mutable_changes(0)->set_change("unchanged");
    for (const auto& [other, record] : under) {
      if (other == id) continue;
      const std::string name = other == HostId{} ? "the site" : leader.host_name(other);
      accepted.add_warnings(name + " is in maintenance still");
    }
    if (known == under.end()) return answer({200, api::to_json(accepted)});
    return write({{maintenance_key(id), std::nullopt}}, std::move(accepted), answer);
  }
  MaintenanceRecord record;
  record.left = std::chrono::seconds(api::to_integer(request.seconds()));
  // Whoever is lost by now had it when this began.
  if (known != under.end()) record.instances = known->second.instances;
  if (host && host->state == HostState::alive && leader.report_of(id) == nullptr) {
    return answer(api::refused(host->name + " has not reported to this leader yet", {},
                               "ask again in a few seconds"));
  }
  if (host && host->state != HostState::lost) record.instances = leader.may_hold(id);
  write({{maintenance_key(id), encode_maintenance(record)}}, std::move(accepted), answer);
}

void Requests::set_timing(const std::string& body, const api::Answer& answer) {
  auto parsed = api::from_json<api::TimingView>(body);
  if (const auto* error = std::get_if<api::JsonError>(&parsed)) {
    return answer(api::usage("the request cannot be read: " + error->text));
  }
  const election::Timing before = hooks_.timing();
  TimingJudged judged = judge_timing(std::get<api::TimingView>(parsed), before);
  if (!judged.mistakes.empty()) {
    return answer(api::refused("the site's timing was not changed", std::move(judged.mistakes),
                               "see what is in force: agentctl site timing"));
  }
  api::ApplyAnswer accepted = accepted_answer();
  const auto old = timing_rows(before), wanted = timing_rows(judged.timing);
  for (std::size_t i = 0; i < old.size(); ++i) {
    if (old[i].value() == wanted[i].value()) continue;
    *accepted.add_changes() = change_row(old[i].key(), old[i].value() + " => " + wanted[i].value());
  }
  if (judged.timing.permit < before.permit) {
    accepted.add_warnings(
        "after a change of leader a silent host is waited for as before: as long as the longest "
        "permit that was ever in force here");
  }
  if (accepted.changes().empty()) *accepted.add_changes() = change_row("timing", "unchanged");
  if (judged.timing == before) return answer({200, api::to_json(accepted)});
  std::vector<election::CatalogChange> change = {{election::timing_key, encode(judged.timing)}};
  if (judged.timing.lease >= before.lease) {
    return write(std::move(change), std::move(accepted), answer);
  }
  // Where the disks are too slow for it nobody would be elected any more, nor change it back: so
  // what is in force is stored once more, to see how long that takes.
  hooks_.write(
      {{election::timing_key, encode(before)}},
      [this, asked = executor_.now(), lease = judged.timing.lease, change = std::move(change),
       accepted = std::move(accepted), answer](WriteOutcome outcome, const std::string& why) {
        constexpr const char* as_before = "the site's timing was not changed";
        if (outcome != WriteOutcome::committed) {
          return answer(api::refused(as_before, {why}, "try again"));
        }
        const Duration took = executor_.now() - asked;
        if (took * stores_in_a_lease <= lease) return write(change, accepted, answer);
        answer(api::refused(as_before,
                            {"lease: this site needs " + config::length(took) +
                             " to store a change, and a lease must be " +
                             std::to_string(stores_in_a_lease) + " times as long"},
                            "put the agents' state on faster disks, or choose a longer lease"));
      });
}

// Answered first: nobody is here to answer afterwards. Whoever asked sees by the status who leads.
void Requests::hand_over(const std::string& body, const api::Answer& answer) {
  auto parsed = api::from_json<api::HandOverRequest>(body);
  if (const auto* error = std::get_if<api::JsonError>(&parsed)) {
    return answer(api::usage("the request cannot be read: " + error->text));
  }
  const std::string& wanted = std::get<api::HandOverRequest>(parsed).host();
  const std::vector<HostFacts> hosts = hooks_.host_facts();
  const election::Members members = hooks_.members();
  const auto view = hooks_.leader_view();
  const HostId self{view ? view->id() : 0};
  const HostFacts* to = find(hosts, wanted);
  if (wanted.empty()) {
    to = successor_of(hosts, members, hooks_.leader()->desired().upkeep(), self);
    if (!to) return answer(api::refused("no other host that votes answers", {}, "agentctl hosts"));
  }
  if (!to) return answer(no_host(hosts, wanted));
  const api::ApplyAnswer accepted =
      accepted_answer(to->name, to->id == self ? "unchanged" : "is to lead");
  if (to->id == self) return answer({200, api::to_json(accepted)});
  if (!members.is_voter(to->id)) {
    return answer(api::refused(to->name + " has no vote, so it cannot lead", {},
                               "give it one: agentctl host set " + to->name + " --voter yes"));
  }
  if (to->state != HostState::alive) {
    return answer(api::refused(to->name + " does not answer, so it cannot lead", {},
                               "see why with: agentctl hosts"));
  }
  answer({200, api::to_json(accepted)});
  hooks_.hand_over(to->id);
}

}  // namespace cierzo
