// The contract of the drivers (resources/providers/drivers.hpp). The same tests run on the fake
// host, on libvirt's test driver and on a real QEMU.
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>
#include <thread>
#include <vector>

#include "resources/guest/scripts.hpp"
#include "resources/storage/local/qcow2_metadata.hpp"
#include "tests/resources/providers/fixture.hpp"
#include "tests/support/privileges.hpp"

namespace cierzo::contract_test {
namespace {

class Contract : public testing::TestWithParam<HostKind> {
 protected:
  void SetUp() override {
    std::string why;
    host_ = make_test_host(GetParam(), why);
    ASSERT_TRUE(host_ != nullptr) << why;
  }
  ComputeDriver& compute() { return host_->drivers().compute; }
  GuestChannel& guests() { return host_->drivers().guests; }

  std::optional<PolledVm> seen(const InstanceName& name) {
    const auto poll = compute().poll();
    EXPECT_TRUE(poll.outcome.ok()) << poll.outcome.text;
    for (const auto& domain : poll.vms) {
      if (domain.metadata.instance == name) return domain;
    }
    return std::nullopt;
  }
  bool has_overlay(const InstanceName& name) {
    return compute().poll().disks.overlays.contains(name);
  }
  void create(const StartVm& start) {
    const auto outcome = compute().create(start);
    ASSERT_TRUE(outcome.ok()) << outcome.text;
  }
  void create_and_run(const StartVm& start) {
    create(start);
    const auto outcome = compute().run(start.instance.name, start.incarnation);
    ASSERT_TRUE(outcome.ok()) << outcome.text;
  }
  void wait_for_guest(const InstanceName& name) {
    ASSERT_TRUE(host_->wait([&] { return guests().ping(name).ok(); }, 60));
  }
  GuestProgress run_script(const InstanceName& name, const GuestCommand& command) {
    GuestHandle handle;
    GuestProgress progress;
    progress.outcome = guests().start_command(name, command, handle);
    if (!progress.outcome.ok()) return progress;
    const bool over = host_->wait(
        [&] {
          progress = guests().command_progress(name, handle);
          return progress.finished || !progress.outcome.ok();
        },
        60);
    EXPECT_TRUE(over);
    return progress;
  }
  ProbeResult probe(const InstanceName& name) {
    const auto progress = run_script(name, {probe_script(), {}, "probe", std::chrono::seconds(20)});
    EXPECT_TRUE(progress.outcome.ok()) << progress.outcome.text;
    return read_probe(progress.last_lines);
  }

