#include "monitor/recovery/stopwatch.hpp"

#include <algorithm>
#include <utility>

namespace cierzo {
namespace {

// A guest without an agent and without a health check never shows that it has booted.
constexpr Duration measured_start_max = std::chrono::hours(1);
constexpr Duration usual_failover_length = std::chrono::minutes(5);

// A failing health check does not end a start: a database fails it while it replays its journal.
// The wait for a disk's lock is part of a failover too.
bool is_on_its_way_up(const InstanceStatus& row) {
  if (row.state <= InstanceState::pending)
    return !row.is_faulty || row.reason.code == ReasonCode::disk_conflict;
  return row.state <= InstanceState::running && row.breakers.empty() && !row.cloud;
}

}  // namespace

bool may_be_failing_over(const ClusterState& cluster) {
  return std::ranges::any_of(cluster.hosts, [&](const HostView& host) {
    if (host.added || host.unjoined || host.vacated) return false;
    if (host.state != HostState::lost) return host.state == HostState::unreachable;
    return host.lost_at.has_value() && cluster.now < *host.lost_at + usual_failover_length;
  });
}

void StartStopwatch::note(const Action& action, const ClusterState& cluster) {
  const auto* start = std::get_if<StartVm>(&action.work);
  Watch* watch = find_value(watches_, action.instance);
  if (watch && std::holds_alternative<RunScript>(action.work) &&
      watch->part != RecoveryPart::promotion) {
    watch->part = RecoveryPart::start;
  }
  if (!start && !is_promotion(action.work)) return;
  if (!watch || watch->has_vm) {
    watch = &(watches_[action.instance] = Watch());
    watch->start.began = cluster.now;
  }
  watch->part = !start                            ? RecoveryPart::promotion
                : start->standby == Incarnation{} ? RecoveryPart::boot
                                                  : RecoveryPart::takeover;
  // A rolling update and a drain use the same commands, but after a clean shutdown.
  const bool replaces = watch->part != RecoveryPart::boot || start->replaces;
  if (cluster.find_drill(action.instance) || (replaces && may_be_failing_over(cluster)))
    watch->start.is_failover = true;
}

std::map<InstanceName, MeasuredStart> StartStopwatch::update(
    const ClusterState& cluster, const Plan& plan, const std::vector<ResourceStatus>& status) {
  const Duration elapsed = cluster.now - std::exchange(updated_, cluster.now);
  for (auto& [name, watch] : watches_) {
    if (watch.counts) watch.start.parts[watch.part] += elapsed;
  }
  for (const Action& action : plan.actions) note(action, cluster);
  if (watches_.empty()) return {};
  std::map<InstanceName, Incarnation> booted;
  for (const Observed& seen : cluster.observed) {
    if (seen.presence == Presence::present && seen.is_up() && watches_.contains(seen.name))
      booted[seen.name] = std::max(booted[seen.name], seen.incarnation);
  }
  std::map<InstanceName, MeasuredStart> ended;
  auto before = std::exchange(watches_, {});
  for (std::size_t i = 0; i < cluster.desired.size(); ++i) {
    const std::uint32_t revision = cluster.desired[i].resource->revision;
    for (const InstanceStatus& row : status.at(i).instances) {
      Watch* watch = find_value(before, row.name);
      if (!watch || !is_on_its_way_up(row) || cluster.now > watch->start.began + measured_start_max)
        continue;
      // The time that an administrator needs to correct a manifest is no start time.
      if (std::exchange(watch->revision, revision).value_or(revision) != revision) continue;
      const bool has_vm = row.state >= InstanceState::booting;
      if (has_vm && watch->part == RecoveryPart::promotion) continue;
      if (has_vm) watch->has_vm = true;
      const bool is_up = has_vm && row.incarnation == value_or(booted, row.name);
      const bool awaits_others = row.reason.code == ReasonCode::waiting_for_dependency;
      watch->counts = !awaits_others && row.reason.code != ReasonCode::concurrency_limit;
      if (is_up && (awaits_others || row.state == InstanceState::running))
        watch->part = RecoveryPart::start;
      // The guest may never show that it has booted, so what precedes the boot is returned now.
      if (!is_up && row.serves && watch->start.is_failover && watch->part == RecoveryPart::boot &&
          watch->start.ended == Time{}) {
        watch->start.ended = cluster.now;
        ended[row.name] = watch->start;
        ended[row.name].parts.erase(RecoveryPart::boot);
      }
      if (is_up && row.serves) {
        watch->start.ended = cluster.now;
        watch->start.parts.try_emplace(RecoveryPart::start);
        ended[row.name] = std::move(watch->start);
      } else {
        watches_[row.name] = std::move(*watch);
      }
    }
  }
  return ended;
}

}  // namespace cierzo
