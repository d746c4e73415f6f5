#include "agent/api/router.hpp"

#include <algorithm>
#include <set>
#include <utility>

#include "agent/api/handlers/disks.hpp"
#include "agent/api/handlers/hosts_view.hpp"
#include "agent/api/handlers/status_view.hpp"
#include "agent/cluster/join_tokens.hpp"
#include "agent/cluster/membership.hpp"
#include "agent/cluster/revisions.hpp"
#include "agent/net/transport.hpp"
#include "agent/proto/codec.hpp"
#include "agent/proto/json.hpp"
#include "manifests/nearest.hpp"
#include "monitor/status/failover_capacity.hpp"
#include "resources/model/state_index.hpp"
#include "resources/reconciler/disk_decisions.hpp"

namespace cierzo {
namespace {

constexpr int outcome_unknown_status = 504;  // api::outcome_unknown()

api::ApiResponse ok(std::string body) { return {200, std::move(body)}; }

// What a write's outcome means to whoever asked for it; `body` answers where it is stored.
WriteDone answer_when_stored(std::string body, const api::Answer& answer) {
  return [body = std::move(body), answer](WriteOutcome outcome, const std::string& why) {
    switch (outcome) {
      case WriteOutcome::committed:
        return answer(ok(body));
      case WriteOutcome::unknown:
        return answer(api::outcome_unknown(why));
      case WriteOutcome::refused:
        return answer(api::no_leader(why));
      case WriteOutcome::busy:
        return answer(api::refused("too many changes are being stored", {}, "try again"));
      case WriteOutcome::rejected:
        return answer(api::refused(why, {}, "see who answers with: agentctl hosts"));
    }
  };
}

// Hosts that an administrator says are down. One that is alive is not: whoever names it has the
// wrong one before him.
struct Confirmed {
  std::vector<HostId> all, fresh;  // fresh: those that nobody has confirmed yet.
  api::ConfirmView view;
  std::vector<std::string> mistakes;
};

Confirmed to_confirm(const std::set<std::string>& names, const std::vector<HostFacts>& hosts) {
  Confirmed made;
  std::vector<std::string> known;
  for (const HostFacts& host : hosts) known.push_back(host.name);
  if (names.empty()) made.mistakes.push_back("no host is named");
  for (const std::string& name : names) {
    const auto host = std::find_if(hosts.begin(), hosts.end(),
                                   [&](const HostFacts& one) { return one.name == name; });
    if (host == hosts.end()) {
      const auto near = manifests::nearest(name, known);
      made.mistakes.push_back(name + ": is no host of this site" +
                              (near ? "; did you mean '" + *near + "'?" : "; see: agentctl hosts"));
      continue;
    }
    if (host->state == HostState::alive || host->returning) {
      made.mistakes.push_back(name + ": is alive: it answers. To take it out of service stop its " +
                              "agent (systemctl stop agentd), which holds it");
      continue;
    }
    made.all.push_back(host->id);
    if (!host->confirmed_lost) made.fresh.push_back(host->id);
    *made.view.add_hosts() = change_row(name, host->confirmed_lost ? "unchanged" : "confirmed");
    if (host->state == HostState::held) {
      made.view.add_warnings(name + " is held: its agent was stopped while its VMs ran, and no " +
                             "guard stops them");
    }
  }
  return made;
}

// What a lost host may run all the same: what it has reported, and what it was told to start since.
// One that this leader never heard may run anything that is declared so. (rule 14)
std::set<std::string> unproven_on(const ClusterState& cluster, const HostView& lost) {
  std::set<std::string> names;
  for (const Observed& observed : cluster.observed) {
    const bool ran = observed.host == lost.id && observed.presence != Presence::absent;
    if (ran && may_run_on(lost, observed)) {
      names.insert(observed.name.value);
    }
  }
  for (const InFlight& sent : cluster.in_flight) {
    const auto* start =
        sent.action.on == lost.id ? std::get_if<StartVm>(&sent.action.work) : nullptr;
    if (start != nullptr && may_run_on(lost, start->instance)) {
      names.insert(sent.action.instance.value);
    }
  }
  if (lost.inventory_known) return names;
  for (const DesiredResource& desired : cluster.desired) {
    for (const Instance& instance : desired.instances) {
      if (may_run_on(lost, instance)) names.insert(instance.name.value);
    }
  }
  return names;
}

HostTies ties_of(const Leader& leader, const std::vector<HostFacts>& hosts, HostId host) {
  const ClusterState cluster = leader.cluster();
  HostTies ties;
  // Of a witness, which is no part of that world.
  const Report* report = leader.report_of(host);
  ties.heard = std::any_of(hosts.begin(), hosts.end(), [&](const HostFacts& one) {
    return one.id == host && one.state == HostState::alive;
  });
  ties.alive = ties.heard && report != nullptr && report->surveyed && report->hypervisor_answers;
  std::set<std::string> names;
  for (const HostView& view : cluster.hosts) {
    if (view.id != host) continue;
    ties.lost = view.state == HostState::lost;
    ties.known = ties.heard && view.inventory_known;
    ties.alive = ties.known && view.hypervisor_answers;
    if (!ties.lost) continue;
    ties.disks = instances_awaiting(cluster, host);
    names = unproven_on(cluster, view);
    ties.instances.assign(names.begin(), names.end());
    return ties;
  }
  for (const Observed& observed : cluster.observed) {
    const bool there = observed.presence != Presence::absent || observed.overlay;
    if (observed.host == host && there) names.insert(observed.name.value);
  }
  for (const InFlight& sent : cluster.in_flight) {
    if (sent.action.on == host) names.insert(sent.action.instance.value);
  }
  ties.instances.assign(names.begin(), names.end());
  return ties;
}

}  // namespace

Requests::Requests(Executor& executor, EventLog& events, std::string software, std::string host,
                   RequestHooks hooks)
    : executor_(executor),
      events_(events),
      software_(std::move(software)),
      host_(std::move(host)),
      hooks_(std::move(hooks)) {}

// Reads show what this host knows itself, labelled as such; everything else is refused. (rule 21)
void Requests::without_leader(const api::Target& target, const api::Answer& answer) {
  if (target.route == api::Route::status || target.route == api::Route::hosts) {
    return answer(ok(api::to_json(status_view(target))));
  }
  if (target.route == api::Route::events) {
    return answer(ok(api::to_json(events_view(target))));
  }
  answer(api::no_leader(hooks_.who_is_missing()));
}

api::StatusView Requests::status_view(const api::Target& target) const {
  api::StatusView view;
  api::append(*view.mutable_hosts(), hooks_.hosts());
  Leader* leader = hooks_.leader();
  if (leader != nullptr) {
    if (const auto leads = hooks_.leader_view()) *view.mutable_leader() = *leads;
    view.set_brake(leader->brake().reason);
    if (leader->desired().upkeep().maintenance.contains(HostId{})) {
      view.set_maintenance(cluster_in_maintenance(leader->maintenance_left(HostId{})));
    }
  } else {
    view.set_local_view(true);
    view.set_no_leader(hooks_.who_is_missing());
  }
  if (target.route == api::Route::hosts) return view;
  if (leader == nullptr) {
    api::append(*view.mutable_resources(),
                resource_rows(hooks_.local_status(), hooks_.host_facts()));
    return view;
  }
  ClusterState now = leader->cluster();
  api::append(*view.mutable_resources(),
              resource_rows(cierzo::status(now, cierzo::plan(now)), hooks_.host_facts()));
  const Reason reserve = missing_failover_capacity(std::move(now));
  view.set_reserve(reserve.text);
  view.set_reserve_code(to_string(reserve.code));
  return view;
}

void Requests::lead(Leader& leader, const api::ApiRequest& request, const api::Target& target,
                    const api::Answer& answer) {
  switch (target.route) {
    case api::Route::status:
    case api::Route::hosts:
      return answer(ok(api::to_json(status_view(target))));
    case api::Route::events:
      return events(target, answer);
    case api::Route::plan:
      return plan(leader, request.body, answer);
    case api::Route::apply:
      return apply(leader, request, answer);
    case api::Route::stop:
    case api::Route::start:
    case api::Route::remove:
      return ensure(leader, request, target, answer);
    case api::Route::scale:
      return scale(leader, request, target, answer);
    case api::Route::reset:
      return reset(leader, target, request.body, answer);
    case api::Route::outputs:
      return outputs(leader, target, answer);
    case api::Route::images:
      return images(leader, answer);
    case api::Route::disks:
      return answer(ok(api::to_json(list_retained_disks(leader.cluster()))));
    case api::Route::restore_disk:
    case api::Route::abandon_disk:
      return change_disk(leader, request, target, answer);
    case api::Route::purge_disk:
      return purge_disk(leader, request, target, answer);
    case api::Route::history:
      return history(target, answer);
    case api::Route::backup:
      return backup(leader, answer);
    case api::Route::confirm_lost:
      return confirm_lost(leader, request.body, answer);
    case api::Route::members:
      return members(leader, request.body, answer);
    case api::Route::drain:
      return drain(leader, request.body, answer);
    case api::Route::rebalance:
      return rebalance(leader, request.body, answer);
    case api::Route::maintenance:
      return maintenance(leader, request.body, answer);
    case api::Route::hand_over:
      return hand_over(request.body, answer);
    case api::Route::describe:
      return describe(leader, target, answer);
    case api::Route::exec:
    case api::Route::logs:
    case api::Route::console:
      return guest(leader, request, target, answer);
    case api::Route::set_timing:
      return set_timing(request.body, answer);
    case api::Route::invite:
      return invite(request.body, answer);
    case api::Route::join:
      return join(request.body, answer);
    case api::Route::types:
    case api::Route::version:
    case api::Route::health:
    case api::Route::page:
    case api::Route::metrics:
    case api::Route::live:
    case api::Route::recover:
    case api::Route::timing:
      return answer(api::not_found("the leader is not asked for this"));
  }
}

void Requests::write(std::vector<election::CatalogChange> changes, api::ApplyAnswer accepted,
                     const api::Answer& answer) {
  if (changes.empty()) return answer(ok(api::to_json(accepted)));
  // A whole catalog must fit into one message, or no new leader could ever recover it. (rule 5)
  std::size_t bytes = hooks_.catalog_bytes();
  for (const election::CatalogChange& change : changes) {
    bytes += change.key.size() + change.value.value_or("").size();
  }
  if (bytes > catalog_bytes_max) bytes -= forget_history(hooks_.catalog(), changes);
  if (bytes > catalog_bytes_max) {
    return answer(api::refused("the catalog would grow beyond " +
                                   std::to_string(catalog_bytes_max / (1024 * 1024)) + " MiB",
                               {}, "delete resources that are not needed: agentctl delete NAME"));
  }
  store(std::move(changes), api::to_json(accepted), answer);
}

void Requests::store(std::vector<election::CatalogChange> changes, std::string body,
                     const api::Answer& answer) {
  hooks_.write(std::move(changes), answer_when_stored(std::move(body), answer));
}

// An administrator says that these hosts are really down: all of them are noted, or none.
void Requests::confirm_lost(Leader& leader, const std::string& body, const api::Answer& answer) {
  auto parsed = api::from_json<api::ConfirmRequest>(body);
  if (const auto* error = std::get_if<api::JsonError>(&parsed)) {
    return answer(api::usage("the request cannot be read: " + error->text));
  }
  const auto& request = std::get<api::ConfirmRequest>(parsed);
  const std::vector<HostFacts> hosts = hooks_.host_facts();
  Confirmed confirmed = to_confirm({request.hosts().begin(), request.hosts().end()}, hosts);
  if (!confirmed.mistakes.empty()) {
    return answer(api::refused("nothing was changed", std::move(confirmed.mistakes)));
  }
  const api::PlanView then = plan_view(leader.plan_without(confirmed.all), hosts);
  for (const api::ActionRow& row : then.actions()) {
    if (row.action() == "start") *confirmed.view.add_actions() = row;
  }
  std::string text = api::to_json(confirmed.view);
  if (request.dry_run() || confirmed.fresh.empty()) return answer(ok(std::move(text)));
  hooks_.confirm_lost(confirmed.fresh, answer_when_stored(std::move(text), answer));
}

void Requests::members(Leader& leader, const std::string& body, const api::Answer& answer) {
  auto parsed = api::from_json<api::HostChange>(body);
  if (const auto* error = std::get_if<api::JsonError>(&parsed)) {
    return answer(api::usage("the request cannot be read: " + error->text));
  }
  const auto& change = std::get<api::HostChange>(parsed);
  // A host that waits for its vote would get it against the administrator's word: that is forgotten
  // first. (join_tokens.hpp)
  const election::Members known = hooks_.members();
  for (const election::Member& member : known.all()) {
    const std::string waits = vote_key(member.id);
    const bool never =
        change.action() == "set" && change.voter() == "no" && member.name == change.name();
    if (!never || !hooks_.committed().entries.contains(waits)) continue;
    return hooks_.write({{waits, std::nullopt}},
                        [this, body, answer](WriteOutcome outcome, const std::string& why) {
                          Leader* still = hooks_.leader();
                          const bool stored = outcome == WriteOutcome::committed && still;
                          if (stored) return members(*still, body, answer);
                          answer(api::outcome_unknown(why));
                        });
  }
  MembersJudged judged = judge_change(change, hooks_.members(), [&](HostId host) {
    return ties_of(leader, hooks_.host_facts(), host);
  });
  if (!judged.mistakes.empty()) {
    return answer(api::refused(change.action() + " " + change.name() + ": nothing was changed",
                               std::move(judged.mistakes), judged.next));
  }
  api::ApplyAnswer accepted = accepted_answer(change.name(), judged.done);
  api::append(*accepted.mutable_warnings(), judged.warnings);
  if (judged.done == "unchanged") return answer(ok(api::to_json(accepted)));
  hooks_.change_members(std::move(judged.members), judged.leaves,
                        answer_when_stored(api::to_json(accepted), answer));
}

// The mark names the agent's run: only a later start of it ends the mark. (rule 14)
void Requests::hold(HostId host, const std::string& asked_by, const api::Answer& answer) {
  const std::string run = hooks_.held_run(host);
  if (run.empty()) return answer(api::refused("this host has not reported to this leader", {}));
  if (asked_by != run) {
    return answer(api::refused("the agent of this host was started again since", {}));
  }
  // A leader that has just begun does not know yet what runs there: left out, it would be replaced.
  const Leader* leader = hooks_.leader();
  if (leader == nullptr || leader->report_of(host) == nullptr) {
    return answer(api::refused("what runs on this host is not known to this leader yet", {}));
  }
  const HeldRecord held{leader->may_hold(host)};
  // It speaks, so whatever proved its loss is void; left there it would end what is written now.
  write({{election::held_key(host), run},
         {held_instances_key(host), encode_held(held)},
         {election::lost_key(host), std::nullopt}},
        {}, answer);
}

void Requests::hold_self(std::function<void(Hold)> done) {
  const api::Answer answer = [done = std::move(done)](const api::ApiResponse& response) {
    done(response.status == 200                      ? Hold::held
         : response.status == outcome_unknown_status ? Hold::unknown
                                                     : Hold::refused);
  };
  const std::string run = hooks_.own_run();
  if (hooks_.leader() != nullptr) {
    if (const auto view = hooks_.leader_view()) return hold(HostId{view->id()}, run, answer);
  }
  const auto elsewhere = hooks_.leader_elsewhere();
  if (!elsewhere) return answer(api::no_leader(hooks_.who_is_missing()));
  const api::Target target{api::Route::stop, {}, 0, {}};
  forward(*elsewhere, {"HOLD", "/v1/hosts/self", run, 0, 0}, target, answer, executor_.now());
}

}  // namespace cierzo
