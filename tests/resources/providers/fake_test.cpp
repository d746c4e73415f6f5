// Tests the fault injection of the fake host. contract_test.cpp tests its normal behavior.
#include "tests/support/drivers/provider.hpp"

#include <gtest/gtest.h>

#include "resources/common/ip_address.hpp"
#include "resources/common/ipv4.hpp"
#include "resources/model/network/network.hpp"
#include "tests/resources/providers/fixture.hpp"

namespace cierzo::fake_test {
namespace {

using namespace std::chrono_literals;

class Simulated : public testing::Test {
 protected:
  Simulated() {
    EXPECT_TRUE(host_.create(start_).ok());
    EXPECT_TRUE(host_.run(name_, start_.incarnation).ok());
    now_ += 3s;
  }
  GuestProgress run_check(Duration after) {
    RoleCheck check;
    check.role = {"node"};
    GuestHandle handle;
    GuestProgress progress;
    progress.outcome = host_.start_command(name_, {check_script(check), {}, "check", 5s}, handle);
    if (!progress.outcome.ok()) return progress;
    now_ += after;
    return host_.command_progress(name_, handle);
  }

  Time now_{};
  FakeProvider host_{{}, [this] { return now_; }};
  const StartVm start_ = start_of(1, 1);
  const InstanceName name_ = start_.instance.name;
};

TEST_F(Simulated, injected_failures_are_used_up) {
  host_.fail_next("create", {FailureKind::timeout, "hung"}, 2);
  EXPECT_EQ(host_.create(start_of(2, 2)).kind, FailureKind::timeout);
  EXPECT_EQ(host_.create(start_of(2, 2)).kind, FailureKind::timeout);
  EXPECT_TRUE(host_.create(start_of(2, 2)).ok());
}

TEST_F(Simulated, a_host_that_lost_power_keeps_its_disks_only) {
  host_.lose_power();
  const auto poll = host_.poll();
  EXPECT_TRUE(poll.vms.empty());
  EXPECT_TRUE(poll.disks.overlays.contains(name_));
}

TEST_F(Simulated, an_unreachable_hypervisor_keeps_its_vms) {
  host_.set_hypervisor_answers(false);
  EXPECT_EQ(host_.poll().outcome.kind, FailureKind::unreachable);
  EXPECT_EQ(host_.destroy(name_, start_.incarnation).kind, FailureKind::unreachable);
  host_.set_hypervisor_answers(true);
  EXPECT_EQ(host_.poll().vms.size(), 1U) << "the VM kept running";
}

TEST_F(Simulated, health_checks_return_the_configured_result) {
  EXPECT_EQ(run_check(1s).exit_code, 0);
  host_.set_script({}, ScriptPurpose::Kind::check, {"node"}, {1, "port 80 is closed\n", 100ms});
  auto progress = run_check(1s);
  EXPECT_TRUE(progress.finished);
  EXPECT_EQ(progress.exit_code, 1);
  EXPECT_EQ(progress.last_lines, "port 80 is closed");
  host_.set_script(name_, ScriptPurpose::Kind::check, {"node"}, {0, "", 1h});
  EXPECT_FALSE(run_check(4s).finished);
  EXPECT_EQ(run_check(5s).exit_code, 137) << "killed at its time limit";
}

TEST_F(Simulated, a_silent_guest_runs_but_does_not_answer) {
  EXPECT_TRUE(host_.ping(name_).ok());
  host_.set_guest_silent(name_, true);
  EXPECT_FALSE(host_.ping(name_).ok());
  EXPECT_EQ(run_check(1s).outcome.kind, FailureKind::unreachable);
  EXPECT_EQ(host_.poll().vms.front().run, RunState::running);
}

TEST_F(Simulated, a_guest_may_ignore_the_power_button) {
  host_.set_ignores_shutdown(name_, true);
  EXPECT_TRUE(host_.shutdown(name_, start_.incarnation).ok());
  now_ += 1min;
  EXPECT_EQ(host_.poll().vms.size(), 1U);
}

TEST_F(Simulated, a_guest_that_reboots_is_silent_for_a_while) {
  host_.reboot_guest(name_);
  EXPECT_FALSE(host_.ping(name_).ok());
  now_ += 3s;
  EXPECT_TRUE(host_.ping(name_).ok());
}

TEST(Networks, the_narrowest_matching_network_is_chosen) {
  const std::vector<NetworkConfig> networks = {{"wide", "10.0.0.0/8", "br0", "", {}},
                                               {"narrow", "10.77.0.0/16", "br1", "10.77.0.1", {}}};
  EXPECT_EQ(network_of(networks, "10.77.1.2")->bridge, "br1");
  EXPECT_EQ(network_of(networks, "10.78.1.2")->bridge, "br0");
  EXPECT_EQ(network_of(networks, "11.0.0.1"), nullptr);
  EXPECT_EQ(network_of(networks, "10.77.1"), nullptr);
  for (const auto* wrong : {"", "1.2.3.4", "1.2.3.4/33", "1.2.3/8", "01.2.3.4/8", "1.2.3.256/8",
                            "1.2.3.4.5/8", "1.2.3.4/", "1.2.3.4/08"}) {
    EXPECT_FALSE(parse_cidr(wrong)) << wrong;
  }
  EXPECT_EQ(parse_cidr("10.77.9.9/16")->text(), "10.77.0.0/16");
  EXPECT_EQ(parse_cidr("1.2.3.4/0")->text(), "0.0.0.0/0");
}

}  // namespace
}  // namespace cierzo::fake_test
