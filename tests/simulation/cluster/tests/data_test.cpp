// The checkers of application data and of stated reasons: they hold, and they can fail.
#include <gtest/gtest.h>

#include "tests/simulation/cluster/simulator.hpp"

namespace cierzo::simulation {
namespace {

using namespace std::chrono_literals;

const InstanceName database{"shop-database-1"};

std::string shop(const std::string& database_fields) {
  return "web:\n  shop:\n    ensure: running\n"
         "    balancer: {ip: 10.1.0.10, image: mini.qcow2}\n"
         "    server: {ip: 10.1.0.11, image: mini.qcow2}\n"
         "    database: {ip: 10.1.0.12, image: mini.qcow2" +
         database_fields + "}\n";
}

class ApplicationData : public ::testing::Test {
 protected:
  // Returns the database's host.
  HostId deploy(const std::string& manifest) {
    EXPECT_TRUE(site_.run_until([&] { return site_.leader().has_value(); }, 20s));
    (void)site_.apply(HostId{1}, manifest);
    site_.data().protect({database});
    site_.run_for(30s);
    EXPECT_GT(site_.data().writes(database), 10U);
    for (std::uint32_t id = 1; id <= site_.hosts(); ++id) {
      if (site_.hypervisor(HostId{id}).vms().contains(database)) return HostId{id};
    }
    ADD_FAILURE() << "the database does not run";
    return HostId{1};
  }

  void cut_off(HostId host, Duration length) {
    site_.befall(fault::Isolate{host});
    site_.run_for(length);
    site_.befall(fault::Heal{});
    site_.run_for(30s);
  }

  std::string failures() {
    std::string text;
    for (const std::string& failure : site_.checker().failures()) text += failure + "\n";
    return text;
  }

  Simulator site_{ClusterOptions{}};
};

TEST_F(ApplicationData, survives_network_cuts_and_a_reboot_of_its_host) {
  const HostId host = deploy(shop(""));
  for (const Duration cut : {1s, 4s, 60s}) cut_off(host, cut);
  site_.befall(fault::PowerCut{host});
  site_.run_for(20s);
  site_.befall(fault::Boot{host});
  site_.run_for(30s);
  EXPECT_EQ(failures(), "");
  EXPECT_EQ(site_.open_plan(), "");
  EXPECT_TRUE(site_.hypervisor(host).vms().at(database).runs);
}

TEST_F(ApplicationData, is_missed_when_its_role_is_not_stateful) {
  cut_off(deploy(shop(", stateful: false")), 4s);
  EXPECT_NE(failures().find("data: shop-database-1 runs on host"), std::string::npos) << failures();
}

TEST_F(ApplicationData, is_not_replaced_when_its_host_returns_without_disks) {
  const HostId host = deploy(shop(""));
  site_.befall(fault::LoseDisks{host});
  site_.befall(fault::Boot{host});
  site_.run_for(2min);
  EXPECT_EQ(failures(), "");
  EXPECT_NE(site_.open_plan().find("agentctl disk abandon shop-database-1"), std::string::npos);
}

}  // namespace
}  // namespace cierzo::simulation
