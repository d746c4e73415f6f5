// Tests which VMs a worker probes on their network.
#include "tests/agent/worker/fixture.hpp"

namespace cierzo::network_monitor_test {
namespace {

using namespace std::chrono_literals;
using test::app1;

// A worker with one configured guest.
class NetworkMonitorTest : public test::WorkerTest, NetworkProbe {
 protected:
  void SetUp() override {
    HostDrivers drivers = provider_.drivers();
    drivers.network = this;
    WorkerConfig config;
    config.self = HostId{2};
    config.boot = "boot";
    config.state_id = "state";
    config.networks = {{"shop", "10.0.0.0/8", "br0", "", {}}};
    worker_ = std::make_unique<Worker>(dependencies(drivers, guard_), std::move(config));
    worker_->start();
    executor_.run_for(100ms);
    StartVm start = start_vm(1);
    start.instance.spec.access = access_;
    if (!shared_image_.empty()) {
      start.instance.disk = Disk::shared;
      start.instance.image = start.instance.spec.image = shared_image_;
    }
    worker_->handle_command(command(1, start));
    ASSERT_TRUE(executor_.run_until([this] { return seen() && seen()->takes_commands(); }, 10s));
    Configure configure;
    configure.incarnation = {test::worker_term, 1};
    configure.address = "10.0.0.11";
    configure.digest = "network-digest";
    worker_->handle_command(command(2, configure));
    ASSERT_TRUE(executor_.run_until([this] { return !seen()->network_digest.empty(); }, 10s));
  }

  NetworkFindings probe(const NetworkQuery& request) override {
    NetworkFindings found{{{"10.0.0.0/8", {}}}};
    for (const ProbeTarget& vm : request.targets) {
      if (!probes_guests_) continue;
      found.targets[vm.instance] = fault_;
      if (!fault_.empty() && !has_conflict_) found.silent.insert(vm.instance);
    }
    return found;
  }

  std::string fault_, shared_image_;
  bool probes_guests_ = true, has_conflict_ = false;
  GuestAccess access_ = GuestAccess::qemu_agent;
};

// The guest is reset, and then has no guest agent.
struct BootMonitorTest : NetworkMonitorTest {
  GuestBoot::Stage stage_after_reset(Duration time) {
    worker_->handle_command(command(3, ResetVm{{test::worker_term, 1}}));
    executor_.run_for(200ms);
    provider_.set_guest_silent(app1, true);
    executor_.run_for(time);
    return seen()->boot.stage;
  }
};

TEST_F(BootMonitorTest, OnlyTheGuestsOwnAnswerEndsTheWait) {
  fault_ = "another system uses its address";
  has_conflict_ = true;
  EXPECT_EQ(stage_after_reset(5min), GuestBoot::Stage::silent);
  fault_.clear();
  executor_.run_for(20s);
  EXPECT_EQ(seen()->boot.stage, GuestBoot::Stage::up);
}

TEST_F(BootMonitorTest, AGuestThatNoProbeReachesIsNotAwaitedForever) {
  probes_guests_ = false;
  EXPECT_EQ(stage_after_reset(1min), GuestBoot::Stage::silent);
  executor_.run_for(2min);
  EXPECT_EQ(seen()->boot.stage, GuestBoot::Stage::unobserved);
}

TEST_F(BootMonitorTest, AGuestThatFallsSilentBeforeItIsConfiguredIsAwaitedAgain) {
  worker_->handle_command(command(3, ResetVm{{test::worker_term, 1}}));
  executor_.run_for(10s);
  ASSERT_TRUE(seen()->takes_commands() && seen()->network_digest.empty());
  provider_.set_guest_silent(app1, true);
  ASSERT_TRUE(executor_.run_until([this] { return !seen()->takes_commands(); }, 30s));
  EXPECT_EQ(seen()->boot.stage, GuestBoot::Stage::silent);
}

struct SharedDiskMonitorTest : NetworkMonitorTest {
  SharedDiskMonitorTest() { shared_image_ = "/shared/nfs/a.img"; }
};

// With native AIO, no thread of QEMU shows that it waits.
TEST_F(SharedDiskMonitorTest, AGuestIsNotHungWhileItsStorageIs) {
  worker_->storage().set_questions({{shared_image_}, {shared_image_}, {shared_image_}});
  executor_.run_for(10s);
  executor_.hanging = {"storage /shared/nfs"};
  provider_.set_guest_silent(app1, true);
  fault_ = "it does not answer";
  const auto is_silent = [&] { return seen()->silence.phase != Silence::Phase::none; };
  executor_.run_for(60s);
  EXPECT_FALSE(is_silent());
  executor_.hanging.clear();
  EXPECT_TRUE(executor_.run_until(is_silent, 60s));
}

struct SshNetworkMonitorTest : NetworkMonitorTest {
  SshNetworkMonitorTest() { access_ = GuestAccess::ssh; }
};

TEST_F(SshNetworkMonitorTest, AFaultThatBreaksSshIsReportedAtOnce) {
  provider_.set_guest_silent(app1, true);
  ASSERT_TRUE(executor_.run_until([this] { return !seen()->takes_commands(); }, 2min));
  fault_ = "another system uses its address";
  executor_.run_for(20s);
  EXPECT_EQ(seen()->reachability.fault, fault_);
}

// The planner reports the fault once the guest's boot_timeout has passed.
TEST_F(NetworkMonitorTest, AGuestWithoutItsAgentAndItsAddressMayBeRebooting) {
  provider_.set_guest_silent(app1, true);
  ASSERT_TRUE(executor_.run_until([this] { return !seen()->takes_commands(); }, 2min));
  fault_ = "it does not answer";
  executor_.run_for(20s);
  EXPECT_EQ(seen()->reachability, (Reachability{"10.0.0.11", fault_, false, true}));
}

TEST_F(NetworkMonitorTest, TheStopOfAHungGuestDoesNotWaitForItsShutdown) {
  executor_.run_for(10s);
  provider_.set_guest_silent(app1, true);
  provider_.set_ignores_shutdown(app1, true);
  fault_ = "it does not answer";
  worker_->handle_command(command(
      3, StopVm{.incarnation = {test::worker_term, 1}, .grace = 5min, .hang_timeout = 30s}));
  executor_.run_for(30s);
  EXPECT_EQ(seen()->silence.phase, Silence::Phase::running);
  executor_.run_for(30s);
  EXPECT_EQ(seen()->presence, Presence::absent);
  EXPECT_TRUE(seen()->forced_off);
}

// The VM is paused then, and only the next command can resume it.
TEST_F(NetworkMonitorTest, ASlowStopEndsWithTheHostLease) {
  provider_.set_ignores_shutdown(app1, true);
  worker_->handle_command(command(3, StopVm{{test::worker_term, 1}, 5min}));
  executor_.run_for(20s);
  host_lease_.host_lease_valid = false;
  executor_.run_for(5s);
  EXPECT_TRUE(worker_->report().unfinished.empty());
  EXPECT_TRUE(running());
}

TEST_F(NetworkMonitorTest, APausedVmIsNotProbed) {
  provider_.pause(app1);
  fault_ = "it does not answer";
  executor_.run_for(5min);
  EXPECT_EQ(seen()->reachability.fault, "");
}

}  // namespace
}  // namespace cierzo::network_monitor_test
