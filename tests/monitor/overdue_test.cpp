// Tests when an instance has been away from its declared state for too long.
#include "monitor/status/overdue.hpp"

#include <gtest/gtest.h>

namespace cierzo::overdue_test {
namespace {

using namespace std::chrono_literals;
using State = InstanceState;

class OverdueTest : public testing::Test {
 protected:
  bool is_overdue_after(Duration time, State state, ReasonCode code = ReasonCode::none) {
    ResourceStatus resource;
    resource.instances = {{{"a"}, {}, {}, {}, state}, {{"b"}, {}, {}, {}, other_}};
    resource.instances[0].reason.code = code;
    overdue_.update(cluster_, {resource});
    cluster_.now += time;
    return overdue_.at(cluster_.now).contains({"a"});
  }

  ClusterState cluster_;
  OverdueInstances overdue_;
  State other_ = State::booting;
};

TEST_F(OverdueTest, TimesAddUpUntilTheInstanceRuns) {
  EXPECT_FALSE(is_overdue_after(40s, State::paused));
  EXPECT_FALSE(is_overdue_after(9min, State::booting));
  EXPECT_TRUE(is_overdue_after(40s, State::paused));
  EXPECT_FALSE(is_overdue_after(1h, State::running));
  EXPECT_FALSE(is_overdue_after(40s, State::paused));
}

TEST_F(OverdueTest, AnImageTransferMustAdvance) {
  ImageCopy& copy = cluster_.hosts.emplace_back().copies.emplace_back();
  for (int i = 0; i < 10; ++i) {
    ++copy.done;
    EXPECT_FALSE(is_overdue_after(4min, State::pending, ReasonCode::image_transfer));
  }
  EXPECT_TRUE(is_overdue_after(4min, State::pending, ReasonCode::image_transfer));
}

TEST_F(OverdueTest, AStoppedDependencyExplainsNoWait) {
  EXPECT_FALSE(is_overdue_after(1h, State::configuring, ReasonCode::waiting_for_dependency));
  other_ = State::stopped;
  EXPECT_TRUE(is_overdue_after(5min, State::configuring, ReasonCode::waiting_for_dependency));
}

}  // namespace
}  // namespace cierzo::overdue_test
