// Tests a worker's actions in guests: scripts, health checks, loads, drains, members and hangs.
#include "tests/agent/worker/fixture.hpp"

namespace cierzo::guest_actions_test {
namespace {

using namespace std::chrono_literals;
using test::app1;
using test::WorkerTest;
const Term term = test::worker_term;

TEST_F(WorkerTest, ConfiguresAndChecksAGuest) {
  worker_->handle_command(command(1, start_vm(1)));
  ASSERT_TRUE(executor_.run_until([this] { return seen() && seen()->takes_commands(); }, 10s));
  Configure configure;
  configure.incarnation = {term, 1};
  configure.address = "10.0.0.11";
  configure.hostname = app1.value;
  configure.digest = "network-digest";
  worker_->handle_command(command(2, configure));
  ASSERT_TRUE(
      executor_.run_until([this] { return seen()->network_digest == "network-digest"; }, 10s));

  RunScript run;
  run.incarnation = {term, 1};
  run.role = RoleName{"app"};
  run.input.digest = "inputs";
  run.timeout = 10s;
  worker_->handle_command(command(3, run));
  ASSERT_TRUE(executor_.run_until(
      [this] { return seen()->roles[RoleName{"app"}].configured_digest == "inputs"; }, 20s));

  SetHealthChecks order;
  order.incarnation = {term, 1};
  order.digest = "checks";
  order.checks.push_back({RoleName{"app"}, "", {}, 2s, 1s, 3});
  worker_->handle_command(command(4, order));
  EXPECT_TRUE(executor_.run_until(
      [this] { return seen()->roles[RoleName{"app"}].health == Health::passing; }, 10s));

  provider_.set_script(app1, ScriptPurpose::Kind::check, RoleName{"app"},
                       {1, "port 80 is closed", 10ms});
  ASSERT_TRUE(executor_.run_until(
      [this] { return seen()->roles[RoleName{"app"}].health == Health::failing; }, 20s));
  EXPECT_EQ(seen()->roles[RoleName{"app"}].error, "‹port 80 is closed›");
}

// A role's load is unknown before its start and after a failed metrics script.
TEST_F(WorkerTest, ReportsLoads) {
  const RoleName app{"app"};
  worker_->handle_command(command(1, start_vm(1)));
  ASSERT_TRUE(executor_.run_until([this] { return seen() && seen()->takes_commands(); }, 10s));
  SetHealthChecks order{{term, 1}, {}, "checks", {{app, "", {}, 2s, 1s, 1}}};
  worker_->handle_command(command(2, order));
  provider_.set_script(app1, ScriptPurpose::Kind::metrics, app, {0, "jobs=2\nload=4", 10ms});
  executor_.run_for(10s);
  EXPECT_EQ(seen()->roles[app].load, std::nullopt) << "it has not started";
  RunScript run{{term, 1}, app, ScriptKind::start, "", {}, 10s, {}};
  run.input.digest = "inputs";
  worker_->handle_command(command(3, run));
  const auto reports = [&](std::optional<int> load) {
    return executor_.run_until([&] { return seen()->roles[app].load == load; }, 10s);
  };
  EXPECT_TRUE(reports(4));
  EXPECT_EQ(seen()->roles[app].health, Health::unknown) << "a metrics script is not a health check";
  provider_.set_script(app1, ScriptPurpose::Kind::metrics, app, {1, "load=5", 10ms});
  EXPECT_TRUE(reports(std::nullopt));
  provider_.set_script(app1, ScriptPurpose::Kind::metrics, app, {0, "load=0", 10ms});
  EXPECT_TRUE(reports(0));
  // A metrics script that runs during the drain returns an outdated load.
  provider_.set_script(app1, ScriptPurpose::Kind::metrics, app, {0, "load=7", 900ms});
  EXPECT_TRUE(reports(7));
  executor_.run_for(2200ms);
  worker_->handle_command(
      command(4, RunScript{{term, 1}, app, ScriptKind::drain, "", {}, 10s, {}}));
  executor_.run_for(5s);
  EXPECT_EQ(seen()->roles[app].draining, Draining::done);
  EXPECT_EQ(seen()->roles[app].load, std::nullopt) << "a drained role has no load";
}

// Old values could make autoscaling remove instances that are needed.
TEST_F(WorkerTest, ReportsRatesUntilALongScriptMakesThemStale) {
  const RoleName app{"app"};
  worker_->handle_command(command(1, start_vm(1)));
  ASSERT_TRUE(executor_.run_until([this] { return seen() && seen()->takes_commands(); }, 10s));
  provider_.set_script(app1, ScriptPurpose::Kind::metrics, app,
                       {0, "", 10ms, {{"hits_total", 50}}});
  worker_->handle_command(
      command(2, SetHealthChecks{{term, 1}, {}, "checks", {{app, "", {}, 2s, 1s, 1, true}}}));
  executor_.run_for(10s);
  EXPECT_NEAR(seen()->roles[app].metrics["hits_per_second"], 50, 2);
  provider_.set_script(app1, ScriptPurpose::Kind::start, app, {0, "", 60s});
  worker_->handle_command(
      command(3, RunScript{{term, 1}, app, ScriptKind::start, "", {}, 120s, {}}));
  executor_.run_for(10s);
  EXPECT_EQ(seen()->roles[app].metrics, MetricValues{});
}

// A role's failures are kept until a command clears them.
TEST_F(WorkerTest, ClearsFailuresOnCommand) {
  worker_->handle_command(command(1, start_vm(1)));
  ASSERT_TRUE(executor_.run_until([this] { return seen() && seen()->takes_commands(); }, 10s));
  provider_.set_script(app1, ScriptPurpose::Kind::start, RoleName{"app"}, {1, "no license", 10ms});
  RunScript run;
  run.incarnation = {term, 1};
  run.role = RoleName{"app"};
  run.input.digest = "inputs";
  run.timeout = 10s;
  const auto failed = [this] { return seen()->roles[RoleName{"app"}].start.count; };
  worker_->handle_command(command(2, run));
  worker_->handle_command(command(3, run));
  ASSERT_TRUE(executor_.run_until([&] { return failed() == 2; }, 20s));
  executor_.run_for(1s);
  worker_->handle_command(command(4, ForgetFailures{{term, 1}, RoleName{"other"}}));
  executor_.run_for(1s);
  EXPECT_EQ(failed(), 2) << "the command named another role";
  worker_->handle_command(command(5, ForgetFailures{{term, 1}, RoleName{"app"}}));
  executor_.run_for(1s);
  EXPECT_EQ(failed(), 0);
  ASSERT_EQ(answers_.size(), 5U);
  EXPECT_TRUE(answers_[4].ok);
}

// The report has the drains and members that the guest recorded, and their failures.
TEST_F(WorkerTest, ReportsDrainsAndMembers) {
  const RoleName app{"app"};
  worker_->handle_command(command(1, start_vm(1)));
  ASSERT_TRUE(executor_.run_until([this] { return seen() && seen()->takes_commands(); }, 10s));
  std::uint64_t number = 1;
  const auto digests = [this] {
    const auto now = seen();
    std::vector<std::string> all;
    for (const Joined& joined : now->joined) all.push_back(joined.digest);
    return all;
  };
  const auto run = [&](ScriptKind kind, int exit_code) {
    const auto purpose = kind == ScriptKind::drain  ? ScriptPurpose::Kind::drain
                         : kind == ScriptKind::join ? ScriptPurpose::Kind::join
                                                    : ScriptPurpose::Kind::leave;
    provider_.set_script(app1, purpose, app, {exit_code, "2 jobs run", 10ms});
    RunScript script{{term, 1}, app, kind, "", {{}, "", "inputs"}, 10s, {}};
    if (kind != ScriptKind::drain) script.member = {{"f-node-2"}, {"node"}, "10.0.0.12", 2};
    worker_->handle_command(command(++number, script));
    ASSERT_TRUE(executor_.run_until([&] { return answers_.size() == number; }, 10s));
    const auto at_once = digests();
    executor_.run_for(20s);
    EXPECT_EQ(digests(), at_once) << "later probes confirm the state";
  };
  EXPECT_EQ(seen()->roles[app].draining, Draining::no);
  run(ScriptKind::drain, 1);
  EXPECT_EQ(seen()->roles[app].draining, Draining::asked);
  EXPECT_EQ(seen()->roles[app].drain.count, 1);
  EXPECT_NE(seen()->roles[app].drain.error.find("2 jobs run"), std::string::npos);
  run(ScriptKind::drain, 0);
  EXPECT_EQ(seen()->roles[app].draining, Draining::done);
  EXPECT_EQ(seen()->roles[app].drain.count, 0);
  EXPECT_NEAR(std::chrono::duration<double>(seen()->roles[app].drain_since).count(), 40, 2);

  run(ScriptKind::join, 1);
  ASSERT_EQ(seen()->joined.size(), 1U) << "a failed join is reported without a guest record";
  EXPECT_EQ(seen()->joined[0].failure.count, 1);
  EXPECT_EQ(seen()->joined[0].digest, "");
  run(ScriptKind::join, 0);
  ASSERT_EQ(seen()->joined.size(), 1U);
  EXPECT_EQ(seen()->joined[0].digest, "inputs");
  EXPECT_EQ(seen()->joined[0].member.address, "10.0.0.12");
  EXPECT_EQ(seen()->joined[0].failure.count, 0);
  run(ScriptKind::leave, 1);
  EXPECT_EQ(seen()->joined.at(0).failure.count, 1);
  EXPECT_EQ(seen()->joined.at(0).digest, "") << "a failed leave invalidates the join";
  run(ScriptKind::leave, 0);
  EXPECT_TRUE(seen()->joined.empty());
}

// A hanging guest is probed on a separate strand, and the report shows for how long it has hung.
TEST_F(WorkerTest, ProbesAHangingGuestOnItsOwnStrand) {
  worker_->handle_command(command(1, start_vm(1)));
  ASSERT_TRUE(executor_.run_until([this] { return seen() && seen()->takes_commands(); }, 10s));
  executor_.hanging = {guest_strand(app1), unresponsive_guest_strand(app1)};
  ASSERT_TRUE(executor_.run_until([this] { return !seen()->takes_commands(); }, 30s));
  executor_.run_for(60s);
  EXPECT_NEAR(std::chrono::duration<double>(seen()->since).count(), 60, 1);
  executor_.hanging = {unresponsive_guest_strand(app1)};
  executor_.run_for(60s);
  EXPECT_FALSE(seen()->takes_commands()) << "the guest is probed on the separate strand";
  executor_.hanging.clear();
  EXPECT_TRUE(executor_.run_until([this] { return seen()->takes_commands(); }, 30s));
  EXPECT_LT(seen()->since, 1s);
}

// After a probe times out, the next one waits twice as long.
TEST_F(WorkerTest, ProbesAHangingGuestWithBackoff) {
  worker_->handle_command(command(1, start_vm(1)));
  ASSERT_TRUE(executor_.run_until([this] { return seen() && seen()->takes_commands(); }, 10s));
  executor_.hanging = {guest_strand(app1), unresponsive_guest_strand(app1)};
  executor_.run_for(30s);
  const int before = executor_.hung;
  executor_.run_for(240s);
  EXPECT_LE(executor_.hung - before, 10) << "8 s each, and 16 s between two";
}

// A guest that reboots by itself loses its configuration, and the report shows that.
TEST_F(WorkerTest, OnlyTheBootAfterAStartHoldsUpOtherStarts) {
  const auto holds_up = [this] { return seen() && seen()->just_started; };
  worker_->handle_command(command(1, start_vm(1)));
  EXPECT_TRUE(executor_.run_until(holds_up, 10s));
  executor_.run_for(30s);
  provider_.reboot_guest(app1);
  EXPECT_FALSE(executor_.run_until(holds_up, 30s));
}

TEST_F(WorkerTest, NoticesAGuestThatRebooted) {
  worker_->handle_command(command(1, start_vm(1)));
  ASSERT_TRUE(executor_.run_until([this] { return seen() && seen()->takes_commands(); }, 10s));
  Configure configure;
  configure.incarnation = {term, 1};
  configure.address = "10.0.0.11";
  configure.digest = "d";
  worker_->handle_command(command(2, configure));
  ASSERT_TRUE(executor_.run_until([this] { return seen()->network_digest == "d"; }, 10s));
  provider_.reboot_guest(app1);
  EXPECT_TRUE(executor_.run_until(
      [this] { return seen()->takes_commands() && seen()->network_digest.empty(); }, 30s));
}

// Without a VM event, the unanswered health check reveals the reboot long before the next probe.
TEST_F(WorkerTest, NoticesARebootByAnUnansweredHealthCheck) {
  worker_->handle_command(command(1, start_vm(1)));
  ASSERT_TRUE(executor_.run_until([this] { return seen() && seen()->takes_commands(); }, 10s));
  RunScript run;
  run.incarnation = {term, 1};
  run.role = RoleName{"app"};
  run.input.digest = "inputs";
  run.timeout = 10s;
  worker_->handle_command(command(2, run));
  SetHealthChecks order;
  order.incarnation = {term, 1};
  order.digest = "checks";
  order.checks.push_back({RoleName{"app"}, "", {}, 2s, 1s, 3});
  worker_->handle_command(command(3, order));
  executor_.run_for(17s);  // Waits until the probes are infrequent.
  ASSERT_EQ(seen()->roles[RoleName{"app"}].health, Health::passing);
  const auto probes = [this] {
    const auto calls = provider_.calls();
    return std::count(calls.begin(), calls.end(),
                      "start_command " + app1.value + " ");  // A probe has no log name.
  };
  const auto before = probes();
  executor_.run_for(30s);
  EXPECT_LE(probes() - before, 3) << "passing health checks replace probes";
  const auto last = probes();
  ASSERT_TRUE(executor_.run_until([&] { return probes() > last; }, 20s));
  executor_.run_for(1s);  // The next probe is far off.
  provider_.listen([](const VmEvent&) {});
  provider_.reboot_guest(app1);
  EXPECT_TRUE(executor_.run_until(
      [this] { return seen()->roles[RoleName{"app"}].configured_digest.empty(); }, 8s));
}

}  // namespace
}  // namespace cierzo::guest_actions_test
