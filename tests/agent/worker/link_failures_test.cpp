// Only the links that fail by themselves delay the next replica.
#include <gtest/gtest.h>

#include "agent/worker/instance_state.hpp"

namespace cierzo::link_failures_test {
namespace {

// Begins the action on a VM with the links 1 and 2, lets both fail, and returns the count.
int count_link_failures_during(const ActionSpec& work, bool is_abandoned = false) {
  LocalInstance local;
  auto& links = local.vm.emplace().primary.links;
  links = {{ReplicaLink::State::attached, 1}, {ReplicaLink::State::attached, 2}};
  local.count_link_failures({});
  local.note_action_begin(work);
  if (is_abandoned) local.note_action_abandoned(work);
  for (ReplicaLink& link : links) link.state = ReplicaLink::State::failed;
  local.count_link_failures({});
  return local.replication.count;
}

TEST(LinkFailures, ALinkThatIsClosedOnPurposeDoesNotCount) {
  Replicate step;
  step.generation = 3;
  EXPECT_EQ(count_link_failures_during(step), 0);
  step.generations = {2};
  EXPECT_EQ(count_link_failures_during(step), 1);
  EXPECT_EQ(count_link_failures_during(StopVm{}), 0);
}

TEST(LinkFailures, AStopThatIsGivenUpExcusesNoLaterFailure) {
  EXPECT_EQ(count_link_failures_during(StopVm{}, true), 2);
}

TEST(LinkFailures, OtherActionsExcuseNoLink) {
  Replicate step;
  step.step = Replicate::Step::attach;
  step.generation = 3;
  EXPECT_EQ(count_link_failures_during(step), 2);
  EXPECT_EQ(count_link_failures_during(Resume{}), 2);
}

}  // namespace
}  // namespace cierzo::link_failures_test
