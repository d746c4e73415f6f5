#include "monitor/health/boot_watch.hpp"

#include <utility>

#include "resources/common/text.hpp"
#include "resources/guest/boot_secrets.hpp"
#include "resources/model/restart_policy.hpp"

namespace cierzo {

void BootWatch::take_console(std::string_view log) {
  const std::string text = remove_generated_passwords(strip_control_characters(log));
  last_lines_ = brief(text);
  cloud_init_ = read_cloud_init_console(text);
}

GuestBoot::Stage BootWatch::judge_stage(const Signs& signs, Time now) const {
  using enum GuestBoot::Stage;
  using State = CloudInitResult::State;
  if (!first_answer_ && signs.address == Address::silent) return silent;
  // A guest that was found running has usually booted long ago, so it counts as up until a probe.
  if (!signs.boot_began)
    return first_answer_ || signs.address == Address::not_probed_yet ? up : unobserved;
  if (!first_answer_ && signs.address == Address::not_probed_yet) return silent;
  if (signs.readiness == Readiness::ready) return up;
  if (signs.uses_cloud_init) {
    if (cloud_init_.state == State::finished) return up;
    if (cloud_init_.state == State::running) return cloud_init;
    // The image may have no serial console, but cloud-init may yet bring the channel up.
    if (first_answer_) return now - *first_answer_ < usual_boot_time ? cloud_init : unobserved;
    if (signs.has_channel) return silent;
  } else if (first_answer_) {
    return up;
  }
  // The guest agent is the default channel, so the image may well lack it.
  const bool may_show_a_sign = signs.has_channel || signs.uses_cloud_init;
  return may_show_a_sign && now - *signs.boot_began < usual_boot_time ? silent : unobserved;
}

GuestBoot BootWatch::observe(const Signs& signs, Time now) {
  if (std::exchange(boot_began_, signs.boot_began) != signs.boot_began) {
    first_answer_.reset();
    has_come_up_ = false;
  }
  const bool answers = signs.readiness != Readiness::booting || signs.address == Address::answers;
  if (answers && !first_answer_) first_answer_ = now;
  GuestBoot boot{has_come_up_ ? GuestBoot::Stage::up : judge_stage(signs, now)};
  has_come_up_ = boot.stage == GuestBoot::Stage::up && first_answer_;
  if (boot.is_awaited()) boot.console = last_lines_;
  if (signs.uses_cloud_init && cloud_init_.state == CloudInitResult::State::finished)
    boot.cloud_init_error = cloud_init_.error;
  return boot;
}

}  // namespace cierzo
