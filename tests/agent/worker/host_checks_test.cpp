// Tests the checks from the host, and guests that run no commands, as a worker reports them.
#include "tests/agent/worker/fixture.hpp"

namespace cierzo::host_checks_test {
namespace {

using namespace std::chrono_literals;
using test::app1;

class HostChecksTest : public test::WorkerTest {
 protected:
  void start(GuestAccess access = GuestAccess::none) {
    StartVm work = start_vm(1);
    work.instance.spec.access = access;
    worker_->handle_command(command(++commands_, work));
    ASSERT_TRUE(executor_.run_until([this] { return running(); }, 10s));
    set_check();
  }
  void start_and_pass(GuestAccess access = GuestAccess::none) {
    start(access);
    ASSERT_TRUE(becomes(Health::passing, 10s));
    executor_.run_for(10s);
  }
  void set_check() {
    RoleCheck check{{"app"}, {}, {}, 5s, 3s, 3, true};
    check.from_host = HostCheck{HostCheck::Kind::tcp, 80};
    worker_->handle_command(
        command(++commands_, SetHealthChecks{{test::worker_term, 1}, {check}, "d"}));
  }
  void refuse() { provider_.set_check_reply(app1, {CheckReply::Kind::failed, "refused"}); }
  void reboot() {
    provider_.reboot_guest(app1);
    worker_->handle_vm_event({VmEvent::What::rebooted, app1});
  }
  RoleObserved role() const { return seen()->roles[RoleName{"app"}]; }
  bool becomes(Health health, Duration limit) {
    return executor_.run_until([&] { return role().health == health; }, limit);
  }
  long commands_in_guest() const {
    return std::ranges::count_if(provider_.calls(), [](const std::string& call) {
      return call.starts_with("start_command");
    });
  }

