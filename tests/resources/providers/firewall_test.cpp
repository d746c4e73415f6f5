// Tests the maintenance of the packet filter with the real nft, in a network namespace.
#include "resources/providers/libvirt/network/firewall.hpp"

#include <gtest/gtest.h>
#include <sched.h>
#include <unistd.h>

#include <thread>

#include "resources/os/subprocess.hpp"
#include "tests/support/privileges.hpp"
#include "tests/support/scratch_directory.hpp"

namespace cierzo::test::firewall_test {
namespace {

class FirewallTest : public testing::Test {
 protected:
  void SetUp() override {
    SKIP_WITHOUT_ROOT();
    config_.state_directory = directory_.path;
  }

  static ProgramResult nft(const std::string& first, const std::string& second) {
    return run_program({"nft", first, second}, std::chrono::seconds(30), {},
                       {.output_max = 1 << 20});
  }
  static bool rules_contain(const std::string& text) {
    return nft("list", "ruleset").output.find(text) != std::string::npos;
  }

  ScratchDirectory directory_;
  LibvirtConfig config_;
};

TEST_F(FirewallTest, TheRulesOfAnEarlierRunReplaceOnlyAMissingTable) {
  config_.saved_rules_file = directory_.path + "/rules.nft";
  std::thread([&] {  // Only this thread enters the namespace.
    ASSERT_EQ(unshare(CLONE_NEWNET), 0);
    const InstanceName name{"web"};
    {
      libvirt::Firewall firewall(config_);
      firewall.admit(name, libvirt::Firewall::Vm{});
    }
    EXPECT_FALSE(nft("-f", config_.saved_rules_file).ok);
    ASSERT_TRUE(nft("flush", "ruleset").ok);
    EXPECT_TRUE(nft("-f", config_.saved_rules_file).ok);
    EXPECT_TRUE(rules_contain(drop_counter_name(name)));
  })
      .join();
}

TEST_F(FirewallTest, TheRuleOfAReplicaEndsWithItsServer) {
  std::thread([&] {
    ASSERT_EQ(unshare(CLONE_NEWNET), 0);
    libvirt::Firewall firewall(config_);
    ProtectedHosts hosts;
    hosts.hosts[HostId{1}].configured.push_back("node1");
    hosts.hosts[HostId{1}].reported.push_back("10.0.0.11");
    firewall.set_hosts(hosts);
    firewall.admit_replica(7700, "node1");
    const auto is_filtered_after_poll = [&](bool serves) {
      std::set<std::uint16_t> ports;
      if (serves) ports.insert(std::uint16_t{7700});
      firewall.set_live_replica_ports(ports, std::chrono::steady_clock::now());
      EXPECT_EQ(firewall.maintain({}).error, "");
      return rules_contain("tcp dport 7700 drop");
    };
    EXPECT_TRUE(is_filtered_after_poll(false)) << "the server is starting";
    EXPECT_TRUE(is_filtered_after_poll(true));
    EXPECT_FALSE(is_filtered_after_poll(false));
  }).join();
}

}  // namespace
}  // namespace cierzo::test::firewall_test
