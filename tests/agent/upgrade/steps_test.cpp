// The moments that the scenarios in tests/scenarios/upgrade cannot aim at.
#include "agent/leader/upgrade/steps.hpp"

#include <gtest/gtest.h>

namespace cierzo::upgrade::steps_test {
namespace {

using jobs::Upgrade;
using jobs::UpgradeOrder;

// Three voters without VMs, of which node1 is upgraded.
class UpgradeSteps : public testing::Test {
 protected:
  UpgradeSteps() {
    facts_.members = election::Members({{{1}, "node1"}, {{2}, "node2"}, {{3}, "node3"}});
    for (const election::Member& member : facts_.members.all())
      facts_.hosts.push_back(
          {.id = member.id, .name = member.name, .report = jobs::UpgradeReport()});
    job_.set_id("a");
    job_.mutable_upgrade()->add_hosts(1);
    Upgrade::Options& options = *job_.mutable_upgrade()->mutable_options();
    options.set_program_seconds(600);
    options.set_reboot_seconds(600);
    options.set_sync_seconds(600);
  }

  Decision take(Upgrade::Step step, Duration later = {}) {
    job_.mutable_upgrade()->set_step(step);
    facts_.cluster.now += later;
    return decide(facts_, job_, {}, timers_);
  }

  Facts facts_;
  jobs::Job job_;
  Timers timers_;
};

TEST_F(UpgradeSteps, StoredStepSendsNoOrderOnceAnotherVoterIsSilentOrShuttingDown) {
  EXPECT_EQ(take(Upgrade::PROGRAM).action, UpgradeOrder::RUN);
  EXPECT_EQ(take(Upgrade::REBOOT).action, UpgradeOrder::REBOOT);
  facts_.hosts[2].is_stopping = true;
  EXPECT_EQ(take(Upgrade::PROGRAM).action, UpgradeOrder::INSPECT);
  facts_.hosts[2] = {{3}, "node3"};
  EXPECT_EQ(take(Upgrade::REBOOT).action, UpgradeOrder::INSPECT);
  EXPECT_EQ(take(Upgrade::REBOOT, std::chrono::minutes(1)).job.value().message(),
            "the cluster would lose quorum without node1, because node3 does not answer");
}

TEST_F(UpgradeSteps, RebootWaitsUntilEarlierReportsHaveExpired) {
  EXPECT_FALSE(take(Upgrade::BEFORE_REBOOT).job);
  EXPECT_FALSE(take(Upgrade::BEFORE_REBOOT, report_lifetime).job);
  EXPECT_EQ(take(Upgrade::BEFORE_REBOOT, report_lifetime).job.value().upgrade().step(),
            Upgrade::REBOOT);
}

TEST_F(UpgradeSteps, HostThatHasRebootedByItselfIsNotRebootedAgain) {
  facts_.hosts[0].report->set_boot("the next");
  EXPECT_EQ(take(Upgrade::BEFORE_REBOOT).job.value().upgrade().step(), Upgrade::RETURN);
}

TEST_F(UpgradeSteps, DrainWaitsForAnotherJobOnTheHostUntilItsTimeout) {
  facts_.hosts[0].busy_with = "backup b";
  EXPECT_EQ(take(Upgrade::DRAIN).progress, "waiting for the backup b");
  EXPECT_FALSE(take(Upgrade::DRAIN, std::chrono::minutes(9)).job);
  EXPECT_EQ(take(Upgrade::DRAIN, std::chrono::minutes(2)).job.value().state(), jobs::FAILED);
}

TEST_F(UpgradeSteps, RemovalOfTheHostEndsTheJob) {
  facts_.hosts.erase(facts_.hosts.begin());
  EXPECT_EQ(take(Upgrade::REBOOT).job.value().state(), jobs::FAILED);
}

TEST_F(UpgradeSteps, DrainedHostComesFirstAndTheClientsHostAfterTheLeader) {
  facts_.hosts[2].is_drained = true;
  EXPECT_EQ(default_order(facts_, {2}, "node1"), (std::vector<HostId>{{3}, {2}, {1}}));
}

TEST_F(UpgradeSteps, OnlyAPassedSelftestUndrainsTheHost) {
  facts_.hosts[0].is_drained = facts_.hosts[0].is_drained_by_upgrade = true;
  facts_.selftest.emplace().set_state(jobs::DELETING);
  EXPECT_FALSE(take(Upgrade::SELFTEST).job);
  facts_.selftest->set_state(jobs::FAILED);
  EXPECT_EQ(take(Upgrade::SELFTEST).job.value().state(), jobs::FAILED);
  EXPECT_FALSE(take(Upgrade::SELFTEST).drain);
  facts_.selftest->set_state(jobs::SUCCEEDED);
  EXPECT_EQ(take(Upgrade::SELFTEST).drain, DrainOrder{});
}

TEST_F(UpgradeSteps, UntestedHostStaysDrainedIfAnotherHostStopsTheUpgrade) {
  facts_.hosts[0].is_drained = facts_.hosts[0].is_drained_by_upgrade = true;
  facts_.hosts[2].report.reset();
  (void)take(Upgrade::BEFORE_REBOOT);
  EXPECT_TRUE(take(Upgrade::BEFORE_REBOOT, std::chrono::minutes(1)).drain);
  job_.mutable_upgrade()->mutable_options()->set_selftest(true);
  EXPECT_FALSE(take(Upgrade::BEFORE_REBOOT).drain);
}

}  // namespace
}  // namespace cierzo::upgrade::steps_test
