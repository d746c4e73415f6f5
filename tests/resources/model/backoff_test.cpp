// The delays of Backoff.
#include "resources/common/backoff.hpp"

#include <gtest/gtest.h>

namespace cierzo::backoff_test {
namespace {

using namespace std::chrono_literals;

TEST(Backoff, GrowsFromTheFirstDelayToTheLongest) {
  constexpr Backoff doubling{5s, 30s};
  EXPECT_EQ(doubling.after(0), 0s);
  EXPECT_EQ(doubling.after(1), 5s);
  EXPECT_EQ(doubling.after(3), 20s);
  EXPECT_EQ(doubling.after(4), 30s);
  EXPECT_EQ(doubling.after(INT64_MAX), 30s);
  EXPECT_EQ((Backoff{1min, 1h, 4}.after(3)), 16min);
}

}  // namespace
}  // namespace cierzo::backoff_test
