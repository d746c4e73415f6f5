#include "monitor/health/checks.hpp"

#include <algorithm>
#include <bit>
#include <utility>

#include "resources/common/lookup.hpp"
#include "resources/model/restart_policy.hpp"

namespace cierzo {
namespace {

// The restart policy resumes 20 s after a network fault, and must find a newer result by then.
constexpr Duration failing_check_interval_max = std::chrono::seconds(10);
// Dependent roles wait for the end of a boot, which only a check from the host can show.
constexpr Duration booting_check_interval_max = std::chrono::seconds(2);
constexpr Duration extra_check_interval_min = std::chrono::milliseconds(200);

Duration grace_of(const RoleCheck& check) {
  return check.from_host ? check.timeouts.boot : startup_grace;
}

}  // namespace

void Checks::Results::add(bool failed) {
  bits = bits << 1 | static_cast<std::uint32_t>(failed);
  count = std::min(count + 1, results_kept);
}

int Checks::Results::changes() const {
  if (count < 2) return 0;
  const std::uint32_t pairs = (std::uint32_t{1} << (count - 1)) - 1;
  return std::popcount((bits ^ bits >> 1) & pairs);
}

bool Checks::Results::alike(int newest) const {
  const std::uint32_t mask = (std::uint32_t{1} << newest) - 1;
  return count >= newest && ((bits & mask) == 0 || (bits & mask) == mask);
}

void Checks::set_checks(const SetHealthChecks& action, Time now) {
  std::map<RoleName, Monitored> next;
  for (const RoleCheck& check : action.checks) {
    Monitored monitored;
    const Monitored* before = find_value(roles_, check.role);
    if (before != nullptr && before->check.from_host == check.from_host) {
      monitored = *before;
      monitored.in_progress = false;
      // A rollout must not take the passes of the old check for those of the new one.
      if (before->check.text != check.text && monitored.health == Health::passing) {
        monitored.health = Health::unknown;
        monitored.passing_since.reset();
      }
      if (monitored.grace_until != Time{})
        monitored.grace_until += grace_of(check) - grace_of(before->check);
    } else if (check.without_start) {
      monitored.grace_until = now + grace_of(check);
      if (!check.from_host) monitored.starting_since = now;
    }
    monitored.check = check;
    monitored.due = now;
    next.emplace(check.role, std::move(monitored));
  }
  roles_ = std::move(next);
  digest_ = action.digest;
}

void Checks::limit_boot_grace(Time until) {
  for (auto& [role, monitored] : roles_) {
    if (monitored.check.from_host) monitored.grace_until = std::min(monitored.grace_until, until);
  }
}

void Checks::forget(Time now, const std::set<RoleName>& kept) {
  for (auto& [role, monitored] : roles_) {
    if (kept.contains(role)) continue;
    monitored = Monitored{.check = monitored.check, .restarts = monitored.restarts};
    if (monitored.check.without_start) monitored.grace_until = now + grace_of(monitored.check);
    monitored.due = now;
  }
}

void Checks::note_service_start(const RoleName& role, bool because_failing, Time now) {
  const auto found = roles_.find(role);
  if (found == roles_.end()) return;
  Monitored& monitored = found->second;
  if (because_failing) ++monitored.restarts;
  if (!because_failing) monitored.starting_since = now;
  monitored.health = Health::unknown;
  monitored.failures = 0;
  monitored.passing_since.reset();
  monitored.due = now;
}

void Checks::forget_restarts(const RoleName& role) {
  if (Monitored* monitored = find_value(roles_, role)) monitored->restarts = 0;
}

std::vector<RoleCheck> Checks::take_due_checks(const std::set<RoleName>& configured, Time now) {
  std::vector<RoleCheck> due;
  for (auto& [role, monitored] : roles_) {
    if (monitored.in_progress || monitored.next() > now || !configured.contains(role)) continue;
    monitored.in_progress = true;
    monitored.is_extra = now < monitored.due;
    monitored.extra_due.reset();
    due.push_back(monitored.check);
  }
  return due;
}

std::optional<Time> Checks::next_due(const std::set<RoleName>& configured) const {
  std::optional<Time> next;
  for (const auto& [role, monitored] : roles_) {
    if (monitored.in_progress || !configured.contains(role)) continue;
    next = next ? std::min(*next, monitored.next()) : monitored.next();
  }
  return next;
}

std::set<RoleName> Checks::roles_without_start() const {
  std::set<RoleName> names;
  for (const auto& [role, monitored] : roles_) {
    if (monitored.check.without_start) names.insert(role);
  }
  return names;
}

std::set<RoleName> Checks::roles_from_host() const {
  std::set<RoleName> names;
  for (const auto& [role, monitored] : roles_) {
    if (monitored.check.from_host) names.insert(role);
  }
  return names;
}

bool Checks::awaits_boot() const {
  return std::ranges::any_of(roles_, [](const auto& entry) {
    const Monitored& monitored = entry.second;
    return monitored.check.from_host && monitored.check.without_start && !monitored.has_passed;
  });
}

void Checks::record_check_result(const RoleName& role, const Result& result, Time now) {
  const auto found = roles_.find(role);
  if (found == roles_.end() || !found->second.in_progress) return;
  Monitored& monitored = found->second;
  monitored.in_progress = false;
  const bool passed = result.kind == Result::Kind::passed;
  if (passed || !monitored.is_extra) {
    monitored.due = now + monitored.check.every;
    evaluate(monitored, result, now);
  }
  if (passed || monitored.health == Health::failing) monitored.starting_since.reset();
  if (monitored.starting_since && result.kind == Result::Kind::failed) {
    // The success is noticed at most 25 % late.
    monitored.extra_due =
        now + std::clamp<Duration>((now - *monitored.starting_since) / 4, extra_check_interval_min,
                                   booting_check_interval_max);
  }
  if (monitored.health == Health::failing) {
    monitored.due = std::min<Time>(monitored.due, now + failing_check_interval_max);
  } else if (monitored.check.from_host && now < monitored.grace_until) {
    monitored.due = std::min<Time>(monitored.due, now + booting_check_interval_max);
  }
}

void Checks::evaluate(Monitored& monitored, const Result& result, Time now) {
  const bool is_excused = result.kind == Result::Kind::excused;
  const bool failed = result.kind == Result::Kind::failed;
  const bool has_grace = now < monitored.grace_until;
  monitored.excused = is_excused && !has_grace ? monitored.excused + 1 : 0;
  const bool is_in_doubt = monitored.excused >= monitored.check.failures ||
                           (is_excused && monitored.health == Health::failing) ||
                           (is_excused && !has_grace && monitored.unchecked);
  const bool is_unknown = result.kind == Result::Kind::unanswered || is_in_doubt;
  monitored.unchecked = is_unknown && (monitored.check.from_host || is_excused);
  if (is_unknown) {
    monitored.health = Health::unknown;
    monitored.error = result.text;
    monitored.passing_since.reset();
    // The service gets its whole threshold once the host can tell again.
    if (monitored.unchecked) monitored.failures = 0;
    return;
  }
  if (is_excused || (failed && has_grace)) {
    monitored.error = result.text;
    return;
  }
  monitored.has_passed = monitored.has_passed || !failed;
  monitored.grace_until = {};
  monitored.results.add(failed);
  if (failed) {
    ++monitored.failures;
    monitored.error = result.text;
    monitored.passing_since.reset();
  } else {
    monitored.failures = 0;
    monitored.problem = result.problem;
    if (!monitored.passing_since) monitored.passing_since = now;
  }
  if (monitored.flapping ? monitored.results.alike(results_alike)
                         : monitored.results.changes() >= changes_max) {
    monitored.flapping = !monitored.flapping;
    if (!monitored.flapping) monitored.results = {};
  }
  if (monitored.flapping) {
    monitored.health = Health::flapping;
  } else if (!failed) {
    monitored.health = Health::passing;
    monitored.error.clear();
    if (now - *monitored.passing_since >= healthy_time_to_clear_restarts(monitored.restarts))
      monitored.restarts = 0;
  } else if (monitored.failures >= monitored.check.failures) {
    // The threshold also applies to a role that has never passed.
    monitored.health = Health::failing;
  } else if (monitored.health == Health::flapping) {
    monitored.health = Health::unknown;
  }
}

void Checks::discard_running_check(const RoleName& role, Time now) {
  const auto found = roles_.find(role);
  if (found == roles_.end()) return;
  found->second.in_progress = false;
  found->second.due = now;
}

void Checks::describe(std::map<RoleName, RoleObserved>& roles) const {
  for (const auto& [role, monitored] : roles_) {
    RoleObserved& observed = roles[role];
    observed.health = monitored.health;
    // A changing count would cause a new report for every result.
    observed.failures = monitored.flapping ? 0 : monitored.failures;
    observed.restarts = monitored.restarts;
    observed.error = monitored.error;
    observed.problem = monitored.health == Health::passing ? monitored.problem : "";
    observed.unchecked = monitored.unchecked;
    observed.passing_since = monitored.passing_since.value_or(Time{});
  }
}

bool Checks::are_all_roles_stably_healthy(Time now) const {
  return std::ranges::all_of(roles_, [now](const auto& entry) {
    const Monitored& monitored = entry.second;
    // A role that has failed less often than its threshold still counts as passing.
    return monitored.health == Health::passing && monitored.passing_since &&
           now - *monitored.passing_since >= healthy_time_to_clear_restarts(monitored.restarts);
  });
}

}  // namespace cierzo