  std::uint64_t commands_ = 0;
};

TEST_F(HostChecksTest, AGuestWithoutAnAgentIsUpOnceItsCheckPasses) {
  provider_.set_guest_silent(app1, true);
  start();
  EXPECT_EQ(seen()->readiness, Readiness::booting);
  ASSERT_TRUE(becomes(Health::passing, 10s));
  EXPECT_EQ(seen()->readiness, Readiness::up);
  provider_.hang_guest(app1);
  EXPECT_TRUE(becomes(Health::failing, 16s));
}

TEST_F(HostChecksTest, ChannelNoneRunsNoCommandThroughAWorkingAgent) {
  start_and_pass();
  executor_.run_for(5min);
  EXPECT_EQ(commands_in_guest(), 0);
  EXPECT_EQ(seen()->readiness, Readiness::up);
}

TEST_F(HostChecksTest, AnAgentWithoutAShellIsRarelyAskedUntilItGetsOne) {
  provider_.set_lacks_shell(app1, true);
  start_and_pass(GuestAccess::qemu_agent);
  executor_.run_for(5min);
  EXPECT_EQ(seen()->readiness, Readiness::up);
  EXPECT_LT(commands_in_guest(), 20);
  provider_.set_lacks_shell(app1, false);
  EXPECT_TRUE(executor_.run_until([this] { return seen()->takes_commands(); }, 35s));
}

TEST_F(HostChecksTest, EachBootGetsTheBootTimeoutButARebootLoopDoesNot) {
  start_and_pass();
  refuse();
  for (int boot = 0; boot < 9; ++boot) {
    reboot();
    ASSERT_FALSE(becomes(Health::failing, 1min));
  }
  reboot();
  EXPECT_TRUE(becomes(Health::failing, 2min));
  worker_->handle_command(command(++commands_, ResetVm{{test::worker_term, 1}}));
  ASSERT_TRUE(becomes(Health::unknown, 1s));
  EXPECT_FALSE(becomes(Health::failing, 9min));
}

TEST_F(HostChecksTest, ARestartedAgentKnowsThatTheGuestHadBooted) {
  start_and_pass();
  refuse();
  make_worker({});
  set_check();
  EXPECT_TRUE(becomes(Health::failing, 40s));
}

TEST_F(HostChecksTest, ARestartedAgentLetsABootGoOn) {
  refuse();
  start();
  executor_.run_for(1min);
  make_worker({});
  set_check();
  EXPECT_FALSE(becomes(Health::failing, 9min));
}

TEST_F(HostChecksTest, AMissingRouteMakesAFailingRoleUnknown) {
  start_and_pass();
  refuse();
  ASSERT_TRUE(becomes(Health::failing, 16s));
  provider_.set_check_reply(app1, {CheckReply::Kind::not_sent, "no route"});
  ASSERT_TRUE(becomes(Health::unknown, 6s));
  EXPECT_FALSE(becomes(Health::failing, 1h));
  EXPECT_TRUE(role().unchecked);
  EXPECT_EQ(role().error, "no route");
}

TEST_F(HostChecksTest, AFrozenGuestDoesNotFail) {
  start_and_pass();
  provider_.set_frozen(app1, true);
  refuse();
  EXPECT_FALSE(becomes(Health::failing, 5min));
  provider_.set_frozen(app1, false);
  EXPECT_TRUE(becomes(Health::failing, 20s));
}

TEST_F(HostChecksTest, AGuestThatWaitsForItsStorageDoesNotFail) {
  start_and_pass();
  provider_.set_storage_stalled(app1, true);
  refuse();
  EXPECT_FALSE(becomes(Health::failing, 1h));
  EXPECT_NE(role().error.find("waiting for its storage"), std::string::npos) << role().error;
  provider_.set_storage_stalled(app1, false);
  EXPECT_TRUE(becomes(Health::failing, 20s));
}

TEST_F(HostChecksTest, AGuestDoesNotFailWhileTheHypervisorCannotTellWhatItWaitsFor) {
  start_and_pass();
  provider_.fail_next("read_activity", {FailureKind::timeout, "busy"}, 100);
  refuse();
  EXPECT_FALSE(becomes(Health::failing, 5min));
}

TEST_F(HostChecksTest, TheOnlyGuestDoesNotFailBehindTheFirewallOfItsHost) {
  start_and_pass();
  provider_.set_check_reply(app1, {CheckReply::Kind::no_reply, "no reply"});
  provider_.set_check_loss(app1, CheckLoss::reply);
  EXPECT_FALSE(becomes(Health::failing, 1h));
  EXPECT_NE(role().error.find("firewall"), std::string::npos) << role().error;
}

TEST_F(HostChecksTest, AGuestWithoutAnAgentGetsItsShutdownTimeoutWhileItUsesItsDisk) {
  provider_.set_guest_silent(app1, true);
  start_and_pass();
  provider_.set_disk_busy(app1, true);
  refuse();
  EXPECT_FALSE(becomes(Health::failing, 290s));
  EXPECT_TRUE(becomes(Health::failing, 40s));
}

TEST_F(HostChecksTest, ItGetsHalfAMinuteWithAnIdleDiskUnlessItHangs) {
  provider_.set_guest_silent(app1, true);
  start_and_pass();
  refuse();
  EXPECT_FALSE(becomes(Health::failing, 35s));
  EXPECT_TRUE(becomes(Health::failing, 20s));
  provider_.set_check_reply(app1, {CheckReply::Kind::passed});
  ASSERT_TRUE(becomes(Health::passing, 10s));
  provider_.hang_guest(app1);
  EXPECT_TRUE(becomes(Health::failing, 16s));
}

TEST_F(HostChecksTest, ALiveGuestWithoutAnAgentIsResetOnlyAfterItsShutdownTimeout) {
  const auto repair = [this](const std::string& call) {
    worker_->handle_command(command(++commands_, ResetVm{{test::worker_term, 1}}));
    executor_.run_for(1s);
    return std::ranges::count(provider_.calls(), call + " " + app1.value);
  };
  provider_.set_guest_silent(app1, true);
  start_and_pass();
  provider_.set_ignores_shutdown(app1, true);
  refuse();
  ASSERT_TRUE(becomes(Health::failing, 1min));
  EXPECT_EQ(repair("reset"), 0);
  EXPECT_EQ(std::ranges::count(provider_.calls(), "reboot " + app1.value), 1);
  provider_.hang_guest(app1);  // Its shutdown has turned the network off.
  provider_.set_check_reply(app1, {CheckReply::Kind::no_reply, "no reply"});
  EXPECT_FALSE(becomes(Health::failing, 290s));
  ASSERT_TRUE(becomes(Health::failing, 40s));
  EXPECT_EQ(repair("reset"), 1);

  provider_.set_check_reply(app1, {CheckReply::Kind::passed});
  ASSERT_TRUE(becomes(Health::passing, 1min));
  provider_.hang_guest(app1);
  ASSERT_TRUE(becomes(Health::failing, 30s));
  EXPECT_EQ(repair("reset"), 2) << "a guest that hangs is not asked";
}

TEST_F(HostChecksTest, TheTimeForAShutdownEndsWhenItsDiskIsIdle) {
  provider_.set_guest_silent(app1, true);
  start_and_pass();
  provider_.set_disk_busy(app1, true);
  refuse();
  EXPECT_FALSE(becomes(Health::failing, 1min));
  provider_.set_disk_busy(app1, false);
  EXPECT_TRUE(becomes(Health::failing, 50s));
}

TEST_F(HostChecksTest, AGuestWhoseAgentAnswersFailsDespiteItsBusyDisk) {
  start_and_pass();
  provider_.set_disk_busy(app1, true);
  refuse();
  EXPECT_TRUE(becomes(Health::failing, 16s));
}

TEST_F(HostChecksTest, AGuestWhoseAgentHasEndedGetsItsShutdownTimeout) {
  start_and_pass();
  provider_.set_guest_silent(app1, true);
  worker_->handle_vm_event({VmEvent::What::guest_gone, app1});
  refuse();
  EXPECT_FALSE(becomes(Health::failing, 290s));
  EXPECT_TRUE(becomes(Health::failing, 30s));
}

TEST_F(HostChecksTest, AGuestThatHasOutlivedItsAgentGetsNoSuchTime) {
  start_and_pass();
  provider_.set_guest_silent(app1, true);
  worker_->handle_vm_event({VmEvent::What::guest_gone, app1});
  executor_.run_for(20s);
  refuse();
  EXPECT_TRUE(becomes(Health::failing, 50s));
}

TEST_F(HostChecksTest, AGuestThatIgnoresItsShutdownDoesNotFailMeanwhile) {
  start_and_pass();
  provider_.set_ignores_shutdown(app1, true);
  refuse();
  worker_->handle_command(command(++commands_, StopVm{{test::worker_term, 1}, 1min}));
  EXPECT_FALSE(becomes(Health::failing, 2min));
  EXPECT_TRUE(seen()->forced_off);
}

}  // namespace
}  // namespace cierzo::host_checks_test
