#include "monitor/health/hang_detector.hpp"

#include <algorithm>
#include <utility>

namespace cierzo {

void HangDetector::note_boot(Time now) {
  HangDetector next(now);
  next.boot_was_seen_ = true;
  next.earlier_boot_answered_ = earlier_boot_answered_ || agent_has_answered();
  next.silences_ = silences_;
  *this = next;
}

void HangDetector::end_silence() {
  counters_.reset();
  silence_ = {};
}

bool HangDetector::observe(const Signs& signs) {
  uses_ssh_ = signs.uses_ssh;
  const bool answered_again =
      signs.agent_answered_at > boot_began_ && signs.agent_answered_at > agent_answered_at_;
  if (answered_again) agent_answered_at_ = signs.agent_answered_at;
  const bool was_probed = signs.address && signs.address->at >= boot_began_;
  if (was_probed && signs.address->answers) {
    address_has_answered_ = true;
  } else if (was_probed && signs.address->was_due && !address_missed_at_) {
    address_missed_at_ = signs.address->at;
  }
  // The guest was alive while its address was silent, so it may be serving at another one.
  const bool lacks_address =
      !address_has_answered_ && address_missed_at_ && agent_answered_at_ > address_missed_at_;
  is_suspected_ = !signs.agent_answers && !answered_again && was_probed &&
                  !signs.address->answers && !lacks_address && !signs.is_excused;
  was_excused_ = signs.is_excused || (was_excused_ && !signs.agent_answers);
  frozen_writes_ = signs.is_excused ? std::nullopt : signs.writes_when_left_frozen;
  if (silence_.phase == Silence::Phase::frozen ? !frozen_writes_ : !is_suspected_) end_silence();
  return is_suspected_ || frozen_writes_.has_value();
}

void HangDetector::take(const std::optional<GuestActivity>& activity, Time now) {
  was_excused_ |= activity && activity->waits_for_storage;
  if (frozen_writes_ && activity && activity->disk_writes == frozen_writes_) {
    counters_.reset();
    if (silence_.phase != Silence::Phase::frozen)
      silence_ = {Silence::Phase::frozen, ++silences_, now, now};
    return;
  }
  if (!is_suspected_ || !activity || activity->waits_for_storage) return end_silence();
  if (std::exchange(was_excused_, false)) excuse_ended_ = now;
  // The guest may have hung before this host began to watch it. Its agent was running then.
  if (!boot_was_seen_ && !uses_ssh_ && activity->agent_connected && !agent_has_answered())
    agent_answered_at_ = boot_began_;
  const std::pair counters{activity->disk_requests, activity->bytes_sent};
  if (std::exchange(counters_, counters) != counters) {
    last_activity_ = now;
    silence_ = {};
    return;
  }
  using Phase = Silence::Phase;
  const bool stops = uses_ssh_ ? asked_to_stop_ : !activity->agent_connected;
  const Phase phase = agent_has_answered()     ? (stops ? Phase::shutdown : Phase::running)
                      : earlier_boot_answered_ ? Phase::reboot
                                               : Phase::first_boot;
  if (phase == silence_.phase) return;
  // A guest agent that has connected again is a sign of life, although it has yet to answer.
  if (silence_.phase == Phase::shutdown && phase == Phase::running) last_activity_ = now;
  silence_ = {phase, ++silences_, last_activity_,
              std::max(agent_answered_at_.value_or(boot_began_), excuse_ended_)};
}

}  // namespace cierzo
