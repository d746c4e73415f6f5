// Tests the probe of guest networks on a real bridge, in a network namespace.
#include <gtest/gtest.h>
#include <sched.h>
#include <unistd.h>

#include <thread>

#include "resources/os/subprocess.hpp"
#include "resources/os/vlans.hpp"
#include "resources/providers/bridge/probe.hpp"

namespace cierzo::test {
namespace {

// A bridge whose gateway is behind a port that is no uplink, as a router VM of this host is. The
// local route makes the kernel answer for an address that no interface has.
const std::string bridge_with_router = R"(
  mount --make-rprivate /
  mount -t sysfs sysfs /sys
  ip link set lo up
  ip link add br0 up type bridge
  ip link add cz1-1 type veth peer name router
  ip link set router up
  ip link set cz1-1 master br0 up
  ip route add local 10.0.0.1 dev router
)";

class BridgeProbeTest : public testing::Test {
 protected:
  void SetUp() override {
    if (geteuid() != 0) GTEST_SKIP() << "not run: namespaces need root";
  }

  // Probes the bridge with an uplink of that type, and again after the command `fault`.
  static NetworkFindings::Network probe_after(const std::string& type, const std::string& fault) {
    const auto run = [](const std::string& script) {
      const ProgramResult ended = run_program({"sh", "-ec", script}, std::chrono::seconds(20));
      EXPECT_TRUE(ended.ok) << ended.output;
    };
    const std::string cidr = "10.0.0.0/24";
    NetworkFindings::Network found;
    std::thread([&] {  // Only this thread enters the namespaces.
      ASSERT_EQ(unshare(CLONE_NEWNET | CLONE_NEWNS), 0);
      run(bridge_with_router + "ip link add up0 type " + type + "; ip link set up0 master br0 up");
      bridge::BridgeProbe probe({{"front", cidr, "br0", "10.0.0.1", {}}});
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

TEST(VlanTable, IsReadFromTheListingOfIproute2) {
  const VlanTable table = parse_vlan_table(
      "port              vlan-id  \neth0              1 PVID Egress Untagged\n"
      "                  20-29\nczv012345678900   20 PVID Egress Untagged\n");
  EXPECT_EQ(table.at("eth0"), (std::vector<VlanRange>{{1, 1, true}, {20, 29, false}}));
  EXPECT_EQ(table.at("czv012345678900"), (std::vector<VlanRange>{{20, 20, true}}));
}

}  // namespace
}  // namespace cierzo::test
