#include "monitor/notifications/incidents.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <cstdlib>

#include "resources/common/backoff.hpp"
#include "resources/common/text.hpp"
#include "resources/model/restart_policy.hpp"
#include "resources/reconciler/plan.hpp"
#include "resources/reconciler/predicates.hpp"
#include "resources/storage/promotion.hpp"

namespace cierzo::notify {
namespace {

constexpr std::size_t series_max = 200;
constexpr std::int64_t same_id_seconds = 60, series_ends_seconds = 3600;
constexpr Backoff repeat_backoff{std::chrono::minutes(1), std::chrono::hours(6)};

bool may_follow_incident(const ActionSpec& work) {
  if (const auto* reset = std::get_if<ResetVm>(&work)) return reset->request.empty();
  if (const auto* script = std::get_if<RunScript>(&work)) return script->repairs;
  return std::holds_alternative<StartVm>(work) || is_promotion(work);
}

Incident crash_incident(const InstanceName& name, const Incarnation& vm, const std::string& place) {
  return {"crash/" + name.value, name.value + " " + place + " has crashed or powered itself off",
          to_string(vm), true};
}

bool ends_or_replaces_vm(const ActionSpec& work) {
  return std::holds_alternative<StopVm>(work) || std::holds_alternative<MigrateVm>(work) ||
         std::holds_alternative<FenceVm>(work) || std::holds_alternative<StartVm>(work) ||
         is_promotion(work);
}

// `vm` is the instance's newest VM, or what it has left.
std::optional<Incident> incident_behind(const Action& action, const Observed& vm,
                                        const std::string& place) {
  const std::string& name = action.instance.value;
  const std::string id = to_string(vm.incarnation), subject = name + " " + place;
  if (const auto* reset = std::get_if<ResetVm>(&action.work)) {
    const char* cause = !reset->hung     ? "health check fails"
                        : vm.left_frozen ? "guest has stayed frozen"
                                         : "guest hangs";
    return Incident{"reset/" + name, subject + " is reset, because its " + cause,
                    fmt::format("{}/{}/{}", id, vm.hangs.count, vm.resets)};
  }
  if (const auto* script = std::get_if<RunScript>(&action.work)) {
    const std::string& role = script->role.value;
    return Incident{"restart/" + name + "/" + role,
                    "service " + role + " of " + subject + " has failed and is restarted",
                    fmt::format("{}/{}", id, role_of(vm, script->role).restarts)};
  }
  if (vm.presence != Presence::absent) return std::nullopt;
  if (vm.crashed) return crash_incident(action.instance, vm.incarnation, place);
  const auto* start = std::get_if<StartVm>(&action.work);
  if (!start || !start->new_disk || !is_restart_policy_exhausted(vm)) return std::nullopt;
  return Incident{"replace/" + name, subject + " stays unhealthy and is replaced", id, true};
}

// The incident's text does not follow the sync, because a changed incident would count as a new
// one.
Incident slow_replica_incident(const ClusterState& cluster, const InstanceName& name,
                               const FormerCopy& copy) {
  const HostView* host = find_by(cluster.hosts, &HostView::id, copy.host);
  return {"slow-replica/" + name.value,
          name.value + " has dropped its slow replica" + (host ? " on " + host->name : "") +
              ", and lacks a copy until a new one is in sync",
          std::to_string(copy.generation), true};
}

}  // namespace

std::vector<Incident> find_incidents(const ClusterState& cluster, const Plan& plan,
                                     std::int64_t now) {
  std::vector<Incident> found;
  for (const Action& action : plan.actions) {
    if (!may_follow_incident(action.work) || cluster.is_temporary(action.instance)) continue;
    const Observed* vm = find_value(cluster.cloud.vms, action.instance);
    for (const Observed& seen : cluster.observed) {
      if (seen.name == action.instance && (!vm || seen.incarnation > vm->incarnation)) vm = &seen;
    }
    if (vm == nullptr) continue;
    const HostView* host = find_by(cluster.hosts, &HostView::id, vm->host);
    if (const auto incident =
            incident_behind(action, *vm, host ? "on " + host->name : "in a cloud"))
      found.push_back(*incident);
  }
  for (const Observed& seen : cluster.observed) {
    if (seen.disk_closed && !cluster.is_temporary(seen.name)) {
      found.push_back({"closed-disk/" + seen.name.value,
                       seen.name.value + " has lost access to its disk",
                       to_string(seen.incarnation), true});
    }
    if (seen.watchdog_reset.empty()) continue;
    found.push_back({"watchdog/" + seen.name.value, seen.name.value + " was reset by its watchdog",
                     seen.watchdog_reset, true});
  }
  for (const auto& [name, record] : cluster.disk_records) {
    if (const FormerCopy* copy = find_slow_copy(record.replication))
      found.push_back(slow_replica_incident(cluster, name, *copy));
  }
  for (const auto& [name, scrub] : cluster.jobs.scrubs) {
    if (scrub.repaired_blocks == 0 || now - scrub.finished_at >= series_ends_seconds) continue;
    found.push_back({"repair/" + name.value,
                     "a scrub has repaired " + counted(scrub.repaired_blocks, "block") +
                         " of the disk of " + name.value,
                     std::to_string(scrub.finished_at), true});
  }
  return found;
}

std::vector<Incident> UnwatchedCrashes::take(const ClusterState& cluster, const Plan& plan,
                                             const std::map<HostId, AgentRun>& agents) {
  for (const Observed& seen : cluster.observed) {
    const AgentRun* agent = find_value(agents, seen.host);
    if (agent && seen.presence == Presence::present && seen.arrival == Arrival::no)
      vms_[seen.name] = {seen.host, seen.incarnation, *agent};
  }
  std::vector<Incident> found;
  std::erase_if(vms_, [&](const auto& entry) {
    const Vm& vm = entry.second;
    const AgentRun* agent = find_value(agents, vm.host);
    if (!agent || agent->process == vm.agent.process) return false;
    const HostView* host = find_by(cluster.hosts, &HostView::id, vm.host);
    if (!host || host->state != HostState::online || !host->inventory_known) return false;
    const auto may_exist = [&](const Observed& seen) {
      return seen.name == entry.first && seen.presence != Presence::absent;
    };
    if (std::ranges::any_of(cluster.observed, may_exist)) return false;
    if (agent->boot == vm.agent.boot && !cluster.is_temporary(entry.first))
      found.push_back(crash_incident(entry.first, vm.incarnation, "on " + host->name));
    return true;
  });
  const auto note = [this](const Action& action) {
    if (ends_or_replaces_vm(action.work)) vms_.erase(action.instance);
  };
  std::ranges::for_each(plan.actions, note);
  std::ranges::for_each(cluster.in_flight, note, &InFlight::action);
  return found;
}

// A wall clock that is set back must not hold a message.
bool IncidentSeries::is_due(std::int64_t now) const {
  return unsent > 0 && (messages == 0 || std::chrono::seconds(std::abs(now - sent_at)) >=
                                             repeat_backoff.after(messages));
}

void IncidentLog::add(const Incident& incident, std::int64_t now) {
  std::erase_if(series, [now](const auto& entry) {
    return entry.second.unsent == 0 && std::abs(now - entry.second.seen_at) > series_ends_seconds;
  });
  const bool fits = series.size() < series_max || series.contains(incident.key);
  const Incident next =
      fits ? incident : Incident{"other", "another VM has crashed or is repaired"};
  IncidentSeries& key_series = series[next.key];
  const bool is_known = fits && key_series.last == next &&
                        (next.is_id_unique || std::abs(now - key_series.seen_at) < same_id_seconds);
  if (!is_known) ++key_series.unsent;
  key_series.last = next;
  key_series.seen_at = now;
}

void IncidentLog::note_sent(const IncidentSeries& sent, std::int64_t now) {
  IncidentSeries* key_series = find_value(series, sent.last.key);
  if (key_series == nullptr) return;
  key_series->unsent -= std::min(key_series->unsent, sent.unsent);
  key_series->sent_at = now;
  ++key_series->messages;
}

}  // namespace cierzo::notify
