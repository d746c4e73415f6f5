// What every provider does, whatever is behind it (resources/providers/drivers.hpp). The same
// tests run on the simulated host, on libvirt's test driver and on a real QEMU.
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>

#include "resources/guest/scripts.hpp"
#include "tests/resources/providers/fixture.hpp"

namespace cierzo {
namespace {

class Contract : public testing::TestWithParam<BedKind> {
 protected:
  void SetUp() override {
    std::string why;
    bed_ = make_bed(GetParam(), why);
    // A real QEMU needs a host of the test bed: tests/system/host_faults/test_provider.py runs
    // these there.
    if (!bed_) GTEST_SKIP() << why;
  }
  ComputeDriver& compute() { return bed_->drivers().compute; }
  GuestChannel& guests() { return bed_->drivers().guests; }

  std::optional<PolledVm> seen(const InstanceName& name) {
    const auto survey = compute().poll();
    EXPECT_TRUE(survey.outcome.ok()) << survey.outcome.text;
    for (const auto& domain : survey.vms) {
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
    // libvirt's test driver invents domains; the simulated host and QEMU run these cases.
    if (!bed_->has_guests()) GTEST_SKIP() << "this bed has no guests";
    ASSERT_TRUE(bed_->wait([&] { return guests().ping(name).ok(); }, 60));
  }
  GuestProgress run_script(const InstanceName& name, const GuestCommand& command) {
    GuestHandle handle;
    GuestProgress progress;
    progress.outcome = guests().start_command(name, command, handle);
    if (!progress.outcome.ok()) return progress;
    const bool over = bed_->wait(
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

  std::unique_ptr<Bed> bed_;
};

std::string name_of(const testing::TestParamInfo<BedKind>& info) {
  switch (info.param) {
    case BedKind::simulated:
      return "simulated";
    case BedKind::test_driver:
      return "test_driver";
    case BedKind::qemu:
      return "qemu";
  }
  return "unknown";
}
INSTANTIATE_TEST_SUITE_P(Providers, Contract,
                         testing::Values(BedKind::simulated, BedKind::test_driver, BedKind::qemu),
                         name_of);

// Rule 17: its CPUs must not run before somebody has looked at term and permit again.
TEST_P(Contract, a_domain_is_created_paused_and_runs_when_told) {
  const auto start = start_of(1, 1);
  create(start);
  const auto created = seen(start.instance.name);
  ASSERT_TRUE(created);
  EXPECT_EQ(created->run, RunState::paused);
  EXPECT_EQ(created->metadata.incarnation, start.incarnation);
  EXPECT_EQ(created->metadata.resource, start.instance.resource);
  EXPECT_EQ(created->metadata.roles, start.instance.roles);
  EXPECT_EQ(created->metadata.spec_digest, "spec");
  EXPECT_EQ(created->memory_kib, start.instance.memory_kib);
  EXPECT_EQ(created->vcpus, 1);
  EXPECT_TRUE(has_overlay(start.instance.name));

  EXPECT_TRUE(compute().run(start.instance.name, start.incarnation).ok());
  EXPECT_EQ(seen(start.instance.name)->run, RunState::running);
  EXPECT_TRUE(compute().run(start.instance.name, start.incarnation).ok()) << "twice is once";
}

// It is what tells which of two disks is the newer, when both copies are gone.
TEST_P(Contract, a_disk_says_which_copy_ran_on_it_last) {
  const auto start = start_of(1, 1), next = start_of(1, 2);
  const auto& name = start.instance.name;
  const auto use = [&] { return compute().poll().disks.overlays[name]; };
  create(start);
  EXPECT_EQ(use(), (DiskUse{{}, true}));
  ASSERT_TRUE(compute().run(name, start.incarnation).ok());
  EXPECT_EQ(use(), (DiskUse{start.incarnation, false}));
  const Resume resume{start.incarnation, {{4, {2}}, 7}};
  ASSERT_TRUE(compute().renew(name, resume).ok());
  EXPECT_EQ(use(), (DiskUse{resume.incarnation, false})) << "the guard may let it go on by now";
  ASSERT_TRUE(compute().destroy(name, resume.incarnation).ok());
  create(next);
  ASSERT_TRUE(compute().destroy(name, next.incarnation).ok());
  EXPECT_EQ(use(), (DiskUse{resume.incarnation, false})) << "the next one never ran";
}

TEST_P(Contract, a_name_that_is_taken_is_not_taken_again) {
  create(start_of(1, 1));
  EXPECT_EQ(compute().create(start_of(1, 2)).kind, FailureKind::already_exists);
  EXPECT_EQ(seen({"test-node-1"})->metadata.incarnation, start_of(1, 1).incarnation);
}

// Rule 16: of two copies the wrong one is meant, and nothing else is touched.
TEST_P(Contract, another_incarnation_is_left_alone) {
  const auto start = start_of(1, 2);
  const auto other = start_of(1, 1).incarnation;
  const auto& name = start.instance.name;
  create(start);
  EXPECT_EQ(compute().run(name, other).kind, FailureKind::not_found);
  EXPECT_EQ(compute().reset(name, other).kind, FailureKind::not_found);
  EXPECT_EQ(compute().shutdown(name, other).kind, FailureKind::not_found);
  EXPECT_EQ(compute().renew(name, {other, {{9, {1}}, 1}}).kind, FailureKind::not_found);
  EXPECT_TRUE(compute().destroy(name, other).ok()) << "the copy that is meant is not there";
  const auto still = seen(name);
  ASSERT_TRUE(still);
  EXPECT_EQ(still->run, RunState::paused);
  EXPECT_EQ(still->metadata.incarnation, start.incarnation);
}

TEST_P(Contract, a_renewed_copy_has_the_new_incarnation_and_is_let_run_under_it) {
  const auto start = start_of(1, 1);
  const auto& name = start.instance.name;
  const Resume resume{start.incarnation, {{4, {2}}, 7}};
  create(start);
  ASSERT_TRUE(seen(name));  // So that the old metadata have been asked for before.
  EXPECT_TRUE(compute().renew(name, resume).ok());
  EXPECT_EQ(seen(name)->run, RunState::paused);
  EXPECT_EQ(seen(name)->metadata.incarnation, resume.incarnation);
  EXPECT_TRUE(compute().renew(name, resume).ok()) << "its answer may have been lost";
  EXPECT_TRUE(compute().run(name, resume.incarnation).ok());
  EXPECT_EQ(seen(name)->run, RunState::running);
}

TEST_P(Contract, destroying_what_is_absent_is_success) {
  const auto start = start_of(1, 1);
  const auto& name = start.instance.name;
  EXPECT_TRUE(compute().destroy(name, start.incarnation).ok());
  create_and_run(start);
  EXPECT_TRUE(compute().destroy(name, start.incarnation).ok());
  EXPECT_FALSE(seen(name));
  EXPECT_TRUE(compute().destroy(name, start.incarnation).ok());
  EXPECT_TRUE(has_overlay(name)) << "its disk stays until it is removed";
}

TEST_P(Contract, a_disk_is_not_removed_under_a_domain) {
  const auto start = start_of(1, 1);
  const auto& name = start.instance.name;
  create(start);
  EXPECT_EQ(compute().remove_disk(name, Disposal::erase, {}).kind, FailureKind::already_exists);
  EXPECT_TRUE(has_overlay(name));
  EXPECT_TRUE(compute().destroy(name, start.incarnation).ok());
  EXPECT_TRUE(compute().remove_disk(name, Disposal::erase, {}).ok());
  EXPECT_FALSE(has_overlay(name));
  EXPECT_TRUE(compute().remove_disk(name, Disposal::erase, {}).ok())
      << "removing what is absent is success";
}

// Rule 24: a domain is to come here while it runs elsewhere.
TEST_P(Contract, what_is_expected_is_no_disk_until_it_has_arrived) {
  const auto start = start_of(1, 1);
  const auto& name = start.instance.name;
  const auto expected = std::vector<InstanceName>{name};
  std::string there;
  for (int i = 0; i < 2; ++i) {  // The first attempt was cut short.
    const auto outcome = bed_->drivers().migration->expect(start, 64ULL << 20, there);
    ASSERT_TRUE(outcome.ok()) << outcome.text;
    EXPECT_FALSE(there.empty());
    EXPECT_FALSE(has_overlay(name));
    EXPECT_EQ(compute().poll().unarrived, expected);
  }
  create(start);  // It did not come, and is started here.
  EXPECT_TRUE(has_overlay(name));
  EXPECT_TRUE(compute().poll().unarrived.empty());
  EXPECT_EQ(seen(name)->arrival, Arrival::no);
  EXPECT_EQ(bed_->drivers().migration->expect(start, 64ULL << 20, there).kind,
            FailureKind::already_exists);
  EXPECT_TRUE(compute().destroy(name, start.incarnation).ok());
  EXPECT_EQ(bed_->drivers().migration->expect(start, 64ULL << 20, there).kind,
            FailureKind::already_exists);
  EXPECT_TRUE(compute().remove_disk(name, Disposal::erase, {}).ok());
  ASSERT_TRUE(bed_->drivers().migration->expect(start, 64ULL << 20, there).ok());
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
  EXPECT_FALSE(bed_->drivers().images.has_path("/nowhere/absent.qcow2"));
  EXPECT_EQ(compute().poll().images.digests.count("mini.qcow2"), 1U);
}

TEST_P(Contract, what_runs_takes_room) {
  const auto before = compute().poll();
  create(start_of(1, 1));
  create(start_of(2, 2));
  const auto after = compute().poll();
  EXPECT_GT(after.capacity.memory_total_kib, 0U);
  EXPECT_GE(after.memory_used_kib, 2 * start_of(1, 1).instance.memory_kib);
  EXPECT_EQ(after.cpus_used, before.cpus_used + 2);
  // Who comes back may have of what the host keeps for itself. Of a real one other programs have
  // some, too.
  const std::uint64_t machine =
      after.capacity.memory_total_kib + after.capacity.memory_reserved_kib;
  const std::uint64_t left = machine - std::min(machine, after.memory_used_kib);
  if (GetParam() != BedKind::qemu) {
    EXPECT_EQ(after.capacity.memory_returning_kib, left);
  }
}

TEST_P(Contract, what_happens_is_told) {
  const auto start = start_of(1, 1);
  create_and_run(start);
  EXPECT_TRUE(bed_->wait([&] { return bed_->saw("started test-node-1"); }, 5));
  EXPECT_TRUE(bed_->wait([&] { return bed_->saw("resumed test-node-1"); }, 5));
  EXPECT_TRUE(compute().destroy(start.instance.name, start.incarnation).ok());
  EXPECT_TRUE(bed_->wait([&] { return bed_->saw("stopped test-node-1"); }, 5));
}

// libvirt frees the name only some time after the death; meanwhile nothing may fail. On its own
// disk. (How long it takes is measured where the machine is quiet; here it is bounded.)
TEST_P(Contract, a_domain_whose_process_died_is_created_again) {
  // libvirt's test driver invents domains; the simulated host and QEMU run this case.
  if (!bed_->has_guests()) GTEST_SKIP() << "this bed has no processes";
  const auto start = start_of(1, 1);
  create_and_run(start);
  const auto killed = std::chrono::steady_clock::now();
  bed_->kill_process(start.instance.name);
  ASSERT_TRUE(bed_->wait([&] { return bed_->saw("died test-node-1"); }, 5));
  const auto noticed = std::chrono::steady_clock::now();
  const std::chrono::duration<double, std::milli> notice = noticed - killed;
  RecordProperty("noticed_ms", std::to_string(notice.count()));
  EXPECT_LT(notice, std::chrono::milliseconds(500)) << "libvirt's own event may take 1.8 s";
  EXPECT_FALSE(seen(start.instance.name)) << "libvirt may show it still; it does not run";
  create_and_run(start_of(1, 2));
  const std::chrono::duration<double, std::milli> took = std::chrono::steady_clock::now() - killed;
  RecordProperty("created_again_ms", std::to_string(took.count()));
  EXPECT_LT(took, std::chrono::seconds(5));
  EXPECT_EQ(seen(start.instance.name)->metadata.incarnation, start_of(1, 2).incarnation);
  EXPECT_FALSE(seen(start.instance.name)->metadata.new_disk);
}

TEST_P(Contract, a_guest_runs_scripts_and_says_how_they_ended) {
  const auto start = start_of(1, 1);
  const auto& name = start.instance.name;
  EXPECT_FALSE(guests().ping(name).ok());
  create_and_run(start);
  wait_for_guest(name);
  if (IsSkipped() || HasFatalFailure()) return;
  const auto before = probe(name);
  EXPECT_FALSE(before.boot.empty());
  EXPECT_TRUE(before.configured.empty());

  RunScript run;
  run.role = {"node"};
  run.text = "#!/bin/sh\nset -eu\necho \"working for $CIERZO_NAME\"\n";
  run.input = {{{"CIERZO_NAME", name.value}}, "{\"a\": \"it's $b\"}", "digest-1"};
  auto progress = run_script(
      name, {role_script(run), run.input.environment, "node-start", std::chrono::seconds(20)});
  ASSERT_TRUE(progress.outcome.ok()) << progress.outcome.text;
  EXPECT_EQ(progress.exit_code, 0) << progress.last_lines;
  EXPECT_EQ(probe(name).configured, (std::map<RoleName, std::string>{{{"node"}, "digest-1"}}));

  run.kind = ScriptKind::stop;
  progress = run_script(
      name, {role_script(run), run.input.environment, "node-stop", std::chrono::seconds(20)});
  EXPECT_EQ(probe(name).stopped, (std::map<RoleName, std::string>{{{"node"}, "digest-1"}}));
  EXPECT_TRUE(probe(name).configured.empty());

  // After a reboot the guest knows nothing of it.
  EXPECT_TRUE(compute().reset(name, start.incarnation).ok());
  ASSERT_TRUE(bed_->wait([&] { return !guests().ping(name).ok(); }, 10));
  wait_for_guest(name);
  const auto after = probe(name);
  EXPECT_NE(after.boot, before.boot);
  EXPECT_TRUE(after.stopped.empty());
}

TEST_P(Contract, a_command_of_an_earlier_boot_is_not_known) {
  const auto start = start_of(1, 1);
  const auto& name = start.instance.name;
  create_and_run(start);
  wait_for_guest(name);
  if (IsSkipped() || HasFatalFailure()) return;
  GuestHandle handle;
  const GuestCommand command{"sleep 60", {}, "long", std::chrono::seconds(90)};
  ASSERT_TRUE(guests().start_command(name, command, handle).ok());
  EXPECT_TRUE(compute().reset(name, start.incarnation).ok());
  ASSERT_TRUE(bed_->wait([&] { return !guests().ping(name).ok(); }, 10));
  EXPECT_FALSE(guests().command_progress(name, handle).outcome.ok());
  wait_for_guest(name);
  EXPECT_EQ(guests().command_progress(name, handle).outcome.kind, FailureKind::not_found);
}

TEST_P(Contract, a_guest_shuts_down_when_asked) {
  const auto start = start_of(1, 1);
  const auto& name = start.instance.name;
  create_and_run(start);
  wait_for_guest(name);
  if (IsSkipped() || HasFatalFailure()) return;
  EXPECT_TRUE(compute().shutdown(name, start.incarnation).ok());
  EXPECT_TRUE(bed_->wait([&] { return !seen(name); }, 30));
  EXPECT_EQ(compute().shutdown(name, start.incarnation).kind, FailureKind::not_found);
}

TEST_P(Contract, a_script_that_hangs_is_killed_with_all_it_started) {
  const auto start = start_of(1, 1);
  const auto& name = start.instance.name;
  create_and_run(start);
  wait_for_guest(name);
  if (IsSkipped() || HasFatalFailure() || GetParam() == BedKind::simulated) return;
  const GuestCommand hangs{
      "sleep 4321 & echo before; sleep 4321", {}, "hang", std::chrono::seconds(1)};
  const auto progress = run_script(name, hangs);
  ASSERT_TRUE(progress.outcome.ok()) << progress.outcome.text;
  EXPECT_EQ(progress.exit_code, 137);
  EXPECT_NE(progress.last_lines.find("before"), std::string::npos) << progress.last_lines;
  const auto left = run_script(name, {"ps | grep 'sleep 432[1]'", {}, "ps", {}});
  EXPECT_EQ(left.last_lines, "");
}

TEST_P(Contract, a_daemon_does_not_hold_its_script_up_nor_a_flood_of_output) {
  const auto start = start_of(1, 1);
  const auto& name = start.instance.name;
  create_and_run(start);
  wait_for_guest(name);
  if (IsSkipped() || HasFatalFailure() || GetParam() == BedKind::simulated) return;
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

// Rule 18: a daemon that does not answer says nothing about the VMs, and none is touched.
TEST_P(Contract, a_hypervisor_daemon_may_die_and_come_back) {
  const char* const restart = std::getenv("CIERZO_TEST_START_LIBVIRTD");
  // Only a host of the test bed has one: tests/system/host_faults/test_provider.py runs this there.
  if (GetParam() != BedKind::qemu || restart == nullptr) GTEST_SKIP() << "no daemon to kill";
  const auto start = start_of(1, 1);
  create_and_run(start);
  ASSERT_TRUE(seen(start.instance.name));
  ASSERT_EQ(std::system("kill -9 $(cat /run/libvirtd.pid)"), 0);
  ASSERT_TRUE(bed_->wait([&] { return bed_->saw("hypervisor_gone"); }, 5));
  EXPECT_EQ(compute().poll().outcome.kind, FailureKind::unreachable);
  EXPECT_EQ(compute().destroy(start.instance.name, start.incarnation).kind,
            FailureKind::unreachable);
  ASSERT_EQ(std::system(restart), 0);
  ASSERT_TRUE(bed_->wait([&] { return compute().poll().outcome.ok(); }, 15));
  const auto still = seen(start.instance.name);
  ASSERT_TRUE(still) << "it ran all the while";
  EXPECT_EQ(still->run, RunState::running);
  bed_->kill_process(start.instance.name);
  EXPECT_TRUE(bed_->wait([&] { return bed_->saw("died test-node-1"); }, 5));
}

// A hypervisor that is stopped answers neither libvirt nor SIGTERM: others are not held up by it,
// and it can be destroyed. (rule 13)
TEST_P(Contract, a_hypervisor_that_hangs_is_destroyed_and_holds_up_nobody) {
  // The other beds invent their domains; tests/system/host_faults/test_provider.py runs this with
  // QEMU.
  if (GetParam() != BedKind::qemu) GTEST_SKIP() << "no processes to stop";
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

}  // namespace
}  // namespace cierzo
