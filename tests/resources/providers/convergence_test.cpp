// How a live migration treats a busy guest.
#include "resources/providers/libvirt/convergence.hpp"

#include <gtest/gtest.h>

namespace cierzo::convergence_test {
namespace {

TEST(Convergence, TheDowntimeRisesOnlyForAGuestThatIsSlowedDownMuch) {
  Convergence run;
  for (const auto& [throttle, ms] :
       {std::pair{0, 300}, {40, 300}, {60, 1150}, {80, 2000}, {99, 2000}, {0, 2000}}) {
    run.observe(throttle, 1);
    EXPECT_EQ(run.downtime().count(), ms) << throttle;
  }
}

TEST(Convergence, AMigrationIsGivenUpOnlyAfterTenPassesAtTheLowestSpeed) {
  Convergence run;
  run.observe(90, 1000);
  run.observe(99, 1001);
  run.observe(0, 0);  // libvirt has no figures.
  EXPECT_FALSE(run.cannot_converge());
  run.observe(99, 1010);
  EXPECT_FALSE(run.cannot_converge());
  run.observe(99, 1011);
  EXPECT_TRUE(run.cannot_converge());
}

}  // namespace
}  // namespace cierzo::convergence_test
