#include "monitor/recovery/timeline.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "resources/desired/guest_needs.hpp"
#include "resources/model/late_writes.hpp"
#include "resources/model/restart_policy.hpp"
#include "resources/scheduler/reservations.hpp"

namespace cierzo {

std::string to_string(RecoveryPart part) {
  constexpr std::array names = {"lease",     "fencing", "delay",    "queue",
                                "promotion", "boot",    "takeover", "start"};
  return names.at(static_cast<std::size_t>(part));
}

std::string to_string(const RecoveryStep& step) {
  const std::string& name = step.instance.value;
  if (step.part == RecoveryPart::lease) return "the host lease";
  if (step.part == RecoveryPart::delay) return "the failover_delay of " + name;
  if (step.part == RecoveryPart::queue) return "the wait of " + name + " for its turn";
  if (step.part == RecoveryPart::start) return "the service start of " + name;
  return "the " + to_string(step.part) + " of " + name;
}

Duration RecoveryTimeline::length() const {
  Duration sum{};
  for (const RecoveryStep& step : steps) sum += step.length.value_or(Duration{});
  return sum;
}

bool RecoveryTimeline::keep_worst(const RecoveryTimeline& other) {
  if (state == State::never) return false;
  const bool is_longer = other.state == State::never || other.length() > length();
  if (is_longer) steps = other.steps;
  if (other.state > state || (other.state == state && is_longer)) {
    state = other.state;
    reason = other.reason;
    drill_host = other.drill_host;
  }
  return is_longer;
}

// Lays out the starts that follow one loss, by the planner's rules for dependencies and boot slots.
class RecoveryPredictor::Schedule {
 public:
  struct Outage {
    const Entry* entry = nullptr;
    // The parts that it has to pass, of `fencing` and the measured ones.
    std::map<RecoveryPart, std::optional<Duration>> parts{};
    const HostView* to = nullptr;  // The host whose boot slot it needs. Null in a measurement.
    Duration queued{};             // In a measurement: the time before the first command.
    std::optional<RecoveryTimeline> timeline{};
  };

  explicit Schedule(const RecoveryPredictor& predictor)
      : predictor_(predictor), cluster_(predictor.cluster_) {}

  Outage& add(const Entry& entry) {
    Outage& outage = outages_[entry.order];
    outage.entry = &entry;
    for (const RoleName& role : entry.instance->roles)
      by_role_[{entry.desired, entry.instance->seat, role}].push_back(&outage);
    return outage;
  }

  std::map<ResourceName, RecoveryTimeline> finish() {
    for (auto& [order, outage] : outages_) lay_out(outage);
    std::map<ResourceName, RecoveryTimeline> all;
    for (const auto& [role, outages] : by_role_)
      all[std::get<0>(role)->resource->name].keep_worst(await_role(role));
    return all;
  }

 private:
  RecoveryTimeline await_role(const SeatRole& role) {
    const auto* lost = find_value(by_role_, role);
    if (!lost) return {};
    if (!std::get<0>(role)->type->role(std::get<2>(role))->allow_partial) {
      RecoveryTimeline last;
      for (Outage* outage : *lost) last.keep_worst(lay_out(*outage));
      return last;
    }
    const auto runs = [](const Outage* outage) { return outage->entry->runs; };
    if (value_or(predictor_.running_, role) > std::ranges::count_if(*lost, runs)) return {};
    return lay_out(*std::ranges::min(*lost, {}, [this](Outage* outage) {
      return std::pair(lay_out(*outage).state, lay_out(*outage).length());
    }));
  }

  // A drill measures neither a fence agent nor the boot of a guest that never answers.
  [[nodiscard]] RecoveryTimeline describe_unmeasured(const RecoveryStep& step) const {
    RecoveryTimeline unknown{RecoveryTimeline::State::unknown,
                             to_string(step) + " has not been measured"};
    const Observed* vm = predictor_.index_.may_run(step.instance);
    if (!vm || step.part == RecoveryPart::fencing) return unknown;
    if (vm->is_up() || step.part == RecoveryPart::promotion) {
      unknown.drill_host = predictor_.index_.host_name(vm->host);
    } else {
      unknown.reason += ", which needs an answer from a guest agent or a health check";
    }
    return unknown;
  }

