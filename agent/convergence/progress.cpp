#include "agent/convergence/progress.hpp"

#include <algorithm>
#include <utility>

#include "agent/convergence/rows.hpp"
#include "agent/proto/json.hpp"
#include "resources/model/reason.hpp"
#include "resources/model/restart_policy.hpp"

namespace cierzo::convergence {
namespace {

bool has_goal(const api::ResourceRow& resource, Ensure goal) {
  if (goal == Ensure::running) return resource.ensure() == api::DesiredState::running;
  return resource.ensure() ==
         (goal == Ensure::stopped ? api::DesiredState::stopped : api::DesiredState::absent);
}

bool has_reached(const api::ResourceRow& resource, Ensure goal) {
  // A resource that is to run is stopped if a user has stopped each of its instances.
  return goal != Ensure::absent && has_goal(resource, goal) &&
         (resource.state() == api::ResourceState::stopped ||
          (goal == Ensure::running && resource.state() == api::ResourceState::running));
}

bool awaits_resize(const api::InstanceRow& instance) {
  const ReasonCode code = parse_reason_code(instance.reason_code());
  return code == ReasonCode::resize_pending || code == ReasonCode::resize_blocked ||
         code == ReasonCode::hardware_refused;
}

bool is_stopped_by_user(const api::InstanceRow& instance) {
  return parse_reason_code(instance.reason_code()) == ReasonCode::stopped_by_user;
}

bool has_service_problem(const api::InstanceRow& instance) {
  return parse_reason_code(instance.reason_code()) == ReasonCode::service_problem;
}

// True if the reason is something that no wait changes, and that does not fail a command.
bool needs_warning(const api::InstanceRow& instance) {
  return has_service_problem(instance) ||
         parse_reason_code(instance.reason_code()) == ReasonCode::guest_unobserved;
}

// True when cloud-init has failed, or the guest has not come up within its boot_timeout.
bool has_failed_to_boot(const api::InstanceRow& instance) {
  const ReasonCode code = parse_reason_code(instance.reason_code());
  return code == ReasonCode::cloud_init_failed ||
         (instance.state() == api::InstanceState::booting &&
          (instance.overdue() || code == ReasonCode::guest_unresponsive));
}

// A standby that follows a failed one has a reason, and is not awaited.
bool awaits_standby(const api::InstanceRow& instance) {
  return instance.standby().state() == "booting" && instance.standby().reason().empty();
}

// True when nothing is left to wait for but replicas that cannot be made.
bool lacks_only_replicas(const api::ResourceRow& resource) {
  const auto is_blocked = [](const api::InstanceRow& instance) {
    return instance.replication().blocked();
  };
  const auto syncs = [](const api::InstanceRow& instance) {
    return instance.replication().state() == api::SyncState::syncing;
  };
  const auto is_done = [](const api::InstanceRow& instance) {
    return (is_serving(instance) && !has_failed_to_boot(instance)) || is_stopped_by_user(instance);
  };
  const auto& all = resource.instances();
  return std::ranges::any_of(all, is_blocked) && std::ranges::all_of(all, is_done) &&
         std::ranges::none_of(all, syncs);
}

// Names the step of a disk's replication that gets a line: its state, or a quarter of its sync. The
// result is empty for a disk that is about to get a replica.
std::string replication_step(const api::ReplicationRow& disk) {
  if (disk.state() == api::SyncState::degraded) return disk.blocked() ? "blocked" : "";
  if (disk.state() != api::SyncState::syncing) return api::word(disk.state());
  const int quarter =
      disk.total_bytes() == 0 ? 0 : static_cast<int>(4 * disk.done_bytes() / disk.total_bytes());
  return disk.syncing_to() + " " + std::to_string(std::min(quarter, 3));
}

bool is_at_goal(const api::InstanceRow& instance, Ensure goal) {
  // A deleted instance may still wait for a host to report that its disk is gone.
  if (goal == Ensure::absent && !instance.reason().empty()) return false;
  if (goal != Ensure::running) return is_down(instance);
  if (is_stopped_by_user(instance)) return true;
  return is_serving(instance) && !awaits_resize(instance) && !has_failed_to_boot(instance) &&
         (!instance.has_replication() || instance.replication().state() == api::SyncState::in_sync);
}

bool has_only_service_problems(const api::ResourceRow& resource, Ensure goal) {
  return goal == Ensure::running && has_goal(resource, goal) &&
         resource.state() == api::ResourceState::degraded &&
         std::ranges::any_of(resource.instances(), has_service_problem) &&
         std::ranges::all_of(resource.instances(), [goal](const api::InstanceRow& instance) {
           return is_at_goal(instance, goal);
         });
}

// How long a stop waits for a lost host, which may only have a glitch.
constexpr Duration lost_host_timeout = std::chrono::seconds(10);

// True for a released VM on a lost host. (rule 35: release from self-fencing)
bool needs_confirmed_loss(const api::InstanceRow& instance) {
  return instance.state() == api::InstanceState::unknown &&
         parse_reason_code(instance.reason_code()) == ReasonCode::disk_unavailable;
}

// Returns "myweb-server-1: booting on node2". The reason replaces the words "pending" and "absent".
std::string progress_line(const api::InstanceRow& instance, const std::string& reason) {
  if (is_down(instance) && instance.state() != api::InstanceState::stopped && !reason.empty())
    return shown_name(instance) + ": " + reason;
  return shown_name(instance) + ": " + api::word(instance.state()) +
         prefixed(" on ", instance.host()) + prefixed(": ", reason);
}

}  // namespace

// The count begins again under a new leader.
void Progress::update_repairs(const api::InstanceRow& instance, std::vector<std::string>& lines) {
  std::uint32_t& last =
      repair_counts_.try_emplace(instance.name(), instance.repair_count()).first->second;
  if (std::exchange(last, instance.repair_count()) == instance.repair_count() ||
      instance.repair_count() == 0)
    return;
  repairs_.push_back(instance.last_repair());
  lines.push_back("warning: " + instance.last_repair());
}

void Progress::update_warning(const api::InstanceRow& instance, std::vector<std::string>& lines) {
  if (!needs_warning(instance)) return;
  const std::string text = shown_name(instance) + ": " + instance.reason();
  if (std::ranges::contains(warnings_, text)) return;
  warnings_.push_back(text);
  lines.push_back("warning: " + text);
}

// The reason of a slow boot has advice and the end of the console.
void Progress::update_slow_boot(const api::InstanceRow& instance, Duration elapsed,
                                std::vector<std::string>& lines) {
  if (instance.state() != api::InstanceState::booting || has_failed_to_boot(instance)) {
    next_boot_line_.erase(instance.name());
    return;
  }
  Duration& due =
      next_boot_line_.try_emplace(instance.name(), elapsed + usual_boot_time).first->second;
  if (elapsed < due) return;
  due = elapsed + usual_boot_time;
  lines.push_back(progress_line(instance, instance.reason()));
}

void Progress::update_disk(const api::InstanceRow& instance, std::vector<std::string>& lines) {
  if (!instance.has_replication()) return;
  const api::ReplicationRow& disk = instance.replication();
  const std::string step = replication_step(disk);
  const auto [last, first] = disk_steps_.try_emplace(instance.name());
  // A sync that has no size has not begun, or has just caught up.
  const bool repeats = disk.total_bytes() == 0 && disk.state() == api::SyncState::syncing &&
                       last->second.starts_with(disk.syncing_to() + " ");
  if (step.empty() || step == last->second || repeats) return;
  last->second = step;
  if (first && disk.state() == api::SyncState::in_sync) return;
  lines.push_back(shown_name(instance) + ": disk is " + describe_replication(disk));
}

void Progress::update_standby(const api::InstanceRow& instance, std::vector<std::string>& lines) {
  const api::StandbyRow& standby = instance.standby();
  if (!instance.has_standby() || (standby.state() == "missing" && !standby.blocked())) return;
  const auto [last, first] = standby_states_.try_emplace(instance.name());
  if (last->second == standby.state()) return;
  last->second = standby.state();
  if (first && standby.state() == "ready") return;
  lines.push_back(shown_name(instance) + ": standby is " + describe_standby(standby));
}

void Progress::update_resource(const api::ResourceRow& resource, Duration elapsed,
                               std::vector<std::string>& lines) {
  const Ensure goal = goals_.at(resource.name());
  if (has_goal(resource, goal)) {
    goal_was_shown_.insert(resource.name());
  } else if (goal_was_shown_.contains(resource.name())) {
    superseded_ = resource.name();
  }
  for (const api::InstanceRow& instance : resource.instances()) {
    update_repairs(instance, lines);
    std::string& last = states_[instance.name()];
    const std::string reason = needs_warning(instance) ? "" : notable_reason(instance);
    // The first state is no transition if it is the goal, or if the VM is just about to be started.
    const bool unremarkable = is_at_goal(instance, goal) ||
                              (instance.state() == api::InstanceState::pending && reason.empty());
    const bool has_cloud_error =
        parse_reason_code(instance.reason_code()) == ReasonCode::cloud_error;
    const std::string state =
        awaits_resize(instance) || has_cloud_error || has_failed_to_boot(instance)
            ? instance.reason_code()
            : api::word(instance.state());
    if (last != state && !(last.empty() && unremarkable))
      lines.push_back(progress_line(instance, reason));
    last = state;
    if (goal == Ensure::running) update_disk(instance, lines);
    update_standby(instance, lines);
    update_slow_boot(instance, elapsed, lines);
    if (goal == Ensure::running) update_warning(instance, lines);
    ++total_;
    done_ += is_at_goal(instance, goal) ? 1 : 0;
  }
  if (resource.state() != api::ResourceState::stopped) stopped_.erase(resource.name());
  if (resource.state() == api::ResourceState::stopped && goal == Ensure::running)
    stopped_.insert(resource.name());
  // The resource's state decides, because it also covers health checks, drains and stray VMs.
  const bool boots_standby =
      needs_replicas_ && std::ranges::any_of(resource.instances(), awaits_standby);
  const bool is_done = has_reached(resource, goal) || has_only_service_problems(resource, goal);
  if ((is_done && !boots_standby) || (!needs_replicas_ && lacks_only_replicas(resource))) return;
  open_[resource.name()] = {
      boots_standby ? "waiting for a standby to boot" : api::word(resource.state()),
      resource.instances()};
  if (!resource.quarantine().empty()) {
    is_quarantined_ = true;
    failure_ = resource.name() + " is quarantined: " + resource.quarantine();
  }
  for (const api::InstanceRow& instance : resource.instances()) {
    if (instance.state() == api::InstanceState::rescue && has_goal(resource, goal) &&
        elapsed >= failure_timeout)
      failure_ = shown_name(instance) + " is in rescue: " + instance.reason();
  }
  const bool has_failed = resource.state() == api::ResourceState::failed;
  const bool has_stopped =
      std::ranges::any_of(resource.instances(), [](const api::InstanceRow& instance) {
        return instance.state() == api::InstanceState::failed || has_failed_to_boot(instance) ||
               parse_reason_code(instance.reason_code()) == ReasonCode::update_stopped;
      });
  if (!has_failed && !has_stopped && !lacks_only_replicas(resource)) {
    failed_since_.erase(resource.name());
    return;
  }
  const auto [since, first] = failed_since_.emplace(resource.name(), elapsed);
  if (elapsed - since->second < failure_timeout) return;
  // The failure may be that of the previous revision, whose script has yet to end.
  const auto is_retried = [](const api::InstanceRow& instance) {
    return instance.state() == api::InstanceState::failed &&
           parse_reason_code(instance.reason_code()) == ReasonCode::action_in_progress;
  };
  if (!has_failed && std::ranges::any_of(resource.instances(), is_retried)) return;
  failure_ = has_failed    ? "a resource has been in the failed state for a minute"
             : has_stopped ? "an instance has been failing for a minute"
                           : "the VMs are running, but a disk has had no replica for a minute";
}

std::vector<std::string> Progress::update(const api::StatusView& status, Duration elapsed) {
  std::vector<std::string> lines;
  open_.clear();
  done_ = total_ = 0;
  for (const auto& [name, goal] : goals_) {
    if (const api::ResourceRow* row = find_named(status.resources(), name)) {
      update_resource(*row, elapsed, lines);
    } else if (goal == Ensure::running) {  // A missing resource counts as stopped and as deleted.
      open_[name] = {"not in the catalog"};
    }
  }
  // A UPS script must not spend its battery on a host that is dead.
  const auto is_stuck = [this](const auto& entry) {
    const auto& all = entry.second.instances;
    const auto stuck = std::ranges::count_if(all, needs_confirmed_loss);
    return goals_.at(entry.first) != Ensure::running && stuck > 0 &&
           stuck + std::ranges::count_if(all,
                                         [](const auto& instance) { return is_down(instance); }) ==
               all.size();
  };
  if (elapsed >= lost_host_timeout && !open_.empty() && std::ranges::all_of(open_, is_stuck))
    failure_ = "a VM may still run on a lost host, and all others are stopped";
  return lines;
}

std::string Progress::summary() const {
  std::string out = std::to_string(done_) + " of " + std::to_string(total_) + " done";
  for (const auto& [name, pending] : open_) {
    for (const api::InstanceRow& instance : pending.instances) {
      if (is_at_goal(instance, goals_.at(name))) continue;
      return out + "; " + progress_line(instance, notable_reason(instance));
    }
    out += "; " + name + ": " + pending.state;
  }
  return out;
}

std::vector<std::string> Progress::open() const {
  std::vector<std::string> out;
  for (const auto& [name, pending] : open_) {
    const std::size_t before = out.size();
    for (const api::InstanceRow& instance : pending.instances) {
      if (!is_at_goal(instance, goals_.at(name))) {
        out.push_back(progress_line(instance, instance.reason()));
      }
    }
    if (out.size() == before) out.push_back(name + ": " + pending.state);
  }
  return out;
}

}  // namespace cierzo::convergence
