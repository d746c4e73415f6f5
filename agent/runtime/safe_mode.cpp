#include "agent/runtime/safe_mode.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <sstream>
#include <utility>

#include "resources/common/text.hpp"

namespace cierzo {
namespace {

constexpr Duration safe_period_min = std::chrono::seconds(15);
constexpr Duration safe_period_max = std::chrono::minutes(8);
constexpr Duration relapse_within = std::chrono::minutes(1);
// A death without a note may be the work of an administrator, so it takes more of those.
constexpr int crashes_max = 3, kills_max = 5;

}  // namespace

void SafeMode::enter(Time now, std::string reason) {
  if (is_on(now)) return;
  const bool is_relapse = now < until_ + relapse_within;
  length_ =
      is_relapse ? std::clamp(2 * length_, safe_period_min, safe_period_max) : safe_period_min;
  until_ = now + length_;
  reason_ = std::move(reason);
}

std::string SafeMode::describe(Time now) const {
  if (!is_on(now)) return {};
  return "its agent is in safe mode for " + format_duration(length_) + ", because " + reason_;
}

CrashHistory CrashHistory::after(const std::string& text, const std::string& note,
                                 const std::string& boot, Time now) {
  std::istringstream stored(text), noted(note);
  std::string its_boot, earlier_subject;
  Duration::rep started = 0, until = 0, length = 0;
  CrashHistory made{now};
  if (!(stored >> its_boot >> started >> made.deaths >> until >> length) || its_boot != boot)
    return {now};
  std::getline(stored >> std::ws, earlier_subject);
  for (std::string* line :
       {&made.last.cause, &made.last.kind, &made.last.subject, &made.last.route})
    std::getline(noted, *line);
  made.deaths = now < Time(std::max(started, until)) + relapse_within ? made.deaths + 1 : 1;
  made.is_repeated = made.deaths > 1 && earlier_subject == made.last.subject;
  const std::string& cause = made.last.cause;
  SafeMode& safe = made.safe_mode;
  safe.until_ = Time(until);
  safe.length_ = Duration(length);
  safe.reason_ = fmt::format("it has died {} times in a row{}", made.deaths,
                             cause.empty() ? "" : " (last cause: " + cause + ")");
  if (made.deaths >= (cause.empty() ? kills_max : crashes_max)) safe.enter(now, safe.reason_);
  return made;
}

std::string CrashHistory::to_text(const std::string& boot) const {
  return fmt::format("{} {} {} {} {} {}\n", boot, started.count(), deaths, safe_mode.until_.count(),
                     safe_mode.length_.count(), last.subject);
}

}  // namespace cierzo
