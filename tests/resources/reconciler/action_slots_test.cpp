#include "resources/scheduler/action_slots.hpp"

#include <gtest/gtest.h>

namespace cierzo::action_slots_test {
namespace {

TEST(ActionSlots, StartsThatHangDelayNoRecovery) {
  ActionSlots slots;
  for (int i = 0; i < 8; ++i) slots.take({{}, {}, StartVm{}, {}, {"shop"}});
  EXPECT_EQ(slots.count_blocking_actions(StartVm{}, {"shop"}), 8);
  EXPECT_FALSE(slots.count_blocking_actions(Resume{}, {"shop"}));
  EXPECT_FALSE(slots.count_blocking_actions(StopVm{}, {"shop"}));
  EXPECT_FALSE(slots.count_blocking_actions(Replicate{Replicate::Step::promote}, {"shop"}));
  EXPECT_FALSE(slots.count_blocking_actions(Replicate{Replicate::Step::detach}, {"shop"}));
}

}  // namespace
}  // namespace cierzo::action_slots_test
