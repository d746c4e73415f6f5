// Tests what happens between the snapshot of a plan and its commands, and after its failure.
#include <fmt/core.h>

#include "agent/leader/controllers/storage.hpp"
#include "agent/leader/planning/background_planning.hpp"
#include "agent/proto/jobs/records.hpp"
#include "agent/proto/resource_bounds.hpp"
#include "monitor/inventory/report_shares.hpp"
#include "resources/guest/scripts.hpp"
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

TEST_F(LeaderTest, AnOptionalControllerRestsByItself) {
  struct Failing : Controller {
    void before_plan() override { tick(); }
    void tick() override {
      const WorkScope scope(WorkKind::planning, "shop");
      ++calls;
      throw std::out_of_range("map::at");
    }
    int calls = 0;
  };
  const Failing* failing = leader_->add_optional("tests", std::make_unique<Failing>());
  all_report_nothing();
  executor_.run_for(1s);
  commit_writes();
  EXPECT_EQ(starts().size(), 1U);
  EXPECT_TRUE(leader_->desired().quarantined().empty());
  EXPECT_EQ(leader_->failing_controllers().at("the controller for tests"),
            "exception: map::at, for shop");
  for (int second = 1; second < 60; ++second) {
    executor_.run_for(1s);
    leader_->tick();
  }
  EXPECT_EQ(failing->calls, 3);  // After 0, 15 and 45 s.
}

// The controller for jobs has a bug in catalog_changed() and in fill_cluster_state().
struct UnreadableJobs : LeaderTest {
  static constexpr const char* subject = "the records of the controller for jobs";

  void add_open_rollback() {
    jobs::Job job;
    job.set_id("00000001");
    job.set_kind(jobs::SNAPSHOT_ROLLBACK);
    job.set_state(jobs::SWITCHING);
    job.set_resource("shop");
    job.mutable_snapshot();
    catalog_.entries[job_key(job.id())] = job.SerializeAsString();
  }
  void inject_bug() { bugs.set({std::string("controller/") + subject}); }
  void plan_and_commit() {
    all_report_nothing();
    executor_.run_for(1s);
    commit_writes();
    executor_.run_for(1s);
  }

  test::ThrowingScopes bugs;
};

TEST_F(LeaderTest, APlanDoesWithoutAnOptionalControllerThatCannotFillItsInput) {
  struct Failing : Controller {
    void fill_cluster_state(ClusterState& cluster) const override {
      cluster.maintenance = true;  // What it has filled in so far must not count.
      throw std::out_of_range("map::at");
    }
  };
  leader_->add_optional("tests", std::make_unique<Failing>());
  all_report_nothing();
  executor_.run_for(1s);
  commit_writes();
  EXPECT_EQ(starts().size(), 1U);
  EXPECT_EQ(leader_->failing_controllers().at("the controller for tests"), "exception: map::at");
  EXPECT_EQ(leader_->controller_without_records(), "");
}

TEST_F(UnreadableJobs, DoNotKeepOtherVmsFromStartingAndAreReadAgainLater) {
  inject_bug();
  plan_and_commit();
  EXPECT_EQ(starts().size(), 1U);
  EXPECT_TRUE(leader_->cluster().lacks_records);
  bugs.set({});
  executor_.run_for(15s);
  leader_->tick();
  EXPECT_FALSE(leader_->cluster().lacks_records);
  EXPECT_NE(leader_->cluster().jobs.snapshots, nullptr);
}

TEST_F(UnreadableJobs, StartNoVmThatIsBeingRolledBack) {
  add_open_rollback();
  inject_bug();
  commit_writes();
  plan_and_commit();
  EXPECT_TRUE(starts().empty());
  EXPECT_TRUE(leader_->planner_input().quarantined.at({"shop"}).is_inert);
}

TEST_F(UnreadableJobs, AreNotReadAfterTheyHaveCrashedTheLastAgent) {
  WorkScope::on_entry = [](const WorkScope& scope) { EXPECT_NE(scope.subject(), subject); };
  leader_ = std::make_unique<Leader>(term, LeaderConfig{}, dependencies(executor_));
  leader_->suspend_crashed_reader(subject);
  leader_->start(catalog_);
  plan_and_commit();
  EXPECT_EQ(starts().size(), 1U);
  EXPECT_TRUE(leader_->failing_controllers().contains("the controller for jobs"));
}

