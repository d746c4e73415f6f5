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
  void take_over() {
    StartVm start = start_vm(2);
    start.standby = {worker_term, 1};
    worker_->handle_command(command(2, start));
    executor_.run_for(1s);
  }
  State state() const { return worker_->report().standbys.at(0).state; }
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
            "its guest cannot be prepared: cloud-init has failed");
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

}  // namespace
}  // namespace cierzo::test::standby_test