  // Returns when a boot can begin, and keeps its slots for as long as BootSlots would.
  Duration take_boot_slots(const HostView& host, Duration at, Duration boot) {
    const auto await = [&](std::multiset<Duration>& ends, int limit) {
      if (limit > 0 && std::ssize(ends) >= limit)
        at = std::max(at, ends.extract(ends.begin()).value());
    };
    await(host_slots_[host.id], cluster_.policy.host_starts_max);
    await(cluster_slots_, cluster_.policy.starts_max);
    host_slots_[host.id].insert(at + std::min(boot, busy_boot_time));
    cluster_slots_.insert(at + std::min(boot, usual_boot_time));
    return at;
  }

  const RecoveryTimeline& lay_out(Outage& outage) {
    if (outage.timeline) return *outage.timeline;
    // The empty timeline ends the recursion, since VMs with several roles form cycles.
    outage.timeline.emplace();
    const DesiredResource& desired = *outage.entry->desired;
    const Instance& instance = *outage.entry->instance;
    RecoveryTimeline path, dependencies;
    for (const RoleName& role : instance.roles) {
      for (const RoleName& before : desired.type->role(role)->after)
        dependencies.keep_worst(await_role({&desired, instance.seat, before}));
    }
    if (dependencies.state == RecoveryTimeline::State::never)
      return *outage.timeline = dependencies;
    const auto wait = [&](RecoveryPart part, Duration length) {
      if (length > Duration::zero()) path.steps.push_back({instance.name, part, length});
    };
    const auto pass = [&](RecoveryPart part) {
      const std::optional<Duration>* length = find_value(outage.parts, part);
      if (!length) return;
      path.steps.push_back({instance.name, part, *length});
      if (!length->has_value()) path.keep_worst(describe_unmeasured(path.steps.back()));
    };
    const std::optional<Duration>* boot = find_value(outage.parts, RecoveryPart::boot);
    wait(RecoveryPart::lease, cluster_.recovery.time_to_loss);
    // A VM that is known to be dead cannot resume, so nothing waits for its host.
    // (rule 33: failover delay)
    if (outage.parts.contains(RecoveryPart::fencing)) {
      pass(RecoveryPart::fencing);
    } else if (storage_traits(instance.disk).needs_fencing ||
               fails_over_with_external_disks(instance)) {
      wait(RecoveryPart::fencing, cluster_.recovery.time_to_disk_release);
    } else if (!outage.parts.contains(RecoveryPart::takeover)) {
      wait(RecoveryPart::delay, instance.failover_delay.value_or(cluster_.failover_delay));
    }
    pass(RecoveryPart::promotion);
    Duration turn = path.length() + outage.queued;
    if (starts_services_at_boot(desired, instance)) path.keep_worst(dependencies);
    if (boot && outage.to)
      turn = take_boot_slots(*outage.to, path.length(), boot->value_or(Duration{}));
    wait(RecoveryPart::queue, turn - path.length());
    pass(RecoveryPart::takeover);
    pass(RecoveryPart::boot);
    const auto has_script = [&](const RoleName& role) {
      return desired.type->role(role)->start.has_value();
    };
    if (std::ranges::any_of(instance.roles, has_script)) path.keep_worst(dependencies);
    pass(RecoveryPart::start);
    return *outage.timeline = std::move(path);
  }

