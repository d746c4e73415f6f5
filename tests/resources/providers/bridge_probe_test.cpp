// Tests the probe of guest networks on a real bridge, in a network namespace.
#include <gtest/gtest.h>
#include <sched.h>
#include <unistd.h>

#include <thread>

#include "resources/os/files.hpp"
#include "resources/os/subprocess.hpp"
#include "resources/os/vlans.hpp"
#include "resources/providers/bridge/packet_socket.hpp"
#include "resources/providers/bridge/probe.hpp"
#include "tests/support/privileges.hpp"
#include "tests/support/scratch_directory.hpp"

namespace cierzo::test::bridge_probe_test {
namespace {

// A bridge whose gateway is behind a port that is no uplink, as a router VM of this host is. The
// local route makes the kernel answer for an address that no interface has.
const std::string bridge_with_router = R"(
  mount --make-rprivate /
  mount -t sysfs sysfs /sys
  ip link set lo up
  ip link add br0 up type bridge
  ip link add czg1-1 type veth peer name router
  ip link set router up
  ip link set czg1-1 master br0 up
  ip route add local 10.0.0.1 dev router
)";

const std::string await_both_ports =
    "while [ $(bridge link | grep -v czf | grep -c forwarding) != 2 ]; do sleep 0.05; done";

// Returns the command that adds a table with a chain on the forward hook.
std::string forward_chain(const std::string& family, const std::string& rules) {
  return "nft 'table " + family + " wall { chain forward { type filter hook forward priority 0; " +
         rules + "; }; }'\n";
}

class BridgeProbeTest : public testing::Test {
 protected:
  void SetUp() override { SKIP_WITHOUT_ROOT(); }

  static void run(const std::string& script) {
    const ProgramResult ended = run_program({"sh", "-ec", script}, std::chrono::seconds(20));
    EXPECT_TRUE(ended.ok) << ended.output;
  }

  // Probes the bridge with an uplink of that type, and again after the command `fault`.
  static NetworkFindings::Network probe_after(const std::string& type, const std::string& fault) {
    const std::string cidr = "10.0.0.0/24";
    NetworkFindings::Network found;
    std::thread([&] {  // Only this thread enters the namespaces.
      ASSERT_EQ(unshare(CLONE_NEWNET | CLONE_NEWNS), 0);
      run(bridge_with_router + "ip link add up0 type " + type + "; ip link set up0 master br0 up");
      bridge::BridgeProbe probe(
          HostNetworks(std::vector{NetworkConfig{"front", cidr, "br0", "10.0.0.1", {}}}));
      EXPECT_NE(probe.probe({true}).networks.at(cidr).gateway_answers, false);
      run(fault);
      found = probe.probe({true}).networks.at(cidr);
    })
        .join();
    return found;
  }

  // Runs `test` with a bridge that has an uplink, whose other end is the interface `other`. The
  // argument of `test` probes for a firewall.
  static void with_uplink(const std::string& cidr, const auto& test) {
    std::thread([&] {
      ASSERT_EQ(unshare(CLONE_NEWNET | CLONE_NEWNS), 0);
      run(bridge_with_router + R"(
        ip link add up0 type veth peer name other
        ip link set other up
        ip link set up0 master br0 up
      )" + await_both_ports);
      bridge::BridgeProbe probe(
          HostNetworks(std::vector{NetworkConfig{"front", cidr, "br0", {}, {}}}));
      test(
          [&] { return probe.probe({}).networks.begin()->second.firewall.value_or("not probed"); });
    }).join();
  }

