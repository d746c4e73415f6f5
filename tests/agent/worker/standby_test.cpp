// Tests how a worker boots, judges and uses a standby. (rule 29: standby takeover)
#include <gtest/gtest.h>

#include <algorithm>

#include "tests/agent/worker/fixture.hpp"

namespace cierzo::test::standby_test {
namespace {

class StandbyWorker : public WorkerTest {
 protected:
  using State = Standby::State;

  void boot_standby(Duration wait = 5s) {
    StartStandby start{start_vm(1).instance, {worker_term, 1}};
    start.instance.timeouts.boot = 60s;
    worker_->handle_command(command(1, start));
    executor_.run_for(wait);
  }
  void take_over(std::uint64_t number = 2) {
    StartVm start = start_vm(number);
    start.standby = {worker_term, 1};
    worker_->handle_command(command(number, start));
    executor_.run_for(1s);
  }
  void prepare(std::uint64_t number, const std::string& digest, const ScriptResult& result,
               std::uint64_t standby = 1) {
    const RoleName role{"app"};
    provider_.set_script(app1, ScriptPurpose::Kind::prepare_standby, role, result);
    worker_->handle_command(
        command(number, PrepareStandby{{worker_term, standby}, {{role, "warm", {}, 30s}}, digest}));
    executor_.run_for(1s);
  }
  Standby reported() const { return worker_->report().standbys.at(0); }
  State state() const { return reported().state; }
  long count_script_runs() const {
    return std::ranges::count(provider_.calls(), "start_command shop-app-1 app-prepare-standby");
  }
};

TEST_F(StandbyWorker, a_standby_is_neither_a_vm_nor_a_disk_of_its_instance) {
  boot_standby(1s);
  EXPECT_EQ(state(), State::booting);
  executor_.run_for(4s);
  EXPECT_EQ(state(), State::ready);
  EXPECT_FALSE(seen());
}

TEST_F(StandbyWorker, a_takeover_needs_no_boot_and_a_late_removal_spares_the_vm) {
  boot_standby();
  take_over();
  EXPECT_TRUE(seen().value().takes_commands());
  EXPECT_TRUE(worker_->report().standbys.empty());
  worker_->handle_command(command(3, StopStandby{{worker_term, 1}}));
  executor_.run_for(1s);
  EXPECT_TRUE(running());
}

TEST_F(StandbyWorker, a_standby_that_cannot_be_prepared_gives_way_to_a_boot) {
  provider_.set_script(app1, ScriptPurpose::Kind::other, {}, {1, "cloud-init has failed"});
  boot_standby();
  EXPECT_EQ(worker_->report().standbys.at(0).error,
            "its guest cannot be prepared: ‹cloud-init has failed›");
  take_over();
  EXPECT_TRUE(running());
  EXPECT_EQ(std::ranges::count(provider_.calls(), "take_over shop-app-1"), 0);
}

TEST_F(StandbyWorker, a_silent_guest_is_not_ready_and_fails_if_that_lasts) {
  boot_standby();
  provider_.set_guest_silent(app1, true);
  executor_.run_for(8s);
  EXPECT_EQ(state(), State::booting);
  provider_.set_guest_silent(app1, false);
  executor_.run_for(2s);
  EXPECT_EQ(state(), State::ready);
  provider_.hang_guest(app1);
  executor_.run_for(25s);
  EXPECT_EQ(state(), State::failed);
}

TEST_F(StandbyWorker, a_guest_gets_its_boot_timeout) {
  provider_.set_guest_silent(app1, true);
  boot_standby(55s);
  EXPECT_EQ(state(), State::booting);
  executor_.run_for(10s);
  EXPECT_EQ(state(), State::failed);
}

TEST_F(StandbyWorker, a_dead_standby_is_reported_until_it_is_removed) {
  boot_standby();
  provider_.crash(app1);
  executor_.run_for(1s);
  EXPECT_EQ(state(), State::failed);
  worker_->handle_command(command(2, StopStandby{{worker_term, 1}}));
  executor_.run_for(1s);
  EXPECT_TRUE(worker_->report().standbys.empty());
}

TEST_F(StandbyWorker, a_script_that_fails_or_hangs_leaves_the_standby_ready) {
  boot_standby();
  prepare(2, "first", {3, "no such file"});
  EXPECT_EQ(reported().script_error,
            "prepare_standby of app failed: exit status 3: ‹no such file›");
  prepare(3, "second", {0, "", 1h});
  EXPECT_TRUE(reported().has_pending_scripts);
  EXPECT_EQ(reported().script_error, "");
  executor_.run_for(1min);
  EXPECT_FALSE(reported().has_pending_scripts);
  EXPECT_EQ(reported().script_error,
            "prepare_standby of app failed: killed (time limit 30 s): no output");
  EXPECT_EQ(state(), State::ready);
  EXPECT_EQ(count_script_runs(), 2);
}

TEST_F(StandbyWorker, a_corrected_script_does_not_wait_for_one_that_hangs) {
  boot_standby();
  prepare(2, "first", {0, "", 1h});
  prepare(3, "second", {});
  EXPECT_EQ(reported().scripts_digest, "second");
  EXPECT_FALSE(reported().has_pending_scripts);
  executor_.run_for(1min);
  EXPECT_EQ(reported().script_error, "");
}

TEST_F(StandbyWorker, a_takeover_does_not_wait_for_a_script) {
  boot_standby();
  prepare(2, "first", {0, "", 1h});
  take_over(3);
  EXPECT_TRUE(seen().value().takes_commands());
  EXPECT_EQ(std::ranges::count(provider_.calls(), "take_over shop-app-1"), 1);
}

TEST_F(StandbyWorker, a_script_that_ends_its_guest_is_skipped_in_the_next_standby) {
  boot_standby();
  prepare(2, "first", {});
  provider_.crash(app1);
  executor_.run_for(1s);
  worker_->handle_command(command(3, StartStandby{start_vm(3).instance, {worker_term, 3}}));
  executor_.run_for(5s);
  prepare(4, "first", {}, 3);
  EXPECT_EQ(state(), State::ready);
  EXPECT_EQ(count_script_runs(), 1);
  EXPECT_TRUE(reported().script_error.starts_with("prepare_standby was skipped"));
  prepare(5, "corrected", {}, 3);
  EXPECT_EQ(count_script_runs(), 2);
}

}  // namespace
}  // namespace cierzo::test::standby_test
