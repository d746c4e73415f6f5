// Tests which measurements count for a recovery time, and how they add up.
#include <gtest/gtest.h>

#include "monitor/recovery/stopwatch.hpp"
#include "monitor/recovery/timeline.hpp"

namespace cierzo::recovery_timeline_test {
namespace {

using namespace std::chrono_literals;
using Part = RecoveryPart;

class RecoveryTimelineTest : public testing::Test {
 protected:
  RecoveryTimelineTest() {
    Type type;
    type.roles.emplace_back().name = {"vm"};
    DesiredResource& desired = cluster_.desired.emplace_back();
    desired.resource = resource_;
    desired.type = std::make_shared<Type>(type);
    for (const char* name : {"a", "b", "c"}) {
      Instance& instance = desired.instances.edit().emplace_back();
      instance.name = {name};
      instance.roles.push_back({"vm"});
    }
    cluster_.hosts.emplace_back().name = "node2";
    cluster_.recovery.history = history_;
    cluster_.recovery.time_to_loss = 2s;
    cluster_.failover_delay = 5s;
  }

  void record(Duration boot, bool is_failover) {
    history_->add(*resource_, cluster_.desired[0].instances[0],
                  {100s, 101s + boot, {{Part::boot, boot}, {Part::start, 1s}}, is_failover});
  }
  RecoveryTimeline predict() const {
    std::vector<LossEffect> effects;
    for (const Instance& affected : cluster_.desired[0].instances)
      effects.push_back({affected.name, "node1", LossEffect::Kind::replace, "node2"});
    return RecoveryPredictor(cluster_).predict(effects).at(resource_->name);
  }
  // Passes one state of instance "a" each second. Returns the length of its boot, if it has one.
  std::optional<Duration> time_boot(const std::vector<InstanceState>& states) {
    Observed& vm = cluster_.observed.emplace_back();
    vm.name = {"a"};
    vm.presence = Presence::present;
    vm.readiness = Readiness::ready;
    vm.incarnation.sequence = 1;
    StartStopwatch stopwatch;
    for (const InstanceState state : states) {
      cluster_.now += 1s;
      Plan planned;
      if (state == InstanceState::pending) planned.actions.push_back({vm.name, {}, start_, {}});
      ResourceStatus resource;
      resource.instances.push_back({vm.name, {}, {}, {}, state, {}, vm.incarnation});
      resource.instances[0].serves = state == InstanceState::running;
      const auto ended = stopwatch.update(cluster_, planned, {resource});
      if (ended.empty()) continue;
      was_failover_ = ended.at(vm.name).is_failover;
      return ended.at(vm.name).parts.at(Part::boot);
    }
    return std::nullopt;
  }

  const std::shared_ptr<Resource> resource_ = std::make_shared<Resource>();
  const std::shared_ptr<RecoveryHistory> history_ = std::make_shared<RecoveryHistory>();
  ClusterState cluster_;
  StartVm start_{};
  bool was_failover_ = false;
};

TEST_F(RecoveryTimelineTest, OnlyAWholeStartIsMeasured) {
  using S = InstanceState;
  EXPECT_EQ(time_boot({S::pending, S::starting, S::booting, S::running}), 3s);
  EXPECT_EQ(time_boot({S::pending, S::booting, S::pending, S::booting, S::running}), 2s);
  EXPECT_FALSE(time_boot({S::booting, S::running}));
  EXPECT_FALSE(time_boot({S::pending, S::booting, S::unknown, S::running}));
  EXPECT_FALSE(time_boot({S::pending, S::booting, S::failed, S::running}));
}

TEST_F(RecoveryTimelineTest, OnlyAFailoverShortensATime) {
  record(40s, false);
  record(10s, false);
  EXPECT_EQ(predict().length(), 48s);
  record(20s, true);
  record(10s, false);
  EXPECT_EQ(predict().length(), 28s);
  record(30s, false);
  EXPECT_EQ(predict().length(), 38s);
}

TEST_F(RecoveryTimelineTest, AReplacementIsAFailoverOnlySoonAfterALoss) {
  start_.replaces = true;
  cluster_.hosts[0].state = HostState::lost;
  cluster_.hosts[0].lost_at = cluster_.now;
  EXPECT_TRUE(time_boot({InstanceState::pending, InstanceState::running}) && was_failover_);
  cluster_.now += 1h;
  EXPECT_TRUE(time_boot({InstanceState::pending, InstanceState::running}) && !was_failover_);
}

TEST_F(RecoveryTimelineTest, ASilentGuestIsMeasuredUpToItsBoot) {
  start_.replaces = true;
  cluster_.hosts[0].state = HostState::unreachable;
  Observed& vm = cluster_.observed.emplace_back();
  vm.name = {"a"};
  vm.presence = Presence::present;
  vm.readiness = Readiness::booting;
  vm.incarnation.sequence = 1;
  StartStopwatch stopwatch;
  const auto pass = [&](InstanceState state) {
    cluster_.now += 1s;
    Plan planned;
    if (state == InstanceState::pending) planned.actions.push_back({vm.name, {}, start_, {}});
    ResourceStatus resource;
    resource.instances.push_back({vm.name, {}, {}, {}, state, {}, vm.incarnation});
    resource.instances[0].serves = state == InstanceState::running;
    return stopwatch.update(cluster_, planned, {resource});
  };
  const Time gone_at = cluster_.now;
  pass(InstanceState::pending);
  history_->add(*resource_, cluster_.desired[0].instances[0],
                pass(InstanceState::running).at(vm.name));
  EXPECT_TRUE(pass(InstanceState::running).empty());
  vm.readiness = Readiness::up;  // A late answer still yields the whole boot.
  EXPECT_EQ(pass(InstanceState::running).at(vm.name).parts.at(Part::boot), 3s);

  cluster_.observed.clear();
  const RecoveryTimeline measured =
      RecoveryPredictor(cluster_).measure({InstanceName{"a"}}, gone_at);
  EXPECT_EQ(measured.reason, "the boot of a has not been measured");
  EXPECT_EQ(measured.length(), 8s);
}

TEST_F(RecoveryTimelineTest, ANewImageIsUnknown) {
  record(10s, true);
  EXPECT_EQ(predict().state, RecoveryTimeline::State::known);
  cluster_.desired[0].instances.edit()[0].image = "new.qcow2";
  EXPECT_EQ(predict().reason, "the boot of a has not been measured");
}

TEST_F(RecoveryTimelineTest, BootsWaitForTheirSlots) {
  record(10s, true);
  cluster_.policy.host_starts_max = 2;
  EXPECT_EQ(predict().length(), 28s);
  cluster_.policy.starts_max = 1;
  EXPECT_EQ(predict().length(), 38s);
}

TEST_F(RecoveryTimelineTest, AMeasurementIncludesTheWaitForTheFirstCommand) {
  record(10s, true);
  const RecoveryPredictor predictor(cluster_);
  EXPECT_EQ(predictor.measure({InstanceName{"a"}}, 97s).length(), 21s);
  EXPECT_EQ(predictor.measure({InstanceName{"a"}}, 200s).state, RecoveryTimeline::State::unknown);
}

}  // namespace
}  // namespace cierzo::recovery_timeline_test