  static void expect_working_remedy(const std::string& cidr, const std::string& firewall) {
    SCOPED_TRACE(firewall);
    with_uplink(cidr, [&](const auto& probe) {
      EXPECT_EQ(probe(), "");
      run(firewall);
      const std::string fault = probe(), before = "(run on that host: ";
      ASSERT_TRUE(fault.find(before) != fault.npos) << fault;
      const std::size_t begin = fault.find(before) + before.size();
      run(fault.substr(begin, fault.size() - begin - 1));
      EXPECT_EQ(probe(), "") << fault;
    });
  }
};

TEST_F(BridgeProbeTest, ALocalGatewayDoesNotHideTheLossOfAPhysicalUplink) {
  const std::string physical = "vxlan id 1 dstport 4789";
  EXPECT_EQ(probe_after(physical, "ip link set up0 down").uplink_fault,
            "the uplink up0 of the bridge br0 is down");
  EXPECT_TRUE(probe_after(physical, "ip link delete up0")
                  .uplink_fault.starts_with("the uplink up0 has left the bridge br0"));
}

TEST_F(BridgeProbeTest, AFullConntrackTableIsNamedBesideTheFirewall) {
  with_uplink("10.0.0.0/24", [](const auto& probe) {
    EXPECT_EQ(probe(), "");
    run(forward_chain("bridge", "policy drop") + R"(
      mount -t tmpfs none /proc/sys
      mkdir -p /proc/sys/net/netfilter
      echo 1000 >/proc/sys/net/netfilter/nf_conntrack_max
      echo 1000 >/proc/sys/net/netfilter/nf_conntrack_count
    )");
    const std::string with_full_table = probe();
    run("echo 500 >/proc/sys/net/netfilter/nf_conntrack_count");
    EXPECT_TRUE(probe().starts_with("a firewall drops"));
    EXPECT_TRUE(with_full_table.starts_with(probe() + ", or the host's conntrack table is full"));
  });
}

TEST_F(BridgeProbeTest, AGatewayThatAnswersWithoutAnUplinkIsNoEvidenceAgainstOtherHosts) {
  const auto found = probe_after("veth peer name container", "ip link set up0 down");
  EXPECT_EQ(found.uplink_fault, "") << "the gateway's port may be the real uplink";
  EXPECT_FALSE(found.gateway_answers.has_value());
}

TEST_F(BridgeProbeTest, AGatewayThatIsAVmOfThisHostIsNoEvidenceAgainstOtherHosts) {
  const auto answers_behind = [](const std::string& port) {
    const std::string script =
        "ip link set czg1-1 down; ip link set czg1-1 name " + port + " up\n" + await_both_ports;
    return probe_after("vxlan id 1 dstport 4789", script).gateway_answers;
  };
  EXPECT_EQ(answers_behind("switch0"), true);
  EXPECT_FALSE(answers_behind("czv012345678900").has_value());
  EXPECT_FALSE(answers_behind("vnet0").has_value());
}

TEST_F(BridgeProbeTest, AnUplinkIsStillMissedAfterARestart) {
  const ScratchDirectory state;
  const auto fault_in_new_run = [&] {
    bridge::BridgeProbe probe(
        HostNetworks(std::vector{NetworkConfig{"front", "10.0.0.0/24", "br0", {}, {}}}),
        state.path);
    return probe.probe({}).networks.at("10.0.0.0/24").uplink_fault;
  };
  std::thread([&] {
    ASSERT_EQ(unshare(CLONE_NEWNET | CLONE_NEWNS), 0);
    run(bridge_with_router +
        "ip link add up0 type vxlan id 1 dstport 4789; ip link set up0 master br0 up");
    EXPECT_EQ(fault_in_new_run(), "");
    run("ip link delete up0");
    EXPECT_TRUE(fault_in_new_run().starts_with("the uplink up0 has left the bridge br0"));
    run("rm " + state.path + "/uplinks-br0");
    EXPECT_EQ(fault_in_new_run(), "");
  }).join();
}

TEST_F(BridgeProbeTest, OtherPortsSeeAProbeOnlyIfItSeeksAConflictOrANewMacAddress) {
  std::thread([] {
    ASSERT_EQ(unshare(CLONE_NEWNET | CLONE_NEWNS), 0);
    run(bridge_with_router + R"(
      ip route add local 10.0.0.5 dev router
      ip link add up0 type veth peer name other
      ip link set other arp off up
      ip link set up0 master br0 up)");
    const UniqueFd other =
        bridge::open_packet_socket("other", {BPF_STMT(BPF_LD | BPF_H | BPF_ABS, 12),
                                             BPF_JUMP(BPF_JMP | BPF_JEQ, ETH_P_ARP, 0, 1),
                                             BPF_STMT(BPF_RET, 128), BPF_STMT(BPF_RET, 0)});
    bridge::BridgeProbe probe(
        HostNetworks(std::vector{NetworkConfig{"front", "10.0.0.0/24", "br0", "10.0.0.1", {}}}));
    ProbeTarget vm{InstanceName{"a"}, "10.0.0.5", {{"czg1-1", "br0", {}}}};
    const auto count_broadcasts = [&](bool seeks_conflicts) {
      vm.seeks_conflicts = seeks_conflicts;
      const NetworkFindings found = probe.probe({true, {vm}});
      EXPECT_EQ(found.targets.at(vm.instance), "");
      int count = 0;
      while (bridge::receive_frame(other)) ++count;
      return count;
    };
    run(await_both_ports);
    EXPECT_EQ(count_broadcasts(false), 2) << "the VM and the gateway are new";
    EXPECT_EQ(count_broadcasts(false), 0);
    EXPECT_EQ(count_broadcasts(true), 1);
    run("ip link set router address 02:00:00:00:00:01");
    EXPECT_EQ(count_broadcasts(false), 2);
    EXPECT_EQ(count_broadcasts(false), 0);
  }).join();
}

TEST_F(BridgeProbeTest, AnIpFirewallThatSeesBridgedPacketsIsFoundAndItsRemedyWorks) {
  if (!path_exists("/proc/sys/net/bridge")) GTEST_SKIP() << "br_netfilter is not loaded";
  const std::string docker = forward_chain("ip", "policy drop");
  const std::string ufw = forward_chain(
      "ip", "policy drop; ct state established accept; icmp type echo-request accept");
  const std::string firewalld = forward_chain("inet", "reject with icmpx type admin-prohibited");
  const std::string for_one_bridge =
      "sysctl -w net.bridge.bridge-nf-call-iptables=0\n"
      "ip link set br0 type bridge nf_call_iptables 1\n";
  for (const std::string& firewall : {docker, ufw, firewalld, for_one_bridge + docker,
                                      docker + forward_chain("bridge", "policy drop")})
    expect_working_remedy("10.0.0.0/24", firewall);
  expect_working_remedy("fd00::/64", firewalld);
  expect_working_remedy("", docker);
}

TEST_F(BridgeProbeTest, ABridgeFirewallIsFoundAndItsRemedyWorks) {
  expect_working_remedy("10.0.0.0/24", forward_chain("bridge", "policy drop"));
  expect_working_remedy("10.0.0.0/24", forward_chain("bridge", "ether type ip drop"));
}

TEST_F(BridgeProbeTest, AFirewallThatAdmitsClientsIsNoFault) {
  for (const char* cidr : {"10.0.0.0/24", "fd00::/64"}) {
    with_uplink(cidr, [](const auto& probe) {
      for (const std::string& firewall :
           {forward_chain("inet", "policy drop; iifname br0 oifname br0 accept"),
            forward_chain("inet", "policy drop; ct state new tcp dport 80 accept"),
            forward_chain("inet",
                          "policy drop; ip daddr 10.0.0.0/24 accept; "
                          "ip6 daddr fd00::/64 accept"),
            forward_chain("bridge", "policy drop; ether type { arp, ip, ip6 } accept")}) {
        run("nft flush ruleset\n" + firewall);
        EXPECT_EQ(probe(), "") << firewall;
      }
    });
  }
}

TEST_F(BridgeProbeTest, ABridgeIsNotProbedForAFirewallWithoutAnUplinkOrWhileStpBlocks) {
  for (const char* change : {"ip link delete up0", "ip link set br0 type bridge stp_state 1"}) {
    with_uplink("10.0.0.0/24", [&](const auto& probe) {
      run(forward_chain("bridge", "policy drop") + change);
      EXPECT_EQ(probe(), "not probed") << change;
    });
  }
}

TEST_F(BridgeProbeTest, TheFirewallProbeStaysOnTheHostAndLeavesTheBridgeAsItIs) {
  with_uplink("10.0.0.0/24", [](const auto& probe) {
    const std::string mac = file_text("/sys/class/net/br0/address");
    const UniqueFd other = bridge::open_packet_socket(
        "other", {BPF_STMT(BPF_LD | BPF_B | BPF_ABS, 0), BPF_JUMP(BPF_JMP | BPF_JSET, 1, 1, 0),
                  BPF_STMT(BPF_RET, 128), BPF_STMT(BPF_RET, 0)});
    EXPECT_EQ(probe(), "");
    EXPECT_FALSE(bridge::receive_frame(other)) << "a unicast frame has reached the switch";
    EXPECT_EQ(file_text("/sys/class/net/br0/address"), mac);
    run("ip link set up0 mtu 9000; ip link set czg1-1 mtu 9000");
    EXPECT_EQ(file_text("/sys/class/net/br0/mtu"), "9000\n");
  });
}

TEST_F(BridgeProbeTest, TheFirewallProbeSurvivesAFloodAndARecreatedBridge) {
  with_uplink("10.0.0.0/24", [](const auto& probe) {
    EXPECT_EQ(probe(), "");
    const UniqueFd other = bridge::open_packet_socket("other", {BPF_STMT(BPF_RET, 0)});
    const std::string broadcast = std::string(6, '\xff') + std::string(54, '\x08');
    std::jthread flood([&](const std::stop_token& stop) {
      while (!stop.stop_requested())
        std::ignore = ::write(other.get(), broadcast.data(), broadcast.size());
    });
    for (int round = 0; round < 20; ++round) EXPECT_EQ(probe(), "");
    flood.request_stop();
    run("ip link delete br0; ip link add br0 up type bridge; ip link set up0 master br0");
    EXPECT_EQ(probe(), "");
  });
}

TEST(VlanTable, IsReadFromTheListingOfIproute2) {
  const VlanTable table = parse_vlan_table(
      "port              vlan-id  \neth0              1 PVID Egress Untagged\n"
      "                  20-29\nczv012345678900   20 PVID Egress Untagged\n");
  EXPECT_EQ(table.at("eth0"), (std::vector<VlanRange>{{1, 1, true}, {20, 29, false}}));
  EXPECT_EQ(table.at("czv012345678900"), (std::vector<VlanRange>{{20, 20, true}}));
}

}  // namespace
}  // namespace cierzo::test::bridge_probe_test
