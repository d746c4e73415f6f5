// Tests the probe of guest networks on a real bridge, in a network namespace.
#include <gtest/gtest.h>
#include <sched.h>
#include <unistd.h>

#include <thread>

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
};

TEST_F(BridgeProbeTest, ALocalGatewayDoesNotHideTheLossOfAPhysicalUplink) {
  const std::string physical = "vxlan id 1 dstport 4789";
  EXPECT_EQ(probe_after(physical, "ip link set up0 down").uplink_fault,
            "the uplink up0 of the bridge br0 is down");
  EXPECT_TRUE(probe_after(physical, "ip link delete up0")
                  .uplink_fault.starts_with("the uplink up0 has left the bridge br0"));
}

TEST_F(BridgeProbeTest, AGatewayThatAnswersWithoutAnUplinkIsNoEvidenceAgainstOtherHosts) {
  const auto found = probe_after("veth peer name container", "ip link set up0 down");
  EXPECT_EQ(found.uplink_fault, "") << "the gateway's port may be the real uplink";
  EXPECT_FALSE(found.gateway_answers.has_value());
}

TEST_F(BridgeProbeTest, AGatewayThatIsAVmOfThisHostIsNoEvidenceAgainstOtherHosts) {
  const auto answers_behind = [](const std::string& port) {
    const std::string script =
        "ip link set czg1-1 down; ip link set czg1-1 name " + port + " up\n" +
        "while [ $(bridge link | grep -c forwarding) != 2 ]; do sleep 0.05; done";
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
    run("while [ $(bridge link | grep -c forwarding) != 2 ]; do sleep 0.05; done");
    EXPECT_EQ(count_broadcasts(false), 2) << "the VM and the gateway are new";
    EXPECT_EQ(count_broadcasts(false), 0);
    EXPECT_EQ(count_broadcasts(true), 1);
    run("ip link set router address 02:00:00:00:00:01");
    EXPECT_EQ(count_broadcasts(false), 2);
    EXPECT_EQ(count_broadcasts(false), 0);
  }).join();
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
