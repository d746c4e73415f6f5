// How a guest is monitored while its host freezes or thaws it.
#include "monitor/health/guest_monitor.hpp"

#include <gtest/gtest.h>

#include "tests/support/virtual_executor.hpp"

namespace cierzo::guest_monitor_test {
namespace {

using namespace std::chrono_literals;

// A guest whose agent answers nothing during a freeze.
class FreezingChannel : public GuestChannel {
 public:
  Outcome ping(const InstanceName& /*name*/) override { return answer(); }
  Outcome start_command(const InstanceName& /*name*/, const GuestCommand& /*command*/,
                        GuestHandle& /*handle*/) override {
    return answer();
  }
  GuestProgress command_progress(const InstanceName& /*name*/,
                                 const GuestHandle& /*handle*/) override {
    return {answer(), !freezes, exit_code, output};
  }
  Outcome set_clock(const InstanceName& /*name*/) override { return answer(); }
  [[nodiscard]] bool is_freezing(const InstanceName& /*name*/) const override { return freezes; }

  bool freezes = false;
  int exit_code = 0;
  std::string output = "boot first";
  int requests_during_freeze = 0;

 private:
  Outcome answer() {
    if (!freezes) return {};
    ++requests_during_freeze;
    return {FailureKind::timeout, "no answer"};
  }
};

class SlowFreeze : public testing::Test {
 public:
  SlowFreeze() {
    monitor->start();
    executor.run_for(1s);
  }

  void check_every_second(bool from_host) const {
    RoleCheck check;
    check.role = role;
    check.every = check.timeout = 1s;
    check.failures = 1;
    check.without_start = true;
    if (from_host) check.from_host = HostCheck{};
    SetHealthChecks action;
    action.checks.push_back(check);
    monitor->set_checks(action);
  }

  void run_and_record(std::optional<GuestProgress>& result) const {
    GuestCommand command;
    command.timeout = 30s;
    monitor->run(command, [&result](const GuestProgress& progress) { result = progress; });
  }

  const RoleName role{"server"};
  VirtualExecutor executor;
  FreezingChannel channel;
  bool serves = true;
  const std::shared_ptr<GuestMonitor> monitor = std::make_shared<GuestMonitor>(
      executor, channel,
      [this](const InstanceName&, const RoleCheck&, const auto& done) {
        using enum Checks::Result::Kind;
        executor.post([done, kind = serves ? passed : failed] { done({kind, ""}); });
      },
      GuestMonitor::Vm{{"db-vm-1"}, GuestAccess::qemu_agent, true}, [] {});
};

TEST_F(SlowFreeze, TheGuestStaysReadyAndGetsNoRequest) {
  check_every_second(false);
  executor.run_for(1min);
  EXPECT_TRUE(monitor->agent_shows_life());
  channel.freezes = true;
  executor.run_for(9min);
  EXPECT_EQ(monitor->readiness(), Readiness::ready);
  EXPECT_FALSE(monitor->agent_shows_life())
      << "only its address and disks can tell it from a crash";
  EXPECT_EQ(channel.requests_during_freeze, 0);
}

TEST_F(SlowFreeze, APassingCheckCanNameAProblem) {
  const auto problem_after = [this](const std::string& output) {
    channel.output = "boot first\n" + output;
    executor.run_for(1min);
    Observed vm;
    monitor->describe(vm);
    EXPECT_EQ(vm.roles[role].health, Health::passing);
    return vm.roles[role].problem;
  };
  check_every_second(false);
  EXPECT_EQ(problem_after("cierzo-problem: full\nother"), "‹full›");
  EXPECT_EQ(problem_after("fine"), "");
}

TEST_F(SlowFreeze, AFailedCheckFromTheHostCountsOnlyAfterTheThaw) {
  check_every_second(true);
  executor.run_for(1min);
  channel.freezes = true;
  serves = false;
  EXPECT_FALSE(executor.run_until([&] { return monitor->is_role_failing(role); }, 9min));
  channel.freezes = false;
  executor.run_for(5s);
  EXPECT_TRUE(monitor->is_role_failing(role));
}

TEST_F(SlowFreeze, ACheckInTheGuestThatTheFreezeHasHeldUpDoesNotCount) {
  check_every_second(false);
  executor.run_for(20ms);  // The check has started.
  channel.freezes = true;
  executor.run_for(2min);
  channel.freezes = false;
  channel.exit_code = 137;
  executor.run_for(100ms);  // Its result has arrived, but not that of the next one.
  channel.exit_code = 0;
  EXPECT_FALSE(executor.run_until([&] { return monitor->is_role_failing(role); }, 5s));
}

TEST_F(SlowFreeze, RunningAndNewScriptsEndAfterTheThaw) {
  std::optional<GuestProgress> running, later;
  run_and_record(running);
  executor.run_for(20ms);
  channel.freezes = true;
  run_and_record(later);
  executor.run_for(9min);
  EXPECT_FALSE(running || later);
  channel.freezes = false;
  executor.run_for(1s);
  EXPECT_TRUE(running && running->finished);
  EXPECT_TRUE(later && later->finished);
}

}  // namespace
}  // namespace cierzo::guest_monitor_test