  std::unique_ptr<TestHost> host_;
};

std::string name_of(const testing::TestParamInfo<HostKind>& info) {
  switch (info.param) {
    case HostKind::simulated:
      return "simulated";
    case HostKind::test_driver:
      return "test_driver";
    case HostKind::qemu:
      return "qemu";
  }
  return "unknown";
}

// Adds the real QEMU if there is one. tests/system/host_faults/test_provider.py provides it.
std::vector<HostKind> with_qemu(std::vector<HostKind> kinds) {
  if (std::getenv("CIERZO_TEST_HYPERVISOR") != nullptr) kinds.push_back(HostKind::qemu);
  return kinds;
}
INSTANTIATE_TEST_SUITE_P(Providers, Contract,
                         testing::ValuesIn(with_qemu({HostKind::simulated, HostKind::test_driver})),
                         name_of);

// libvirt's test driver has neither guests nor processes.
class GuestContract : public Contract {};
INSTANTIATE_TEST_SUITE_P(Providers, GuestContract,
                         testing::ValuesIn(with_qemu({HostKind::simulated})), name_of);

// These cases send signals to libvirtd and QEMU.
class QemuContract : public Contract {};
INSTANTIATE_TEST_SUITE_P(Providers, QemuContract, testing::ValuesIn(with_qemu({})), name_of);
GTEST_ALLOW_UNINSTANTIATED_PARAMETERIZED_TEST(QemuContract);

// Rule 17 (command fencing): the CPUs must not run before the term and the host lease are checked
// again.
TEST_P(Contract, a_vm_is_created_paused_until_run_is_called) {
  const auto start = start_of(1, 1);
  create(start);
  const auto created = seen(start.instance.name);
  ASSERT_TRUE(created);
  EXPECT_EQ(created->run, RunState::paused);
  EXPECT_EQ(created->metadata.incarnation, start.incarnation);
  EXPECT_EQ(created->metadata.resource, start.instance.resource);
  EXPECT_EQ(created->metadata.roles, start.instance.roles);
  EXPECT_EQ(created->metadata.spec, start.instance.spec);
  EXPECT_EQ(created->memory_kib, start.instance.memory_kib);
  EXPECT_EQ(created->vcpus, 1);
  EXPECT_TRUE(has_overlay(start.instance.name));

  EXPECT_TRUE(compute().run(start.instance.name, start.incarnation).ok());
  EXPECT_EQ(seen(start.instance.name)->run, RunState::running);
  EXPECT_TRUE(compute().run(start.instance.name, start.incarnation).ok()) << "run() is idempotent";
  for (int i = 0; i < 2; ++i)
    EXPECT_TRUE(compute().suspend(start.instance.name, start.incarnation).ok());
  EXPECT_EQ(seen(start.instance.name)->run, RunState::paused);
}

// The leader may have an outdated report of this host, or the model of a host with newer software.
TEST_P(QemuContract, no_common_cpu_prevents_a_start) {
  const std::pair<GuestCpu, bool> cases[] = {
      {{"Nehalem", "avx4096"}, true},  // libvirt does not know the feature.
      {{"Nehalem", "cvt16"}, true},    // QEMU does not.
      {{"Futurelake"}, true},
      {{"Nehalem", "avx512er"}, false}};  // The CPU lacks it.
  auto start = start_of(1, 1);
  for (const auto& [cpu, is_refused] : cases) {
    SCOPED_TRACE(cpu.model + " " + cpu.features);
    start.instance.common_cpu = cpu;
    create(start);
    const VmPlatform made = compute().poll().host.vm_platforms.at(0).platform;
    EXPECT_EQ(made.has_host_cpu, is_refused);
    EXPECT_FALSE(lists_name(made.cpu_features, "avx512er"));
    ASSERT_TRUE(compute().destroy(start.instance.name, start.incarnation).ok());
    ++start.incarnation.sequence;
  }
}

// This identifies the newer of two disks when both VMs are gone.
TEST_P(Contract, a_disk_records_its_last_incarnation) {
  const auto start = start_of(1, 1), next = start_of(1, 2);
  const auto& name = start.instance.name;
  const auto use = [&] { return compute().poll().disks.overlays[name]; };
  create(start);
  EXPECT_EQ(use(), (DiskUse{{}, true}));
  ASSERT_TRUE(compute().run(name, start.incarnation).ok());
  EXPECT_EQ(use(), (DiskUse{start.incarnation, false}));
  const Resume resume{start.incarnation, {{4, {2}}, 7}};
  ASSERT_TRUE(compute().renew(name, resume).ok());
  EXPECT_EQ(use(), (DiskUse{resume.incarnation, false})) << "the guard may resume the VM now";
  ASSERT_TRUE(compute().destroy(name, resume.incarnation).ok());
  create(next);
  ASSERT_TRUE(compute().destroy(name, next.incarnation).ok());
  EXPECT_EQ(use(), (DiskUse{resume.incarnation, false})) << "the next one never ran";
}

TEST_P(Contract, create_fails_when_the_name_is_taken) {
  create(start_of(1, 1));
  EXPECT_EQ(compute().create(start_of(1, 2)).kind, FailureKind::already_exists);
  EXPECT_EQ(seen({"test-node-1"})->metadata.incarnation, start_of(1, 1).incarnation);
}

// Rule 16 (resume and incarnations): a command for another incarnation has no effect.
TEST_P(Contract, another_incarnation_is_left_alone) {
  const auto start = start_of(1, 2);
  const auto other = start_of(1, 1).incarnation;
  const auto& name = start.instance.name;
  create(start);
  EXPECT_EQ(compute().run(name, other).kind, FailureKind::not_found);
  EXPECT_EQ(compute().reset(name, other).kind, FailureKind::not_found);
  EXPECT_EQ(compute().suspend(name, other).kind, FailureKind::not_found);
  EXPECT_EQ(compute().shutdown(name, other).kind, FailureKind::not_found);
  EXPECT_EQ(compute().renew(name, {other, {{9, {1}}, 1}}).kind, FailureKind::not_found);
  EXPECT_TRUE(compute().destroy(name, other).ok()) << "that incarnation is absent";
  const auto still = seen(name);
  ASSERT_TRUE(still);
  EXPECT_EQ(still->run, RunState::paused);
  EXPECT_EQ(still->metadata.incarnation, start.incarnation);
}

TEST_P(Contract, a_renewed_vm_runs_under_the_new_incarnation) {
  const auto start = start_of(1, 1);
  const auto& name = start.instance.name;
  const Resume resume{start.incarnation, {{4, {2}}, 7}};
  create(start);
  ASSERT_TRUE(seen(name));  // Fills the metadata cache.
  EXPECT_TRUE(compute().renew(name, resume).ok());
  EXPECT_EQ(seen(name)->run, RunState::paused);
  EXPECT_EQ(seen(name)->metadata.incarnation, resume.incarnation);
  EXPECT_TRUE(compute().renew(name, resume).ok()) << "renew() is idempotent";
  EXPECT_TRUE(compute().run(name, resume.incarnation).ok());
  EXPECT_EQ(seen(name)->run, RunState::running);
}

TEST_P(Contract, destroying_an_absent_vm_succeeds) {
  const auto start = start_of(1, 1);
  const auto& name = start.instance.name;
  EXPECT_TRUE(compute().destroy(name, start.incarnation).ok());
  create_and_run(start);
  EXPECT_TRUE(compute().destroy(name, start.incarnation).ok());
  EXPECT_FALSE(seen(name));
  EXPECT_TRUE(compute().destroy(name, start.incarnation).ok());
  EXPECT_TRUE(has_overlay(name)) << "its disk stays until it is removed";
}

TEST_P(Contract, a_disk_is_not_removed_while_its_vm_exists) {
  const auto start = start_of(1, 1);
  const auto& name = start.instance.name;
  create(start);
  EXPECT_EQ(compute().remove_disk(name, Disposal::erase, {}).kind, FailureKind::already_exists);
  EXPECT_TRUE(has_overlay(name));
  EXPECT_TRUE(compute().destroy(name, start.incarnation).ok());
  EXPECT_TRUE(compute().remove_disk(name, Disposal::erase, {}).ok());
  EXPECT_FALSE(has_overlay(name));
  EXPECT_TRUE(compute().remove_disk(name, Disposal::erase, {}).ok())
      << "removing an absent disk succeeds";
}

// Rule 24 (migration switchover): the destination prepares for a VM that still runs on the source.
TEST_P(Contract, an_incoming_disk_is_not_listed_until_it_is_complete) {
  SKIP_WITHOUT_ROOT();  // The driver gives a directory to QEMU's user.
  const auto start = start_of(1, 1);
  const auto& name = start.instance.name;
  const auto expected = std::vector<InstanceName>{name};
  std::string destination;
  for (int i = 0; i < 2; ++i) {  // The first attempt is interrupted.
    const auto outcome =
        host_->drivers().migration->prepare_incoming_migration(start, 64ULL << 20, 0, destination);
    ASSERT_TRUE(outcome.ok()) << outcome.text;
    EXPECT_FALSE(destination.empty());
    EXPECT_FALSE(has_overlay(name));
    EXPECT_EQ(compute().poll().unarrived, expected);
  }
  create(start);  // The migration failed, and the VM starts here instead.
  EXPECT_TRUE(has_overlay(name));
  EXPECT_TRUE(compute().poll().unarrived.empty());
  EXPECT_EQ(seen(name)->arrival, Arrival::no);
  EXPECT_EQ(host_->drivers()
                .migration->prepare_incoming_migration(start, 64ULL << 20, 0, destination)
                .kind,
            FailureKind::already_exists);
  EXPECT_TRUE(compute().destroy(name, start.incarnation).ok());
  EXPECT_EQ(host_->drivers()
                .migration->prepare_incoming_migration(start, 64ULL << 20, 0, destination)
                .kind,
            FailureKind::already_exists);
  EXPECT_TRUE(compute().remove_disk(name, Disposal::erase, {}).ok());
  ASSERT_TRUE(host_->drivers()
                  .migration->prepare_incoming_migration(start, 64ULL << 20, 0, destination)
                  .ok());
  EXPECT_TRUE(compute().remove_disk(name, Disposal::erase, {}).ok());
  EXPECT_TRUE(compute().poll().unarrived.empty());
}

TEST_P(Contract, an_image_that_is_missing_is_named) {
  auto start = start_of(1, 1);
  start.instance.image = "absent.qcow2";
  const auto outcome = compute().create(start);
  EXPECT_EQ(outcome.kind, FailureKind::not_found);
  EXPECT_NE(outcome.text.find("absent.qcow2"), std::string::npos) << outcome.text;
  EXPECT_FALSE(seen(start.instance.name));
  EXPECT_FALSE(host_->drivers().images.has_path("/nowhere/absent.qcow2"));
  EXPECT_EQ(compute().poll().images.digests.count("mini.qcow2"), 1U);
}

TEST_P(Contract, vms_use_capacity) {
  const auto before = compute().poll();
  create(start_of(1, 1));
  create(start_of(2, 2));
  const auto after = compute().poll();
  EXPECT_GT(after.host.capacity.memory_total_kib, 0U);
  EXPECT_GE(after.memory_used_kib, 2 * start_of(1, 1).instance.memory_kib);
  EXPECT_EQ(after.cpus_used, before.cpus_used + 2);
  // A returning VM may use the host's reserved memory. On a real host, other programs use some.
  const std::uint64_t host_memory =
      after.host.capacity.memory_total_kib + after.host.capacity.memory_reserved_kib;
  const std::uint64_t guests = 2 * start_of(1, 1).instance.memory_kib;
  const std::uint64_t left = before.host.capacity.memory_returning_kib;
  if (GetParam() != HostKind::qemu) {
    EXPECT_GE(left, host_memory - std::min(host_memory, before.memory_used_kib));
    EXPECT_EQ(after.host.capacity.memory_returning_kib, left - std::min(left, guests));
    EXPECT_EQ(after.memory_used_kib,
              before.memory_used_kib + guests + 2 * after.host.capacity.vm_overhead_kib);
  }
}

TEST_P(Contract, lifecycle_events_are_emitted) {
  const auto start = start_of(1, 1);
  create_and_run(start);
  EXPECT_TRUE(host_->wait([&] { return host_->saw("started test-node-1"); }, 5));
  EXPECT_TRUE(host_->wait([&] { return host_->saw("resumed test-node-1"); }, 5));
  EXPECT_TRUE(compute().destroy(start.instance.name, start.incarnation).ok());
  EXPECT_TRUE(host_->wait([&] { return host_->saw("stopped test-node-1"); }, 5));
}

// libvirt frees the name some time after the process dies, and a start in between must not fail.
// The VM keeps its disk. The benchmarks measure the delay; this test only bounds it.
TEST_P(GuestContract, a_vm_can_be_recreated_right_after_its_process_died) {
  const auto start = start_of(1, 1);
  create_and_run(start);
  const auto killed = std::chrono::steady_clock::now();
  host_->kill_process(start.instance.name);
  ASSERT_TRUE(host_->wait([&] { return host_->saw("died test-node-1"); }, 5));
  const auto noticed = std::chrono::steady_clock::now();
  const std::chrono::duration<double, std::milli> notice = noticed - killed;
  RecordProperty("noticed_ms", std::to_string(notice.count()));
  EXPECT_LT(notice, std::chrono::milliseconds(500)) << "libvirt's own event may take 1.8 s";
  EXPECT_FALSE(seen(start.instance.name)) << "a dead VM is omitted even if libvirt lists it";
  create_and_run(start_of(1, 2));
  const std::chrono::duration<double, std::milli> took = std::chrono::steady_clock::now() - killed;
  RecordProperty("created_again_ms", std::to_string(took.count()));
  EXPECT_LT(took, std::chrono::seconds(5));
  EXPECT_EQ(seen(start.instance.name)->metadata.incarnation, start_of(1, 2).incarnation);
  EXPECT_FALSE(seen(start.instance.name)->metadata.new_disk);
}

TEST_P(GuestContract, a_guest_runs_scripts_and_reports_their_results) {
  const auto start = start_of(1, 1);
  const auto& name = start.instance.name;
  EXPECT_FALSE(guests().ping(name).ok());
  create_and_run(start);
  wait_for_guest(name);
  if (HasFatalFailure()) return;
  const auto before = probe(name);
  EXPECT_FALSE(before.boot.empty());
  EXPECT_TRUE(before.configured.empty());

  RunScript run;
  run.role = {"node"};
  run.text = "#!/bin/sh\nset -eu\necho \"working for $CIERZO_NAME\"\n";
  run.input = {{{"CIERZO_NAME", name.value}}, "{\"a\": \"it's $b\"}", "digest-1"};
  auto progress = run_script(name, {role_script(run), reveal(run.input.environment), "node-start",
                                    std::chrono::seconds(20)});
  ASSERT_TRUE(progress.outcome.ok()) << progress.outcome.text;
  EXPECT_EQ(progress.exit_code, 0) << progress.last_lines;
  EXPECT_EQ(probe(name).configured, (std::map<RoleName, std::string>{{{"node"}, "digest-1"}}));

  run.kind = ScriptKind::stop;
  progress = run_script(name, {role_script(run), reveal(run.input.environment), "node-stop",
                               std::chrono::seconds(20)});
  EXPECT_EQ(probe(name).stopped, (std::map<RoleName, std::string>{{{"node"}, "digest-1"}}));
  EXPECT_TRUE(probe(name).configured.empty());

  // A reboot clears the recorded state.
  EXPECT_TRUE(compute().reset(name, start.incarnation).ok());
  ASSERT_TRUE(host_->wait([&] { return !guests().ping(name).ok(); }, 10));
  wait_for_guest(name);
  const auto after = probe(name);
  EXPECT_NE(after.boot, before.boot);
  EXPECT_TRUE(after.stopped.empty());
}

TEST_P(GuestContract, a_command_of_an_earlier_boot_is_not_known) {
  const auto start = start_of(1, 1);
  const auto& name = start.instance.name;
  create_and_run(start);
  wait_for_guest(name);
  if (HasFatalFailure()) return;
  GuestHandle handle;
  const GuestCommand command{"sleep 60", {}, "long", std::chrono::seconds(90)};
  ASSERT_TRUE(guests().start_command(name, command, handle).ok());
  EXPECT_TRUE(compute().reset(name, start.incarnation).ok());
  ASSERT_TRUE(host_->wait([&] { return !guests().ping(name).ok(); }, 10));
  EXPECT_FALSE(guests().command_progress(name, handle).outcome.ok());
  wait_for_guest(name);
  EXPECT_EQ(guests().command_progress(name, handle).outcome.kind, FailureKind::not_found);
}

TEST_P(GuestContract, a_guest_shuts_down_when_asked) {
  const auto start = start_of(1, 1);
  const auto& name = start.instance.name;
  create_and_run(start);
  wait_for_guest(name);
  if (HasFatalFailure()) return;
  EXPECT_TRUE(compute().shutdown(name, start.incarnation).ok());
  EXPECT_TRUE(host_->wait([&] { return !seen(name); }, 30));
  EXPECT_EQ(compute().shutdown(name, start.incarnation).kind, FailureKind::not_found);
}

TEST_P(GuestContract, a_script_that_hangs_is_killed_with_all_it_started) {
  const auto start = start_of(1, 1);
  const auto& name = start.instance.name;
  create_and_run(start);
  wait_for_guest(name);
  if (HasFatalFailure() || GetParam() == HostKind::simulated) return;
  const GuestCommand hangs{
      "sleep 4321 & echo before; sleep 4321", {}, "hang", std::chrono::seconds(1)};
  const auto progress = run_script(name, hangs);
  ASSERT_TRUE(progress.outcome.ok()) << progress.outcome.text;
  EXPECT_EQ(progress.exit_code, 137);
  EXPECT_NE(progress.last_lines.find("before"), std::string::npos) << progress.last_lines;
  const auto left = run_script(name, {"ps | grep 'sleep 432[1]'", {}, "ps", {}});
  EXPECT_EQ(left.last_lines, "");
}

TEST_P(GuestContract, daemons_and_large_output_do_not_block_a_script) {
  const auto start = start_of(1, 1);
  const auto& name = start.instance.name;
  create_and_run(start);
  wait_for_guest(name);
  if (HasFatalFailure() || GetParam() == HostKind::simulated) return;
  const std::string script =
      "# " + std::string(150 * 1024, 'x') + "\n" +
      "setsid sleep 1000 & yes 0123456789 | head -c 1000000; echo; echo \"$NASTY\"; exit 7";
  const GuestCommand command{
      script, {{"NASTY", "a 'b' \"c\" $d `e` \\ \xc3\xa9"}}, "flood", std::chrono::seconds(30)};
  const auto progress = run_script(name, command);
  ASSERT_TRUE(progress.outcome.ok()) << progress.outcome.text;
  EXPECT_EQ(progress.exit_code, 7);
  EXPECT_LE(progress.last_lines.size(), 4096U);
  EXPECT_NE(progress.last_lines.find("a 'b' \"c\" $d `e` \\ \xc3\xa9"), std::string::npos)
      << progress.last_lines;
}

// Rule 18 (unknown is not down): an unreachable daemon proves nothing about the VMs, and none is
// touched.
TEST_P(QemuContract, a_hypervisor_daemon_may_die_and_come_back) {
  const char* const restart = std::getenv("CIERZO_TEST_START_LIBVIRTD");
  ASSERT_TRUE(restart != nullptr) << "set CIERZO_TEST_START_LIBVIRTD";
  const auto start = start_of(1, 1);
  create_and_run(start);
  ASSERT_TRUE(seen(start.instance.name));
  ASSERT_EQ(std::system("kill -9 $(cat /run/libvirtd.pid)"), 0);
  ASSERT_TRUE(host_->wait([&] { return host_->saw("hypervisor_gone"); }, 5));
  EXPECT_EQ(compute().poll().outcome.kind, FailureKind::unreachable);
  EXPECT_EQ(compute().destroy(start.instance.name, start.incarnation).kind,
            FailureKind::unreachable);
  ASSERT_EQ(std::system(restart), 0);
  ASSERT_TRUE(host_->wait([&] { return compute().poll().outcome.ok(); }, 15));
  const auto still = seen(start.instance.name);
  ASSERT_TRUE(still) << "the VM kept running";
  EXPECT_EQ(still->run, RunState::running);
  host_->kill_process(start.instance.name);
  EXPECT_TRUE(host_->wait([&] { return host_->saw("died test-node-1"); }, 5));
}

// A stopped QEMU responds to neither libvirt nor SIGTERM. It must not block other VMs, and it can
// be destroyed. (rule 13: self-fencing)
TEST_P(QemuContract, a_hung_qemu_can_be_destroyed_and_blocks_no_other_vm) {
  const auto start = start_of(1, 1);
  create_and_run(start);
  create_and_run(start_of(2, 2));
  ASSERT_EQ(std::system("kill -STOP $(cat /run/libvirt/qemu/test-node-1.pid)"), 0);
  const auto before = std::chrono::steady_clock::now();
  EXPECT_EQ(compute().poll().vms.size(), 2U);
  EXPECT_FALSE(guests().ping(start.instance.name).ok());
  EXPECT_LT(std::chrono::steady_clock::now() - before, std::chrono::seconds(4));
  EXPECT_TRUE(compute().destroy(start.instance.name, start.incarnation).ok());
  EXPECT_FALSE(seen(start.instance.name));
  EXPECT_TRUE(seen({"test-node-2"}));
  EXPECT_LT(std::chrono::steady_clock::now() - before, std::chrono::seconds(10));
}

// QEMU answers nothing while it deletes a snapshot, which can take minutes.
TEST(SnapshotDeletion, IsNeitherTakenForAHangNorEndedByAReset) {
  std::string why;
  const auto host = make_test_host(HostKind::test_driver, why);
  ComputeDriver& compute = host->drivers().compute;
  const StartVm start = start_of(1, 1);
  const InstanceName& name = start.instance.name;
  ASSERT_TRUE(compute.create(start).ok());
  ASSERT_TRUE(compute.run(name, start.incarnation).ok());
  SnapshotChange(host->disk_file(name)).run([&] {
    EXPECT_TRUE(compute.read_activity(name).value_or(GuestActivity{}).waits_for_storage);
    EXPECT_EQ(compute.reset(name, start.incarnation).kind, FailureKind::timeout);
  });
  EXPECT_FALSE(compute.read_activity(name).value_or(GuestActivity{}).waits_for_storage);
  EXPECT_TRUE(compute.reset(name, start.incarnation).ok());
}

// Each shutdown of a VM polls beside the worker, for which a failure makes all VMs unknown.
TEST(OverlappingPolls, AllSucceed) {
  std::string why;
  const auto host = make_test_host(HostKind::test_driver, why);
  ComputeDriver& compute = host->drivers().compute;
  const StartVm start = start_of(1, 1);
  ASSERT_TRUE(compute.create(start).ok());
  ASSERT_TRUE(compute.run(start.instance.name, start.incarnation).ok());
  const auto keep_polling = [&] {
    for (int i = 0; i < 100; ++i) {
      const HostPoll poll = compute.poll();
      ASSERT_TRUE(poll.outcome.ok()) << poll.outcome.text;
    }
  };
  const std::jthread other(keep_polling);
  keep_polling();
}

}  // namespace
}  // namespace cierzo::contract_test
