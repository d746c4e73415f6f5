// Tests that application data survives faults, and that its checker can fail.
#include <gtest/gtest.h>

#include "tests/simulation/cluster/simulator.hpp"

namespace cierzo::simulation::data_test {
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
    EXPECT_TRUE(cluster_.run_until([&] { return cluster_.leader().has_value(); }, 20s));
    (void)cluster_.apply(HostId{1}, manifest);
    cluster_.data().protect({database});
    cluster_.run_for(30s);
    EXPECT_GT(cluster_.data().writes(database), 10U);
    for (std::uint32_t id = 1; id <= cluster_.hosts(); ++id) {
      if (cluster_.hypervisor(HostId{id}).vms().contains(database)) return HostId{id};
    }
    ADD_FAILURE() << "the database does not run";
    return HostId{1};
  }

  void cut_off(HostId host, Duration length) {
    cluster_.inject(fault::Isolate{host});
    cluster_.run_for(length);
    cluster_.inject(fault::Heal{});
    cluster_.run_for(30s);
  }

  std::string failures() {
    std::string text;
    for (const std::string& failure : cluster_.checker().failures()) text += failure + "\n";
    return text;
  }

  Simulator cluster_{ClusterOptions{}};
};

TEST_F(ApplicationData, survives_network_cuts_and_a_reboot_of_its_host) {
  const HostId host = deploy(shop(""));
  for (const Duration cut : {1s, 4s, 60s}) cut_off(host, cut);
  cluster_.inject(fault::PowerCut{host});
  cluster_.run_for(20s);
  cluster_.inject(fault::Boot{host});
  cluster_.run_for(30s);
  EXPECT_EQ(failures(), "");
  EXPECT_EQ(cluster_.open_plan(), "");
  EXPECT_TRUE(cluster_.hypervisor(host).vms().at(database).runs);
}

TEST_F(ApplicationData, is_missed_when_its_role_is_not_stateful) {
  cut_off(deploy(shop(", stateful: false")), 4s);
  EXPECT_NE(failures().find("data: shop-database-1 runs on host"), std::string::npos) << failures();
}

TEST_F(ApplicationData, is_missed_when_its_retained_disk_goes_early) {
  const HostId host = deploy(shop(""));
  (void)cluster_.request(host, "DELETE", "/v1/resources/shop");
  cluster_.run_for(1min);
  EXPECT_EQ(failures(), "");
  cluster_.provider(host).disks().retained.clear();
  cluster_.run_for(2s);
  EXPECT_NE(failures().find("gone before its retention has ended"), std::string::npos);
}

TEST_F(ApplicationData, is_missed_when_the_disk_of_a_stopped_vm_goes) {
  const HostId host = deploy(shop(""));
  (void)cluster_.request(host, "POST", "/v1/resources/shop/stop");
  cluster_.run_for(1min);
  cluster_.provider(host).disks().overlays.erase(database);
  cluster_.run_for(2s);
  EXPECT_NE(failures().find("gone although nobody gave it up"), std::string::npos);
}

TEST_F(ApplicationData, is_not_replaced_when_its_host_returns_without_disks) {
  const HostId host = deploy(shop(""));
  cluster_.inject(fault::LoseDisks{host});
  cluster_.inject(fault::Boot{host});
  cluster_.run_for(2min);
  EXPECT_EQ(failures(), "");
  EXPECT_NE(cluster_.open_plan().find("agentctl disk abandon shop-database-1"), std::string::npos);
}

}  // namespace
}  // namespace cierzo::simulation::data_test
