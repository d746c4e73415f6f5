// Tests what happens between the snapshot of a plan and its commands, and after its failure.
#include "agent/leader/planning/aside.hpp"
#include "tests/agent/leader/fixture.hpp"
#include "tests/support/throwing_scopes.hpp"

namespace cierzo::leader_test::planning_test {
namespace {

// A plan that starts the VM is being computed.
struct SlowPlan : LeaderTest {
  SlowPlan() {
    executor_.call_takes = 1s;
    all_report_nothing();
    executor_.run_for(500ms);
  }
  std::size_t starts_of_that_plan() {
    executor_.run_for(600ms);
    return starts().size();
  }
};

TEST_F(SlowPlan, SurvivesReportsWithoutNews) {
  all_report_nothing();
  EXPECT_EQ(starts_of_that_plan(), 1U);
}

TEST_F(SlowPlan, IsVoidAfterACommit) {
  catalog_.entries[instance_stop_key(app1)] = "alice";
  commit_writes();
  EXPECT_EQ(starts_of_that_plan(), 0U);
}

TEST_F(SlowPlan, IsVoidAfterAHostHasChanged) {
  hosts_[0].state = HostState::unreachable;
  EXPECT_EQ(starts_of_that_plan(), 0U);
  executor_.run_for(1s);
  EXPECT_NE(starts().at(0).action.on, hosts_[0].id);
}

TEST_F(SlowPlan, LeavesOutAnInstanceWithNews) {
  leader_->handle_report(report_with(3, {term, 1}));
  EXPECT_EQ(starts_of_that_plan(), 0U);
}

TEST_F(SlowPlan, HoldsRequestsBackOnceCommitsStarveIt) {
  for (int i = 0; i < 3; ++i) {
    EXPECT_FALSE(leader_->are_writes_blocking_plans());
    commit_writes();
    executor_.run_for(1s);
  }
  EXPECT_TRUE(leader_->are_writes_blocking_plans());
  executor_.run_for(1s);
  EXPECT_FALSE(leader_->are_writes_blocking_plans());
}

TEST_F(LeaderTest, QuarantinesTheResourceThatHasCrashedAnAgent) {
  all_report_nothing();
  Report report = empty_report(2);
  report.process = "second run";
  report.crashed_for = "shop";
  leader_->handle_report(report);
  executor_.run_for(1s);
  EXPECT_TRUE(starts().empty());
  commit_writes();
  EXPECT_EQ(leader_->desired().quarantined().at({"shop"}).error,
            "work on it has crashed the agent of node2");
}

TEST_F(LeaderTest, FindsTheCulpritOfAnErrorOutsideAnyScope) {
  struct WithoutScopes : VirtualExecutor {
    void compute(Lane, Duration, std::function<void()> work, ComputeDone done) override {
      done(catch_internal_error(work) ? std::optional(InternalError{}) : std::nullopt);
    }
  } executor;
  const DesiredResource& shop = *leader_->desired().find({"shop"});
  ClusterState cluster;
  for (const char* name : {"a", "b", "c", "d", "e"}) {
    const auto resource = std::make_shared<Resource>(*shop.resource);
    resource->name.value = name;
    cluster.desired.push_back(make_desired(resource, shop.type));
  }
  const auto culprit_of = [&](const std::vector<std::string>& scopes) {
    test::ThrowingScopes bugs;
    bugs.set(scopes);
    std::string found = "no result";
    plan_in_background(executor, cluster,
                       [&](PlanRound&, const auto& error) { found = error.value().subject; });
    return found;
  };
  for (const std::string name : {"a", "c", "e"}) EXPECT_EQ(culprit_of({"planning/" + name}), name);
  EXPECT_EQ(culprit_of({"planning/b", "planning/d"}), "");
}

TEST(CrashHistories, LeadToSafeModeWithABackoff) {
  Time now = 1h;
  CrashHistory history = CrashHistory::after("", "", "boot", now);
  const auto die_after = [&](Duration life) {
    now += life;
    history = CrashHistory::after(history.to_text("boot"), "SIGSEGV\n\n\n", "boot", now);
    return std::max<Duration>(history.safe_mode.until() - now, 0s);
  };
  EXPECT_EQ(die_after(1s), 0s);
  EXPECT_EQ(die_after(1s), 0s);
  EXPECT_EQ(die_after(1s), 15s);
  for (const Duration period : {15s, 30s, 60s, 120s}) EXPECT_EQ(die_after(period + 1s), 2 * period);
  EXPECT_EQ(CrashHistory::after(history.to_text("boot"), "", "next", now).deaths, 0);
  EXPECT_EQ(die_after(1h), 0s);
}

}  // namespace
}  // namespace cierzo::leader_test::planning_test