TEST_F(LeaderTest, TheVmsOfAHostWhoseReportsDoNotArriveAreUnknown) {
  all_report_nothing();
  const Report report = report_with(3, {term, 1});
  leader_->handle_report(report);
  const auto ask_for = [&](int seconds) {
    for (int i = 0; i < seconds; ++i) {
      leader_->request_report_if_outdated(report.host, "a newer digest");
      executor_.run_for(1s);
      leader_->tick();
    }
    return leader_->cluster().observed.at(0).presence;
  };
  EXPECT_EQ(ask_for(14), Presence::present);
  EXPECT_EQ(ask_for(2), Presence::unknown);
  EXPECT_TRUE(leader_->poll_error(report.host).is_outdated);
  EXPECT_TRUE(starts().empty());
  leader_->handle_report(report);
  EXPECT_EQ(ask_for(1), Presence::present);
}

TEST_F(LeaderTest, HostileGuestsCostOnlyTheirOwnFacts) {
  std::string probe;
  for (int i = 0; i < 1024; ++i) probe += fmt::format("start r{0} d\nmember a - m{0} b c 1\n", i);
  const ProbeResult facts = read_probe(probe + "boot 1\n");
  EXPECT_EQ(facts.configured.size(), 64U);
  Report report = report_with(3, {term, 1});
  report.instances[0].host = report.host;
  report.instances[0].roles[{"app"}].configured_digest = "started";
  Observed hostile = report.instances[0];
  hostile.resource = {"lab"};
  hostile.joined = facts.joined;
  report.instances.insert(report.instances.end(), 100, hostile);
  std::string error;
  ASSERT_FALSE(decode(encode(report), error));
  EXPECT_EQ(error, "too many fields");
  limit_guest_facts(report);
  const Report received = std::get<Report>(decode(encode(report), error).value());
  ASSERT_EQ(received.instances.size(), 101U);
  EXPECT_EQ(received.instances[0].roles.at({"app"}).configured_digest, "started");
  EXPECT_EQ(received.instances[1].presence, Presence::present);
  EXPECT_FALSE(received.instances[1].is_up());
}

TEST_F(LeaderTest, NamesTheResourceWhoseImagesDoNotFitIntoTheReports) {
  Resource large = *leader_->desired().find({"shop"})->resource;
  large.name = {"large"};
  std::vector<Slot>& slots = large.roles[{"app"}].slots = {};
  for (int i = 1; i <= 1400; ++i)
    slots.push_back(
        {fmt::format("10.1.{}.{}", i / 200, i % 200 + 1), fmt::format("/{:0250}", i), i});
  catalog_.entries[resource_key(large.name)] = encode_record(large);
  commit_writes();
  all_report_nothing();
  executor_.run_for(100ms);
  EXPECT_EQ(starts().at(0).action.instance, app1);
  const std::string reason = plan(leader_->cluster()).blocked.at(0).reason.text;
  EXPECT_NE(reason.find("large is among the largest"), reason.npos) << reason;
}

TEST_F(LeaderTest, AResourceMustFitIntoItsCommandsAndIntoAReport) {
  const DesiredResource& shop = *leader_->desired().find({"shop"});
  const auto error_with = [&](std::size_t hosts, std::size_t attribute_bytes) {
    auto resource = std::make_shared<Resource>(*shop.resource);
    resource->pool.resize(hosts, std::string(30, 'h'));
    resource->attributes["text"].resize(attribute_bytes, 'x');
    return find_exceeded_bound(make_desired(resource, shop.type));
  };
  EXPECT_EQ(error_with(1000, 1'000'000), "");
  EXPECT_EQ(error_with(5000, 0), "shop: VmSettings.pool: has more than 4096 elements");
  EXPECT_NE(error_with(4000, 0).find("too many hosts"), std::string::npos);
  EXPECT_NE(error_with(0, 3'000'000).find("attributes are too large"), std::string::npos);
}

TEST(StorageQuestions, OfManyPlansFitIntoAMessage) {
  const Desired desired;
  VirtualExecutor executor;
  StorageController storage(desired, executor);
  std::string newest;
  for (int plan = 0; plan < 3000; plan += 100) {
    HostQuestions questions;
    for (int i = plan; i < plan + 100; ++i)
      questions.sources.insert(newest = std::string(1500, '/') + std::to_string(i));
    executor.run_for(100ms);
    storage.add_temporary_questions(questions);
  }
  EXPECT_LT(encode(storage.make_request()).size(), resource_questions_bytes_max);
  EXPECT_EQ(std::ranges::count(storage.make_request().storage, newest), 1);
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
