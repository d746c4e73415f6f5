// Tests whole agents on hosts whose CPUs and versions of QEMU differ.
#include <gtest/gtest.h>

#include "agent/runtime/log.hpp"
#include "tests/simulation/cluster/simulator.hpp"
#include "tests/support/platforms.hpp"

namespace cierzo::simulation::mixed_hosts_test {
namespace {

using namespace std::chrono_literals;

// node1 leads, and is older than the other two. The VM prefers node2.
class MixedHosts : public testing::Test {
 protected:
  static void SetUpTestSuite() { log::start(log::Level::error); }
  static ClusterOptions options() {
    ClusterOptions options;
    options.hosts = options.voters = 3;
    options.migrates = true;
    return options;
  }
  void SetUp() override {
    for (const HostId host : {node2, node3}) set(host, test::new_platform());
    set(node1, test::old_platform());
    ASSERT_EQ(cluster.leader(), node1);
  }
  void TearDown() override { EXPECT_EQ(cluster.checker().failures(), std::vector<std::string>{}); }

  void set(HostId host, const HostPlatform& platform) {
    cluster.provider(host).set_platform(platform);
    cluster.run_for(5s);
  }
  std::string await(const auto& reply) {
    cluster.run_for(30s);
    return reply->value().body;
  }
  std::string apply(const std::string& more = {}) {
    return await(cluster.apply(node3,
                               "generic:\n  app:\n    ensure: running\n    pool: [node2, node1]\n"
                               "    node: {ip: 10.1.0.10, image: mini.qcow2, stateful: false" +
                                   more + "}\n"));
  }
  std::string get(const std::string& target) {
    return await(cluster.request(node3, "GET", target));
  }
  std::string drain(const std::string& more = {}) {
    cluster.checker().may_be_replaced(vm);
    return await(cluster.request(node3, "POST", "/v1/hosts/drain",
                                 R"({"host": "node2", "limit_restarts": true)" + more + "}"));
  }
  VmPlatform platform_on(HostId host) {
    return cluster.provider(host).poll().host.vm_platforms.at(0).platform;
  }
  static void expect_text(const std::string& text, const std::string& part) {
    EXPECT_NE(text.find(part), text.npos) << "no '" << part << "' in " << text;
  }

  const HostId node1{1}, node2{2}, node3{3};
  const InstanceName vm{"app-node-1"};
  Simulator cluster{options()};
};

TEST_F(MixedHosts, ANewLeaderRemembersTheCpuOfAHostThatIsDown) {
  cluster.inject(fault::PowerCut{node1});
  cluster.run_for(30s);
  apply();
  const VmPlatform started = platform_on(node2);
  EXPECT_EQ(started, (VmPlatform{"kvm", "pc-q35-7.2", false, "Haswell", "aes avx2 pcid"}));
  cluster.inject(fault::Boot{node1});
  cluster.run_for(30s);
  drain();
  EXPECT_EQ(platform_on(node1), started);
}

TEST_F(MixedHosts, AnUpgradeRestartsNoVmAndKeepsItsMachineType) {
  apply();
  set(node1, test::new_platform());
  expect_text(apply(), "unchanged");
  EXPECT_EQ(platform_on(node2).cpu_model, "Haswell");
  cluster.checker().may_be_replaced(vm);
  cluster.inject(fault::PowerCut{node2});
  cluster.run_for(60s);
  EXPECT_EQ(platform_on(node1).cpu_model, "Icelake");
  EXPECT_EQ(platform_on(node1).machine_type, "pc-q35-7.2");
}

TEST_F(MixedHosts, AVmWithTheCpuOfItsHostMovesOnlyByAConfirmedRestart) {
  expect_text(apply(", cpu_model: host"), "cannot be live-migrated");
  expect_text(get("/v1/describe/node1"), "app-node-1 cannot be live-migrated to node1");
  expect_text(await(cluster.request(node3, "POST", "/v1/instances/app-node-1/migrate")),
              "node1 has a different CPU");
  expect_text(drain(), "To restart it on another host");
  EXPECT_EQ(cluster.host_of_vm(vm), node2);
  drain(R"(, "restarts": ["app-node-1"])");
  EXPECT_EQ(cluster.host_of_vm(vm), node1);
}

TEST_F(MixedHosts, FailingMigrationsCauseNoUnannouncedRestart) {
  apply();
  cluster.inject(fault::FailMigrations{node2, 99, false});
  drain();
  cluster.run_for(3min);
  EXPECT_EQ(cluster.host_of_vm(vm), node2);
}

TEST_F(MixedHosts, AModelThatNoHostHasIsRefused) {
  expect_text(apply(", cpu_model: Nehalen"), "did you mean");
  expect_text(apply(", cpu_model: Icelake"), "node1 lacks the CPU model Icelake");
  EXPECT_EQ(cluster.host_of_vm(vm), node2);
}

TEST_F(MixedHosts, AHostWithoutKvmGetsNoVmUnlessItIsToEmulate) {
  HostPlatform emulator = test::new_platform();
  emulator.virtualization = "qemu";
  emulator.kvm_problem = "it is turned off";
  set(node2, emulator);
  apply();
  EXPECT_EQ(cluster.host_of_vm(vm), node1);
  expect_text(get("/v1/status"), "it lacks KVM, and gets no VMs: it is turned off");
  emulator.kvm_problem.clear();
  set(node2, emulator);
  cluster.checker().may_be_replaced(vm);
  cluster.inject(fault::PowerCut{node1});
  cluster.run_for(60s);
  EXPECT_EQ(cluster.host_of_vm(vm), node2);
}

}  // namespace
}  // namespace cierzo::simulation::mixed_hosts_test
