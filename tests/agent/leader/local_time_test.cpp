// The local time of a time zone, also when its clocks change.
#include "agent/leader/local_time.hpp"

#include <gtest/gtest.h>

#include <vector>

#include "resources/autoscale/time_window.hpp"

namespace cierzo::local_time_test {
namespace {

TEST(MinuteOfWeek, FollowsDaylightSavingTime) {
  constexpr std::int64_t winter = 1767571200,
                         summer = winter + 26 * 7 * 86400;  // Mondays, 00:00 UTC
  EXPECT_EQ(minute_of_week("UTC", winter), 0);
  EXPECT_EQ(minute_of_week("Europe/Madrid", winter), 60);
  EXPECT_EQ(minute_of_week("Europe/Madrid", summer), 120);
  EXPECT_EQ(minute_of_week("America/New_York", winter), (7 * 24 - 5) * 60);
  EXPECT_EQ(minute_of_week("Europe/Nowhere", winter), std::nullopt);
  EXPECT_EQ(minute_of_week("/etc/localtime", winter), std::nullopt);
}

// Returns the occurrences of a time in Madrid in the three days from `begin`, in minutes after it.
std::vector<std::int64_t> occurrences(const char* time, std::int64_t begin) {
  std::vector<std::int64_t> found;
  for (std::int64_t now = begin; now < begin + 3 * 86400; now += 60) {
    const auto latest = latest_weekly_time("Europe/Madrid", parse_weekly_time(time), now);
    EXPECT_LE(latest.value(), now);
    if (latest == now) found.push_back((now - begin) / 60);
  }
  return found;
}

TEST(LatestWeeklyTime, OccursOnceOnTheDaysOnWhichTheClocksChange) {
  // The Saturdays before 29 March and 25 October 2026, 00:00 UTC.
  constexpr std::int64_t spring = 1774656000, autumn = 1792800000;
  using Minutes = std::vector<std::int64_t>;
  EXPECT_EQ(occurrences("02:30", spring), (Minutes{90, 1440 + 60, 2880 + 30}));
  EXPECT_EQ(occurrences("02:30", autumn), (Minutes{30, 1440 + 30, 2880 + 90}));
  EXPECT_EQ(occurrences("sun 12:00", autumn), (Minutes{1440 + 660}));
  EXPECT_EQ(latest_weekly_time("UTC", parse_weekly_time("sun 00:00"), spring), spring - 6 * 86400);
  EXPECT_EQ(latest_weekly_time("Europe/Nowhere", {0}, spring), std::nullopt);
}

}  // namespace
}  // namespace cierzo::local_time_test
