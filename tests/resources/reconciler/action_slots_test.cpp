#include "resources/scheduler/action_slots.hpp"

#include <gtest/gtest.h>

namespace cierzo::action_slots_test {
namespace {

TEST(ActionSlots, StartsThatHangDelayNoRecovery) {
  ActionSlots slots;
  for (int i = 0; i < 8; ++i) slots.take({{}, {}, StartVm{}, {}, {"shop"}});
  EXPECT_EQ(slots.queued_behind(StartVm{}, {"shop"}), 8);
  EXPECT_FALSE(slots.queued_behind(Resume{}, {"shop"}));
  EXPECT_FALSE(slots.queued_behind(StopVm{}, {"shop"}));
  EXPECT_FALSE(slots.queued_behind(Replicate{Replicate::Step::promote}, {"shop"}));
  EXPECT_FALSE(slots.queued_behind(Replicate{Replicate::Step::detach}, {"shop"}));
}

}  // namespace
}  // namespace cierzo::action_slots_test
