// Tests a worker with a fake hypervisor, in virtual time.
#include "tests/agent/worker/fixture.hpp"

namespace cierzo::worker_test {
namespace {

using namespace std::chrono_literals;
using test::app1;
using test::WorkerTest;
const Term term = test::worker_term;

TEST_F(WorkerTest, DoesNotReportAnImageBeforeCheckingIt) {
  worker_->storage().set_questions({.images = {"/var/tmp/a.img"}});
  EXPECT_TRUE(worker_->report().images_asked.empty());
  executor_.run_for(1s);
  EXPECT_EQ(worker_->report().images_asked, (std::vector<std::string>{"/var/tmp/a.img"}));
}

TEST_F(WorkerTest, AMountThatHangsAffectsOnlyItsOwnImages) {
  const std::string hung = "/shared/dead/a.img", other = "/shared/live/b.img";
  executor_.hanging = {"storage /shared/dead"};
  worker_->storage().set_questions({{hung, other}, {hung, other}, {hung, other}});
  executor_.run_for(10s);
  const auto stalls = [&](const std::string& image) {
    VmMetadata vm;
    vm.disk = Disk::shared;
    vm.spec.image = image;
    return worker_->storage().has_stalled_external_disk(vm);
  };
  EXPECT_TRUE(stalls(hung));
  EXPECT_FALSE(stalls(other));
  const Report report = worker_->report();
  EXPECT_TRUE(report.images.contains(other));
  EXPECT_FALSE(report.images.contains(hung));
  EXPECT_NE(report.contents.at(hung).problem.find("does not respond"), std::string::npos);
  executor_.hanging.clear();
  EXPECT_TRUE(executor_.run_until([&] { return worker_->report().images.contains(hung); }, 30s));
  EXPECT_FALSE(stalls(hung));
}

TEST_F(WorkerTest, StartsThatFindADiskLockedDoNotAddUp) {
  provider_.fail_next("create", {FailureKind::locked, "it is locked"}, 3);
  for (std::uint64_t number = 1; number <= 4; ++number) {
    worker_->handle_command(command(number, start_vm(number)));
    executor_.run_for(1s);
    EXPECT_EQ(seen()->start.locked, number < 4);
    EXPECT_EQ(seen()->start.count, number < 4 ? 1 : 0);
  }
}

TEST_F(WorkerTest, StartsAVmAndReportsWhenItsGuestAnswers) {
  worker_->handle_command(command(1, start_vm(1)));
  executor_.run_for(1s);
  ASSERT_TRUE(running());
  EXPECT_FALSE(seen()->takes_commands());
  EXPECT_EQ(seen()->incarnation, (Incarnation{term, 1}));
  EXPECT_TRUE(executor_.run_until([this] { return seen()->takes_commands(); }, 10s));
  ASSERT_EQ(answers_.size(), 1U);
  EXPECT_TRUE(answers_[0].ok);
}

// The disk's last incarnation must survive a power cut, so that the leader can find the newest
// disk.
TEST_F(WorkerTest, ReportsTheLastIncarnationOfADiskAfterARestart) {
  worker_->handle_command(command(1, start_vm(1)));
  executor_.run_for(5s);
  provider_.lose_power();
  make_worker({});
  ASSERT_TRUE(seen());
  EXPECT_EQ(seen()->presence, Presence::absent);
  EXPECT_EQ(seen()->incarnation, (Incarnation{term, 1}));
  EXPECT_FALSE(seen()->disk_unused);

  provider_.lose_disks();
  provider_.fail_next("run", {FailureKind::other, "QEMU has ended"}, 1);
  worker_->handle_command(command(2, start_vm(2)));
  executor_.run_for(1s);
  provider_.lose_power();
  make_worker({});
  ASSERT_TRUE(seen());
  EXPECT_EQ(seen()->incarnation, Incarnation{});
  EXPECT_TRUE(seen()->disk_unused) << "the disk was created, but no VM ran on it";
}

// The process still has the file open, so the VM keeps running.
TEST_F(WorkerTest, WarnsOnceIfTheDiskOfARunningVmIsDeleted) {
  worker_->handle_command(command(1, start_vm(1)));
  executor_.run_for(20s);
  EXPECT_TRUE(warnings_.empty());
  provider_.lose_disks();
  executor_.run_for(30s);
  EXPECT_TRUE(running());
  ASSERT_EQ(warnings_.size(), 1U);
  EXPECT_NE(warnings_[0].find("was deleted while the VM is running"), std::string::npos);
}

// Rule 17 (command fencing): a command is on disk before it has any effect.
TEST_F(WorkerTest, BeginsNoCommandBeforeItIsStored) {
  disk_takes_ = 2s;
  worker_->handle_command(command(1, start_vm(1)));
  executor_.run_for(1900ms);
  ASSERT_EQ(begun_.size(), 1U);
  EXPECT_FALSE(seen().has_value());
  executor_.run_for(1s);
  EXPECT_TRUE(running());
}

// This also holds for a command that was queued behind another.
TEST_F(WorkerTest, BeginsNoQueuedCommandBeforeItIsStored) {
  worker_->handle_command(command(1, start_vm(1)));
  disk_takes_ = 5s;
  worker_->handle_command(command(2, ResetVm{{term, 1}}));
  executor_.run_for(3s);
  ASSERT_TRUE(running());
  for (const std::string& call : provider_.calls()) EXPECT_NE(call, "reset " + app1.value);
  executor_.run_for(5s);
  const auto calls = provider_.calls();
  EXPECT_EQ(std::count(calls.begin(), calls.end(), "reset " + app1.value), 1);
}

// Rule 17 (command fencing): a command that is not above the high-water mark has no effect.
TEST_F(WorkerTest, PerformsACommandOnce) {
  worker_->handle_command(command(2, start_vm(1)));
  worker_->handle_command(command(2, start_vm(1)));
  worker_->handle_command(command(1, StopVm{{term, 1}, 0ms, false}));
  executor_.run_for(5s);
  EXPECT_EQ(begun_.size(), 1U);
  EXPECT_TRUE(running());
}

TEST_F(WorkerTest, RefusesAnotherBootStateTermOrLeaseEpoch) {
  std::vector<Command> wrong(4, command(1, start_vm(1)));
  wrong[0].boot = "before";
  wrong[1].state_id = "another";
  wrong[2].id.term = {2, HostId{1}};
  wrong[3].lease_epoch = 2;
  for (const Command& wrong_command : wrong) worker_->handle_command(wrong_command);
  executor_.run_for(5s);
  EXPECT_TRUE(begun_.empty());
  EXPECT_FALSE(seen().has_value());
  ASSERT_EQ(answers_.size(), 4U);
  for (const CommandResult& answer : answers_) EXPECT_TRUE(answer.refused);
}

// Rule 17 (command fencing): the host lease is checked when the action begins, and again before the
// CPUs run.
TEST_F(WorkerTest, DoesNotBeginWithoutAHostLease) {
  disk_takes_ = 1s;
  worker_->handle_command(command(1, start_vm(1)));
  executor_.run_for(500ms);
  host_lease_.host_lease_valid = false;
  host_lease_.lease_epoch = 0;
  executor_.run_for(5s);
  EXPECT_FALSE(seen().has_value());
  ASSERT_EQ(answers_.size(), 1U);
  EXPECT_TRUE(answers_[0].refused);
}

TEST_F(WorkerTest, StartsNoCpuIfTheHostLeaseEndsDuringCreation) {
  executor_.call_takes = 300ms;
  worker_->handle_command(command(1, start_vm(1)));
  executor_.run_for(100ms);  // The command is stored, and the VM is being created.
  host_lease_.host_lease_valid = false;
  host_lease_.lease_epoch = 0;
  executor_.run_for(5s);
  for (const std::string& call : provider_.calls()) EXPECT_NE(call, "run " + app1.value);
  const auto now = seen();
  EXPECT_TRUE(!now || now->presence == Presence::absent);
}

// Rule 17 (command fencing): a command is unfinished until a later poll shows its effect.
TEST_F(WorkerTest, ReportsACommandUntilItsEffectIsSeen) {
  provider_.listen([](const VmEvent&) {});  // No VM event triggers an earlier poll.
  executor_.call_takes = 5ms;
  worker_->handle_command(command(1, start_vm(1)));
  bool effect_without_end = true;
  for (int i = 0; i < 100; ++i) {
    executor_.run_for(1ms);
    const Report report = worker_->report();
    if (report.unfinished.empty()) {
      effect_without_end = !running();
      break;
    }
    EXPECT_EQ(report.last_accepted, (Stamp{term, 1}));
  }
  EXPECT_FALSE(effect_without_end);
  EXPECT_EQ(ended_, (std::vector<Stamp>{{term, 1}}));
}

// Rule 18 (unknown is not down): a hanging hypervisor leaves the state of the VMs unknown.
TEST_F(WorkerTest, KeepsItsLastInventoryWhileTheHypervisorHangs) {
  worker_->handle_command(command(1, start_vm(1)));
  executor_.run_for(2s);
  ASSERT_TRUE(running());
  executor_.hanging.insert(poll_strand);
  executor_.run_for(30s);
  EXPECT_FALSE(worker_->report().hypervisor_answers);
  EXPECT_TRUE(running()) << "the last state is kept; the leader treats it as unknown";
  executor_.hanging.clear();
  executor_.run_for(30s);
  EXPECT_TRUE(worker_->report().hypervisor_answers);
}

// The error is in the report, and is logged once instead of with every poll.
TEST_F(WorkerTest, LogsAHypervisorErrorOnce) {
  provider_.set_hypervisor_answers(false);
  executor_.run_for(30s);
  EXPECT_FALSE(worker_->report().hypervisor_answers);
  EXPECT_EQ(worker_->report().hypervisor_error, "there is no connection to libvirtd");
  ASSERT_EQ(warnings_.size(), 1U);
  EXPECT_NE(warnings_[0].find("systemctl status libvirtd"), std::string::npos);
  provider_.set_hypervisor_answers(true);
  executor_.run_for(5s);
  EXPECT_EQ(worker_->report().hypervisor_error, "");
}

// Rule 18 (unknown is not down): before the first successful poll, an unlisted VM is not absent.
TEST_F(WorkerTest, HasNoInventoryBeforeTheFirstSuccessfulPoll) {
  provider_.set_hypervisor_answers(false);
  make_worker({});
  executor_.run_for(10s);
  EXPECT_FALSE(worker_->report().polled);
  provider_.set_hypervisor_answers(true);
  executor_.run_for(5s);
  EXPECT_TRUE(worker_->report().polled);
  provider_.set_hypervisor_answers(false);
  executor_.run_for(5s);
  EXPECT_TRUE(worker_->report().polled) << "the last inventory is still reported";
}

// After a boot there are no VMs, but there may be disks. A late libvirtd must not make the VM
// restart elsewhere on an empty disk.
TEST_F(WorkerTest, AfterABootTheDisksAloneAreAnInventory) {
  worker_->handle_command(command(1, start_vm(1)));
  executor_.run_for(2s);
  provider_.set_hypervisor_answers(false);
  fresh_boot_ = true;
  make_worker({});
  executor_.run_for(5s);
  EXPECT_TRUE(worker_->report().polled);
  EXPECT_FALSE(worker_->report().hypervisor_answers);
  ASSERT_TRUE(seen()) << "its disk is listed";
  EXPECT_TRUE(seen()->has_local_disk);
}

// After a reboot the instance must not wait for a libvirtd that may never start. In the same boot
// it must wait.
TEST_F(WorkerTest, NoCommandOutlivesABoot) {
  provider_.set_hypervisor_answers(false);
  for (const bool booted : {false, true}) {
    fresh_boot_ = booted;
    executor_.hanging.insert(poll_strand);
    make_worker({command(1, start_vm(1))});
    executor_.run_for(20s);
    EXPECT_EQ(worker_->report().unfinished.size(), 1U)
        << "no poll has listed the command's disk yet";
    executor_.hanging.clear();
    executor_.run_for(20s);
    EXPECT_EQ(worker_->report().unfinished.size(), booted ? 0U : 1U);
  }
}

TEST_F(WorkerTest, AfterABootHasNoInventoryUntilTheDisksAreListed) {
  executor_.hanging.insert(poll_strand);
  fresh_boot_ = true;
  make_worker({});
  executor_.run_for(20s);
  EXPECT_FALSE(worker_->report().polled);
}

// A process exit is reported without a poll, and frees the VM's capacity.
TEST_F(WorkerTest, ReportsAProcessExitWhileTheHypervisorHangs) {
  worker_->handle_command(command(1, start_vm(1)));
  executor_.run_for(2s);
  ASSERT_TRUE(running());
  const int cpus_free = worker_->report().capacity.cpus_free;
  executor_.hanging.insert(poll_strand);
  changes_ = 0;
  provider_.crash(app1);
  executor_.run_for(1ms);
  EXPECT_EQ(changes_, 1) << "the exit is reported without delay";
  ASSERT_TRUE(seen());
  EXPECT_EQ(seen()->presence, Presence::absent);
  EXPECT_TRUE(seen()->has_local_disk);
  EXPECT_EQ(worker_->report().capacity.cpus_free, cpus_free + 1);
}

// The exit of an earlier incarnation does not affect the current VM.
TEST_F(WorkerTest, AppliesAProcessExitToItsIncarnationOnly) {
  worker_->handle_command(command(1, start_vm(2)));
  executor_.run_for(2s);
  ASSERT_TRUE(running());
  executor_.hanging.insert(poll_strand);
  worker_->handle_vm_event({VmEvent::What::died, app1, {term, 1}});
  executor_.run_for(1s);
  EXPECT_TRUE(running());
}

// libvirt lists an exited VM for a while, which must not make it present again.
TEST_F(WorkerTest, PrefersAProcessExitToAnOutdatedPoll) {
  worker_->handle_command(command(1, start_vm(1)));
  executor_.run_for(2s);
  ASSERT_TRUE(running());
  worker_->handle_vm_event({VmEvent::What::died, app1, {term, 1}});
  executor_.run_for(5s);
  EXPECT_EQ(seen()->presence, Presence::absent);
}

// The instance must start without backoff once the hypervisor is back.
TEST_F(WorkerTest, DoesNotCountAStartThatTheHypervisorDidNotAnswer) {
  provider_.fail_next("create", {FailureKind::unreachable, "libvirtd hangs"}, 1);
  worker_->handle_command(command(1, start_vm(1)));
  executor_.run_for(1s);
  ASSERT_EQ(answers_.size(), 1U);
  EXPECT_FALSE(answers_[0].ok);
  for (const Observed& observed : worker_->report().instances) EXPECT_EQ(observed.start.count, 0);
}

TEST_F(WorkerTest, CountsFailedStartsAndReportsTheError) {
  provider_.fail_next("create", {FailureKind::no_capacity, "out of memory"}, 2);
  worker_->handle_command(command(1, start_vm(1)));
  executor_.run_for(1s);
  worker_->handle_command(command(2, start_vm(2)));
  executor_.run_for(1s);
  ASSERT_TRUE(seen());
  EXPECT_EQ(seen()->start.count, 2);
  EXPECT_EQ(seen()->start.error, "out of memory");
  worker_->handle_command(command(3, start_vm(3)));
  executor_.run_for(1s);
  EXPECT_EQ(seen()->start.count, 0);
}

// Once the failure is forgotten, the planner stops the VM elsewhere to try this host again.
TEST_F(WorkerTest, RemembersForADayThatAStartFailed) {
  provider_.fail_next("create", {FailureKind::no_capacity, "out of memory"}, 1);
  worker_->handle_command(command(1, start_vm(1)));
  executor_.run_for(23h);
  ASSERT_TRUE(seen());
  EXPECT_EQ(seen()->start.count, 1);
  executor_.run_for(2h);
  EXPECT_FALSE(seen());
}

TEST_F(WorkerTest, ReportsTheCommandsOfAnEarlierProcess) {
  ended_.clear();
  executor_.hanging.insert(poll_strand);
  make_worker({command(7, start_vm(1))});
  EXPECT_EQ(worker_->report().unfinished.size(), 1U);
  executor_.hanging.clear();
  executor_.run_for(30s);
  EXPECT_TRUE(worker_->report().unfinished.empty());
  EXPECT_EQ(ended_.size(), 1U);
}

// Script texts and inputs may contain secrets, and a new leader does not need them.
TEST_F(WorkerTest, ReportsNoScriptsOrSecrets) {
  disk_takes_ = 10s;
  RunScript run;
  run.text = "secret text";
  run.input.environment["CIERZO_ATTRIBUTE_PASSWORD"] = "secret";
  worker_->handle_command(command(1, run));
  executor_.run_for(10ms);
  const Report report = worker_->report();
  ASSERT_EQ(report.unfinished.size(), 1U);
  const auto& reported = std::get<RunScript>(report.unfinished[0].action.work);
  EXPECT_TRUE(reported.text.empty());
  EXPECT_TRUE(reported.input.environment.empty());
}

TEST_F(WorkerTest, ReportsAMigrationWithoutTheSshKey) {
  disk_takes_ = 10s;
  MigrateVm migrate;
  migrate.instance.ssh.key = "secret";
  worker_->handle_command(command(1, migrate));
  executor_.run_for(10ms);
  const Action reported = worker_->report().unfinished.at(0).action;
  EXPECT_TRUE(std::get<MigrateVm>(reported.work).instance.ssh.key.empty());
}

// A booting guest ignores the power button.
TEST_F(WorkerTest, RepeatsTheShutdownRequest) {
  worker_->handle_command(command(1, start_vm(1)));
  ASSERT_TRUE(executor_.run_until([this] { return running(); }, 5s));
  provider_.set_ignores_shutdown(app1, true);
  worker_->handle_command(command(2, StopVm{{term, 1}, 30s, false}));
  executor_.run_for(2s);
  provider_.set_ignores_shutdown(app1, false);
  EXPECT_TRUE(executor_.run_until([this] { return !running(); }, 10s))
      << "the VM stops before the grace period ends";
}

// A restart of libvirtd must not turn a shutdown into a power cut.
TEST_F(WorkerTest, RepeatsAShutdownRequestThatHasFailed) {
  worker_->handle_command(command(1, start_vm(1)));
  ASSERT_TRUE(executor_.run_until([this] { return running(); }, 5s));
  provider_.fail_next("shutdown", {FailureKind::other, "no power button"}, 1);
  worker_->handle_command(command(2, StopVm{{term, 1}, 30s, false}));
  executor_.run_for(2s);
  EXPECT_TRUE(running());
  EXPECT_TRUE(executor_.run_until([this] { return !running(); }, 5s));
}

// The guest may be shutting down after the first request, so a failed repeat must not destroy it.
TEST_F(WorkerTest, KeepsTheGracePeriodIfARepeatedRequestFails) {
  worker_->handle_command(command(1, start_vm(1)));
  ASSERT_TRUE(executor_.run_until([this] { return running(); }, 5s));
  const auto count = [this](const std::string& call) {
    const auto calls = provider_.calls();
    return std::count(calls.begin(), calls.end(), call + " " + app1.value);
  };
  provider_.set_ignores_shutdown(app1, true);
  worker_->handle_command(command(2, StopVm{{term, 1}, 30s, false}));
  executor_.run_for(1s);
  ASSERT_EQ(count("shutdown"), 1);
  provider_.fail_next("shutdown", {FailureKind::timeout, "libvirtd hangs"}, 2);
  executor_.run_for(28s);
  EXPECT_TRUE(running());
  EXPECT_EQ(count("destroy"), 0);
  EXPECT_GT(count("shutdown"), 3) << "the request is repeated after failures";
  EXPECT_TRUE(executor_.run_until([this] { return !running(); }, 5s))
      << "the grace period has ended";
}

// Rule 24 (migration switchover): an admitted host can reach this host's hypervisor, so the leader
// must announce it.
TEST_F(WorkerTest, AdmitsAMigrationOnceAndOnlyIfAnnounced) {
  struct CountingTunnel : MigrationTunnel {
    void open(HostId, const InstanceName&, const TunnelTicket&, Opened) override {}
    Outcome admit(HostId, const InstanceName&, TunnelTicket&) override {
      ++admitted;
      return {};
    }
    void close(const InstanceName&) override {}
    int admitted = 0;
  } tunnel;
  tunnel_ = &tunnel;
  make_worker({});
  const auto ask = [&](HostId from, Stamp id) {
    worker_->migrator().received(from, ExpectVm{id, start_vm(1), 0});
    executor_.run_for(1s);
    return tunnel.admitted;
  };
  Command order = command(7, MigrateVm{start_vm(1).instance, {term, 1}, HostId{2}, "node2"});
  order.action.on = HostId{3};
  EXPECT_EQ(ask(HostId{3}, order.id), 0) << "the leader has not announced the migration";
  Command late = order;
  late.id.term = {2, HostId{1}};
  worker_->handle_command(late);
  EXPECT_EQ(ask(HostId{3}, late.id), 0) << "the announcement is from an old term";
  worker_->handle_command(order);
  EXPECT_EQ(ask(HostId{4}, order.id), 0) << "it comes from another host";
  EXPECT_EQ(ask(HostId{3}, order.id), 1);
  EXPECT_EQ(ask(HostId{3}, order.id), 1) << "once";
  Command earlier = order;
  --earlier.id.sequence;
  for (const Command& again : {order, earlier}) {
    worker_->handle_command(again);
    EXPECT_EQ(ask(HostId{3}, again.id), 1) << "an announcement that is repeated, or late";
  }
  worker_.reset();
}

struct OneHungClass final : DiskWatch {
  ClassReadings take_readings() override {
    ClassReadings all;
    all[""].emplace_back();
    all["hdd"].emplace_back().pending = 5s;
    return all;
  }
  Outcome fence(const PolledVm&) override { return {}; }
};

TEST_F(WorkerTest, APollThatHangsWithOneClassIsOvertaken) {
  static OneHungClass watch;  // It outlives the worker.
  HostDrivers drivers = provider_.drivers();
  drivers.disk_watch = &watch;
  WorkerConfig config;
  config.hung_disk_timeout = 30s;
  executor_.hanging.insert(poll_strand);
  worker_ = std::make_unique<Worker>(dependencies(drivers, guard_), std::move(config));
  worker_->start();
  executor_.run_for(25s);
  EXPECT_FALSE(worker_->report().polled);
  executor_.run_for(25s);
  EXPECT_TRUE(worker_->report().polled);
}

}  // namespace
}  // namespace cierzo::worker_test
