// Tests what counts as a guest without a sign of life.
#include "monitor/health/hang_detector.hpp"

#include <gtest/gtest.h>

namespace cierzo::test::hang_detector_test {
namespace {

using namespace std::chrono_literals;
using Phase = Silence::Phase;

class HangDetectorTest : public testing::Test {
 protected:
  // Lets time pass with a poll every 2 s.
  void run(Duration time) {
    for (const Time end = now_ + time; now_ < end;) {
      now_ += 2s;
      if (signs_.agent_answers) signs_.agent_answered_at = now_;
      signs_.address = {address_answers_, signs_.agent_answers, now_};
      if (activity_) activity_->disk_requests += uses_disk_;
      if (detector_.observe(signs_)) detector_.take(activity_, now_);
    }
  }
  void boot_and_serve() {
    detector_.note_boot(now_);
    signs_.agent_answers = address_answers_ = true;
    run(20s);
  }
  void fall_silent() { signs_.agent_answers = address_answers_ = false; }
  Phase phase() const { return detector_.silence().phase; }
  bool hangs() const {
    return hang_deadline(detector_.silence(), {}).value_or(Time::max()) <= now_;
  }

  Time now_ = 1h;
  HangDetector detector_{now_};
  HangDetector::Signs signs_;
  std::optional<GuestActivity> activity_ = GuestActivity{.agent_connected = true};
  bool address_answers_ = false, uses_disk_ = false;
};

TEST_F(HangDetectorTest, AGuestHangsWhenNeitherItsAgentNorItsAddressAnswers) {
  boot_and_serve();
  signs_.agent_answers = false;
  run(1h);
  EXPECT_EQ(phase(), Phase::none) << "only its agent has failed";
  signs_.agent_answers = true;
  address_answers_ = false;
  run(1h);
  EXPECT_EQ(phase(), Phase::none) << "only its network has failed";
  fall_silent();
  run(30s);
  EXPECT_FALSE(hangs());
  run(2s);
  EXPECT_TRUE(hangs());
}

TEST_F(HangDetectorTest, AFrozenGuestHangsUntilItWrites) {
  boot_and_serve();
  signs_.agent_answers = false;
  uses_disk_ = true;  // It still reads.
  signs_.writes_when_left_frozen = activity_->disk_writes = 7;
  run(30s);
  EXPECT_EQ(phase(), Phase::frozen);
  EXPECT_FALSE(hangs());
  run(2s);
  EXPECT_TRUE(hangs());
  activity_->disk_writes = 8;
  run(1h);
  EXPECT_EQ(phase(), Phase::none) << "a single write counts for good";
  uses_disk_ = address_answers_ = false;
  run(1min);
  EXPECT_TRUE(hangs()) << "it can still hang like any other guest";
}

TEST_F(HangDetectorTest, AFrozenGuestIsNotHungWhileItCouldNotWriteAnyway) {
  boot_and_serve();
  signs_.writes_when_left_frozen = activity_->disk_writes = 7;
  run(20s);
  signs_.is_excused = true;
  run(1h);
  EXPECT_EQ(phase(), Phase::none);
  signs_.is_excused = false;
  run(20s);
  EXPECT_FALSE(hangs());
  const auto readable = std::exchange(activity_, GuestActivity{.waits_for_storage = true});
  run(1h);
  EXPECT_EQ(phase(), Phase::none);
  activity_ = readable;
  run(1min);
  EXPECT_TRUE(hangs());
  signs_.writes_when_left_frozen.reset();
  run(2s);
  EXPECT_EQ(phase(), Phase::none) << "it has thawed";
}

TEST_F(HangDetectorTest, AGuestThatSendsPacketsIsAlive) {
  boot_and_serve();
  fall_silent();
  for (int i = 0; i < 10; ++i) {
    activity_->bytes_sent += 60;
    run(20s);
    EXPECT_FALSE(hangs());
  }
  run(12s);
  EXPECT_TRUE(hangs());
}

TEST_F(HangDetectorTest, EveryExcuseRestartsTheTimer) {
  boot_and_serve();
  fall_silent();
  for (bool* excuse : {&uses_disk_, &signs_.is_excused, &activity_->waits_for_storage}) {
    *excuse = true;
    run(1h);
    EXPECT_EQ(phase(), Phase::none);
    *excuse = false;
    run(28s);
    EXPECT_FALSE(hangs());
    run(4s);
    EXPECT_TRUE(hangs());
  }
  activity_.reset();
  run(2s);
  EXPECT_EQ(phase(), Phase::none) << "unknown is not hung";
}

TEST_F(HangDetectorTest, AShutdownAndTheNextBootGetTheirOwnTimes) {
  boot_and_serve();
  fall_silent();
  activity_->agent_connected = false;
  run(298s);
  EXPECT_EQ(phase(), Phase::shutdown);
  EXPECT_FALSE(hangs());
  detector_.note_boot(now_);
  run(598s);
  EXPECT_EQ(phase(), Phase::reboot);
  EXPECT_FALSE(hangs());
  run(2s);
  EXPECT_TRUE(hangs());
}

TEST_F(HangDetectorTest, AnAgentThatConnectsAgainRestartsTheTimer) {
  boot_and_serve();
  fall_silent();
  activity_->agent_connected = false;
  run(100s);
  activity_->agent_connected = true;
  run(28s);
  EXPECT_FALSE(hangs());
  run(4s);
  EXPECT_TRUE(hangs());
}

TEST_F(HangDetectorTest, ABootGetsItsWholeTimeAgainAfterAPause) {
  detector_.note_boot(now_);
  run(1min);
  signs_.is_excused = true;
  run(1h);
  signs_.is_excused = false;
  run(598s);
  EXPECT_FALSE(hangs());
  run(4s);
  EXPECT_TRUE(hangs());
}

TEST_F(HangDetectorTest, AnAgentThatEndedLongAgoIsNoSignOfAShutdown) {
  boot_and_serve();
  signs_.agent_answers = activity_->agent_connected = false;
  run(1h);
  fall_silent();
  run(32s);
  EXPECT_TRUE(hangs());
}

TEST_F(HangDetectorTest, AGuestThatNeverHadItsAddressMayServeAtAnotherOne) {
  detector_.note_boot(now_);
  signs_.agent_answers = true;
  run(20s);
  fall_silent();
  run(1h);
  EXPECT_EQ(phase(), Phase::none);
}

TEST_F(HangDetectorTest, AGuestThatArrivesHungIsRecognizedByTheChannelOfItsAgent) {
  run(32s);
  EXPECT_TRUE(hangs());
  detector_ = HangDetector(now_);
  activity_->agent_connected = false;
  run(32s);
  EXPECT_EQ(phase(), Phase::first_boot);
}

TEST_F(HangDetectorTest, OnlyTheRequestShowsTheShutdownOfAGuestWithoutAnAgent) {
  signs_.uses_ssh = true;
  activity_->agent_connected = false;
  boot_and_serve();
  fall_silent();
  run(10s);
  EXPECT_EQ(phase(), Phase::running);
  detector_.note_shutdown_request();
  run(2s);
  EXPECT_EQ(phase(), Phase::shutdown);
}

}  // namespace
}  // namespace cierzo::test::hang_detector_test
