#include "monitor/health/boot_watch.hpp"

#include <algorithm>
#include <utility>

#include "resources/common/text.hpp"
#include "resources/model/restart_policy.hpp"

namespace cierzo {

void BootWatch::take_console(std::string_view log, Time now) {
  const std::string text = strip_control_characters(log);
  if (const std::string before = std::exchange(last_lines_, brief(text)); before != last_lines_)
    last_output_ = now;
  cloud_init_ = read_cloud_init_console(text);
}

GuestBoot::Stage BootWatch::judge_stage(const Signs& signs, Time now) const {
  using enum GuestBoot::Stage;
  const bool has_answered = signs.has_answered();
  if (!has_answered && signs.address == Address::silent) return silent;
  // A guest that was found running has usually booted long ago, so it counts as up until a probe.
  if (!signs.boot_began)
    return has_answered || signs.address == Address::not_probed_yet ? up : unobserved;
  if (!has_answered && signs.address == Address::not_probed_yet) return silent;
  if (signs.uses_cloud_init) {
    if (cloud_init_.state == CloudInitResult::State::finished) return up;
    // The seed provides the channel. Without one, the console may never show the end of cloud-init.
    const bool is_quiet = now - std::max(last_output_, *signs.boot_began) >= usual_boot_time;
    if (signs.has_channel ? signs.readiness >= Readiness::up : is_quiet)
      return signs.has_channel ? up : unobserved;
    return has_answered ? cloud_init : silent;
  }
  if (has_answered) return up;
  // The guest agent is the default channel, so the image may well lack it.
  return signs.has_channel && now - *signs.boot_began < usual_boot_time ? silent : unobserved;
}

GuestBoot BootWatch::observe(const Signs& signs, Time now) {
  if (std::exchange(boot_began_, signs.boot_began) != signs.boot_began) has_come_up_ = false;
  GuestBoot boot{has_come_up_ ? GuestBoot::Stage::up : judge_stage(signs, now)};
  if (boot.stage == GuestBoot::Stage::up && signs.has_answered()) has_come_up_ = true;
  if (boot.is_awaited()) boot.console = last_lines_;
  if (signs.uses_cloud_init && cloud_init_.state == CloudInitResult::State::finished)
    boot.cloud_init_error = cloud_init_.error;
  return boot;
}

}  // namespace cierzo
