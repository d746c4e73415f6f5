#include "resources/storage/space_judge.hpp"

#include <gtest/gtest.h>

namespace cierzo::space_judge_test {
namespace {

using namespace std::chrono_literals;

constexpr std::uint64_t mib = 1 << 20, gib = 1 << 30;
const SpaceUser thin{{"log"}}, quiet{{"web"}}, reserved{{"db"}}, replica{{"mail"}, 4};

class FullHost : public ::testing::Test {
 protected:
  FullHost() { read(); }

  void read() { judge_.take(host_, now_); }
  // Writes until the user is stopped. Readings come as often as the judge asks for them, and the
  // pause takes 100 ms.
  void fill(const SpaceUser& user, std::uint64_t bytes_per_ms) {
    const auto write = [&](Duration time) {
      const auto bytes =
          std::min(host_.free, bytes_per_ms * static_cast<std::uint64_t>(time / 1ms));
      host_.free -= bytes;
      host_.excess[user] += bytes;
      host_.excess[quiet] += 4096;
      now_ += time;
      read();
    };
    while (!judge_.has_outgrown(user) && host_.free > 0)
      write(std::min<Duration>(judge_.interval(), 2s));
    write(100ms);
  }

  SpaceReading host_{"/disks",  2048 * gib,
                     700 * gib, 0,
                     500 * gib, {{thin, 0}, {quiet, 900 * gib}, {reserved, 0}, {replica, 0}}};
  SpaceJudge judge_;
  Time now_{};
};

TEST_F(FullHost, only_the_fast_writer_is_stopped_and_takes_no_reserved_space) {
  for (const std::uint64_t total : {16 * gib, 100 * gib, 2048 * gib}) {
    for (const std::uint64_t rate : {mib / 100, mib, 2 * mib}) {
      host_.total = total;
      host_.free = total / 2;
      host_.promised = total / 4;
      read();
      ASSERT_FALSE(judge_.has_outgrown(thin));
      fill(thin, rate);
      EXPECT_GT(host_.free, host_.promised) << total << " " << rate;
      EXPECT_LT(host_.free, host_.promised + space_margin(total));
      EXPECT_TRUE(judge_.has_outgrown(thin));
      EXPECT_FALSE(judge_.has_outgrown(quiet));
    }
  }
}

TEST_F(FullHost, a_replica_is_stopped_later_than_a_vm_but_in_time) {
  fill(replica, mib);
  EXPECT_GT(host_.free, host_.promised);
  EXPECT_LT(host_.free, host_.promised + 2 * gib);
}

TEST_F(FullHost, a_stranger_gets_no_reserved_or_idle_disk_stopped) {
  host_.free = 100 * gib;
  host_.excess[quiet] += 10 * mib;
  read();
  EXPECT_FALSE(judge_.has_outgrown(quiet)) << "its logs are no danger yet";
  host_.free = 0;
  read();
  EXPECT_TRUE(judge_.is_full_for(reserved));
  for (const auto& [user, excess] : host_.excess) EXPECT_FALSE(judge_.has_outgrown(user));
}

TEST_F(FullHost, a_release_gives_nothing_to_a_disk_that_was_not_stopped) {
  for (int i = 0; i < 200 && !judge_.has_outgrown(thin); ++i) {
    judge_.release(thin);
    host_.free -= gib;
    host_.excess[thin] += gib;
    read();
  }
  EXPECT_EQ(host_.free, 503 * gib);
  judge_.release(thin);
  read();
  EXPECT_FALSE(judge_.has_outgrown(thin));
}

TEST_F(FullHost, a_large_file_system_that_is_92_percent_full_has_space_for_small_vms) {
  host_ = {"/disks", 250 * gib, 20 * gib, 0, 4 * gib, {{thin, gib}}};
  read();
  EXPECT_FALSE(judge_.shortage());
  host_.free -= 3 * gib;
  host_.excess[thin] += 3 * gib;
  read();
  EXPECT_TRUE(judge_.shortage());
  EXPECT_FALSE(judge_.margin_left());
}

TEST_F(FullHost, the_warning_comes_early_and_does_not_flap) {
  EXPECT_FALSE(judge_.shortage());
  for (const std::uint64_t free : {599 * gib, 601 * gib}) {
    host_.free = free;
    read();
    EXPECT_TRUE(describe_shortage(judge_.shortage().value()).starts_with("/disks is low on space"));
    EXPECT_FALSE(judge_.shortage().value().was_tight) << "VMs may still fail over to it";
  }
  host_.free = 700 * gib;
  read();
  EXPECT_EQ(describe_shortage(judge_.shortage().value()), "");
  now_ += 31s;
  read();
  EXPECT_FALSE(judge_.shortage());
}

}  // namespace
}  // namespace cierzo::space_judge_test
