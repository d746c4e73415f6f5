// Rates from counters, and their averages.
#include <gtest/gtest.h>

#include <cmath>

#include "monitor/usage/meter.hpp"

namespace cierzo::usage_test {
namespace {

class Metering : public testing::Test {
 protected:
  // Takes a reading of one figure of a VM with 2 CPUs and 1000 bytes, and returns its value.
  std::optional<double> take(std::size_t figure, int second, double value,
                             std::uint64_t origin = 1) {
    UsageReading reading{std::chrono::seconds(second), origin};
    reading.values[figure] = value;
    meter_.take(reading, {2, 1000}, reading.at);
    return meter_.current(reading.at)[figure];
  }
  UsageMeter meter_;
};

TEST_F(Metering, AResetANewProcessAndALongSilenceMakeGapsInsteadOfSpikes) {
  EXPECT_EQ(take(Figure::disk_read, 10, 5000), std::nullopt);
  EXPECT_EQ(take(Figure::disk_read, 20, 6000), 100);
  EXPECT_EQ(take(Figure::disk_read, 30, 10), std::nullopt);
  EXPECT_EQ(take(Figure::disk_read, 40, 20), 1);
  EXPECT_EQ(take(Figure::disk_read, 50, 9000, 2), std::nullopt);
  EXPECT_EQ(take(Figure::disk_read, 70, 9040, 2), 2);
  EXPECT_EQ(take(Figure::disk_read, 200, 9900, 2), std::nullopt);
}

TEST_F(Metering, CpuAndMemoryStayWithinTheSize) {
  take(Figure::cpu, 10, 0);
  EXPECT_EQ(take(Figure::cpu, 20, 5), 25);
  EXPECT_EQ(take(Figure::cpu, 30, 30), 100);
  EXPECT_EQ(take(Figure::memory, 30, 400), 400);
  EXPECT_EQ(take(Figure::memory, 40, 1400), 1000);
}

TEST_F(Metering, OldAndAbsurdFiguresAreUnknown) {
  take(Figure::memory, 10, 400);
  for (const double absurd : {-1.0, 0x1p64, std::nan("")})
    EXPECT_EQ(take(Figure::memory, 40, absurd), std::nullopt);
  EXPECT_EQ(meter_.last_reading(Figure::memory, std::chrono::seconds(40)), std::nullopt);
}

TEST(UsageAverages, CoverOnlyTheKnownValuesOfTheLastDay) {
  constexpr std::int64_t end = 1'200'000;
  UsageHistory history(end, INT64_MAX);
  EXPECT_EQ(history.step(), 120);
  history.add(end - usage_kept_s, {1.0});
  history.add(end + 10, {1.0});
  history.add(end - 500, {std::nan("")});
  history.add(end - 120, {10.0, 7.0});
  history.add(end - 10, {30.0});
  ASSERT_EQ(history.points().size(), 1U);
  EXPECT_EQ(history.points().at(end - 120), (UsageValues{20.0, 7.0}));
  EXPECT_EQ(UsageHistory(INT64_MIN, INT64_MIN).step(), usage_interval_s);
}

}  // namespace
}  // namespace cierzo::usage_test