  const RecoveryPredictor& predictor_;
  const ClusterState& cluster_;
  std::map<std::size_t, Outage> outages_;  // By Entry::order.
  std::map<SeatRole, std::vector<Outage*>> by_role_;
  std::map<HostId, std::multiset<Duration>> host_slots_;  // When each taken slot becomes free.
  std::multiset<Duration> cluster_slots_;
};

RecoveryPredictor::RecoveryPredictor(const ClusterState& cluster)
    : cluster_(cluster), index_(cluster) {
  std::size_t order = 0;
  for (const std::size_t resource : resource_indexes_by_priority(cluster.desired)) {
    const DesiredResource& desired = cluster.desired[resource];
    for (const Instance& instance : desired.instances) {
      if (cluster.desired_state_of(desired, instance.name) != Ensure::running) continue;
      const Observed* vm = index_.may_run(instance.name);
      const auto fails = [](const auto& role) { return role.second.health == Health::failing; };
      const bool runs =
          vm && vm->run == RunState::running && std::ranges::none_of(vm->roles, fails);
      entries_[instance.name] = {&desired, &instance, order++, runs};
      for (const RoleName& role : instance.roles)
        running_[{&desired, instance.seat, role}] += runs ? 1 : 0;
    }
  }
}

std::optional<Duration> RecoveryPredictor::recall(const Entry& entry, RecoveryPart part) const {
  const RecoveryHistory* history = cluster_.recovery.history.get();
  if (!history) return std::nullopt;
  const Resource& resource = *entry.desired->resource;
  const Instance& own = *entry.instance;
  if (const auto length = history->find(resource, own, part)) return length;
  const auto [longest, is_new] =
      role_times_.try_emplace(std::tuple(entry.desired, own.roles.front(), own.image, part));
  if (!is_new) return longest->second;
  for (const Instance& other : entry.desired->instances) {
    if (other.roles.front() == own.roles.front() && other.image == own.image)
      longest->second = std::max(longest->second, history->find(resource, other, part));
  }
  return longest->second;
}

std::map<ResourceName, RecoveryTimeline> RecoveryPredictor::predict(
    const std::vector<LossEffect>& effects) const {
  using State = RecoveryTimeline::State;
  Schedule schedule(*this);
  for (const LossEffect& effect : effects) {
    const Entry* entry = find_value(entries_, effect.instance);
    if (!entry || effect.kind == LossEffect::Kind::degraded) continue;
    const Instance& instance = *entry->instance;
    const std::string& name = instance.name.value;
    Schedule::Outage& outage = schedule.add(*entry);
    outage.to = find_by(cluster_.hosts, &HostView::name, effect.to);
    if (effect.to.empty()) {
      outage.timeline =
          RecoveryTimeline{State::never, name + " would stay down (" + effect.reason + ")"};
    } else if (!outage.to) {
      outage.timeline = RecoveryTimeline{State::unknown, name + " would start in " + effect.to};
    }
    const auto need = [&](RecoveryPart part) { outage.parts[part] = recall(*entry, part); };
    if (effect.needs_power_fencing) outage.parts[RecoveryPart::fencing] = std::nullopt;
    if (storage_traits(instance.disk).replicated) need(RecoveryPart::promotion);
    need(effect.uses_standby ? RecoveryPart::takeover : RecoveryPart::boot);
    need(RecoveryPart::start);
  }
  return schedule.finish();
}

RecoveryTimeline RecoveryPredictor::measure(const std::set<InstanceName>& instances,
                                            Time gone_at) const {
  const RecoveryHistory* history = cluster_.recovery.history.get();
  Schedule schedule(*this);
  for (const InstanceName& name : instances) {
    const Entry* entry = find_value(entries_, name);
    if (!entry) continue;
    Schedule::Outage& outage = schedule.add(*entry);
    const MeasuredStart* start = history ? find_value(history->last_starts, name) : nullptr;
    if (start && start->ended >= gone_at) {
      outage.parts.insert(start->parts.begin(), start->parts.end());
      // The VM runs, but nothing has shown the end of its boot.
      if (!start->parts.contains(RecoveryPart::start)) outage.parts.try_emplace(RecoveryPart::boot);
      outage.queued = start->began - gone_at;
      // A drill kills the VM itself, so it says nothing about the fence agent.
      if (entry->instance->on_isolation == OnIsolation::ignore ||
          !find_late_write_source(cluster_, *entry->instance).empty())
        outage.parts[RecoveryPart::fencing] = std::nullopt;
    } else {
      outage.timeline =
          RecoveryTimeline{RecoveryTimeline::State::unknown,
                           "the leader has not seen the whole start of " + name.value};
    }
  }
  const auto all = schedule.finish();
  return all.empty() ? RecoveryTimeline{RecoveryTimeline::State::unknown, "no VM was started"}
                     : all.begin()->second;
}

}  // namespace cierzo
