// The N+1 state of the status, compared with `plan --assume-lost` and with real losses.
#include <gtest/gtest.h>

#include "agent/proto/json.hpp"
#include "agent/runtime/log.hpp"
#include "tests/simulation/cluster/simulator.hpp"

namespace cierzo::simulation::next_loss_test {
namespace {

using namespace std::chrono_literals;

ClusterOptions with_replication(const std::int64_t& clock_error) {
  ClusterOptions options;
  options.replicates = true;
  options.clock_error = [&clock_error](HostId) { return clock_error; };
  return options;
}

class NextLoss : public testing::Test {
 protected:
  static void SetUpTestSuite() { log::start(log::Level::error); }

  void declare(const std::string& fields, const std::string& pool = "node2, node3") {
    ASSERT_TRUE(cluster.run_until([this] { return cluster.leader().has_value(); }, 20s));
    (void)cluster.apply(HostId{1}, "generic: {crm: {ensure: running, pool: [" + pool +
                                       "], vm: {ip: 10.1.0.10, image: mini.qcow2" + fields + "}}}");
    cluster.run_for(20s);
    ASSERT_EQ(cluster.host_of_vm({"crm-vm-1"}), HostId{2});
  }
  template <class View>
  View ask(const std::string& target, const std::string& body = {}) {
    const auto reply = cluster.request(HostId{1}, body.empty() ? "GET" : "POST", target, body);
    EXPECT_TRUE(cluster.run_until([&] { return reply->has_value(); }, 15s));
    EXPECT_EQ(reply->value().status, 200) << reply->value().body;
    return std::get<View>(api::from_json<View>(reply->value().body));
  }
  void expect_state(const std::string& start) {
    const auto status = ask<api::StatusView>("/v1/status");
    const api::NextLossView& next = status.next_loss();
    EXPECT_EQ((api::word(next.survival()) + " " + next.reason()).substr(0, start.size()), start);
    bool survives = true;
    for (const api::HostRow& host : status.hosts()) {
      survives &=
          ask<api::LossView>("/v1/plan/host-loss", R"({"hosts":[")" + host.name() + R"("]})")
              .survives();
    }
    EXPECT_EQ(survives, next.survival() == api::Survival::safe);
  }

  std::int64_t clock_error = 0;  // The seconds by which every host's wall clock is ahead.
  Simulator cluster{with_replication(clock_error)};
};

TEST_F(NextLoss, the_simplest_vm_survives_one_loss_and_the_quorum_no_second) {
  declare("");
  expect_state("safe");
  cluster.inject(fault::PowerCut{HostId{2}});
  cluster.run_for(30s);
  const auto status = ask<api::StatusView>("/v1/status");
  const api::InstanceRow& vm = status.resources(0).instances(0);
  EXPECT_EQ(vm.host(), "node3");
  EXPECT_EQ(vm.replication().primary(), "node3");
  EXPECT_FALSE(vm.empty_after_failover());
  expect_state("at_risk if node1 were lost, the cluster would lose quorum");
}

TEST_F(NextLoss, is_not_survived_by_a_single_copy_of_a_disk) {
  declare(", disk_mode: local");
  expect_state("at_risk if node2 were lost, crm-vm-1 would stay down (its only disk is on node2)");
}

TEST_F(NextLoss, is_never_worded_as_a_fact) {
  declare(", stateful: false", "node2");
  expect_state(
      "at_risk if node2 were lost, crm-vm-1 would stay down (no eligible host: node2 would be "
      "lost)");
}

TEST_F(NextLoss, needs_a_guard_or_a_fence_agent) {
  declare(", on_isolation: ignore");
  expect_state(
      "at_risk if node2 were lost, crm-vm-1 would stay down (neither a guard nor a fence agent "
      "would stop it on node2)");
}

TEST_F(NextLoss, on_a_san_needs_a_fence_agent_or_a_confirmation) {
  ASSERT_TRUE(cluster.run_until([this] { return cluster.leader().has_value(); }, 20s));
  (void)cluster.apply(HostId{1},
                      "generic: {crm: {ensure: running, pool: [node2, node3], disk_mode: shared, "
                      "vm: {ip: 10.1.0.10, image: /shared/san/lun0}}}");
  cluster.run_for(20s);
  expect_state(
      "at_risk if node2 were lost, crm-vm-1 would stay down (it would wait for `agentctl host "
      "confirm-lost node2`, because /shared/san/lun0 does not exclude late writes");
  cluster.inject(fault::PowerCut{HostId{2}});
  cluster.run_for(2min);
  EXPECT_NE(cluster.host_of_vm({"crm-vm-1"}), HostId{3});
  ask<api::ApplyAnswer>("/v1/hosts/confirm-lost", R"({"hosts":["node2"]})");
  cluster.run_for(20s);
  EXPECT_EQ(cluster.host_of_vm({"crm-vm-1"}), HostId{3});
}

TEST_F(NextLoss, is_not_survived_in_maintenance) {
  declare(", stateful: false");
  expect_state("safe");
  ask<api::ApplyAnswer>("/v1/maintenance", R"({"host":"node2","on":true})");
  expect_state(
      "at_risk if node2 were lost, crm-vm-1 would stay down (host node2 is assumed lost, but "
      "failover is suspended while it is in maintenance");
}

TEST_F(NextLoss, a_host_is_not_called_drained_while_it_runs_a_vm) {
  declare(", disk_mode: local", "node2");
  ask<api::DrainView>("/v1/hosts/drain", R"({"host":"node2"})");
  ask<api::DrainView>("/v1/hosts/drain", R"({"host":"node3"})");
  const auto status = ask<api::StatusView>("/v1/status");
  EXPECT_TRUE(status.hosts(1).reason().starts_with("draining;")) << status.hosts(1).reason();
  EXPECT_TRUE(status.hosts(2).reason().starts_with("drained;")) << status.hosts(2).reason();
}

TEST_F(NextLoss, in_cluster_maintenance_is_not_promised_and_the_advice_keeps_the_data) {
  declare("");
  ask<api::ApplyAnswer>("/v1/maintenance", R"({"on":true})");
  expect_state(
      "at_risk if node2 were lost, crm-vm-1 would stay down (host node2 is assumed lost. Its "
      "replica on node3 has its data, but the cluster is in maintenance");
  cluster.inject(fault::PowerCut{HostId{2}});
  cluster.run_for(30s);
  const auto status = ask<api::StatusView>("/v1/status");
  EXPECT_FALSE(status.resources(0).instances(0).advises_abandon());
  for (const char* advice : {"disk abandon", "abandon_disk"})
    EXPECT_EQ(api::to_json(status).find(advice), std::string::npos) << advice;
  const api::ProblemRow* problem =
      find_by(status.problems(), &api::ProblemRow::key, "instance/crm-vm-1");
  ASSERT_NE(problem, nullptr);
  EXPECT_TRUE(problem->text().ends_with("run: agentctl maintenance off")) << problem->text();
  ask<api::ApplyAnswer>("/v1/maintenance", R"({"on":false})");
  cluster.run_for(20s);
  EXPECT_EQ(cluster.host_of_vm({"crm-vm-1"}), HostId{3});
}

TEST_F(NextLoss, a_maintenance_without_an_end_becomes_a_problem_also_under_a_new_leader) {
  declare("");
  ask<api::ApplyAnswer>("/v1/maintenance", R"({"host":"node2","on":true})");
  clock_error = 3500;
  ask<api::ApplyAnswer>("/v1/leader/handover", "{}");
  cluster.run_for(60s);
  EXPECT_EQ(ask<api::StatusView>("/v1/status").problems_size(), 0);
  cluster.run_for(60s);
  const auto status = ask<api::StatusView>("/v1/status");
  ASSERT_EQ(status.problems_size(), 1);
  EXPECT_EQ(status.problems(0).title(), "node2 has been in maintenance for over an hour");
  ask<api::ApplyAnswer>("/v1/maintenance", R"({"host":"node2","on":true,"duration_seconds":7200})");
  EXPECT_EQ(ask<api::StatusView>("/v1/status").problems_size(), 0);
}

TEST_F(NextLoss, of_the_quorum_is_refused_by_a_removal) {
  declare("");
  cluster.inject(fault::PowerCut{HostId{3}});
  cluster.run_for(30s);
  const auto reply = cluster.request(HostId{1}, "POST", "/v1/hosts/change",
                                     R"({"action":"remove","name":"node1"})");
  cluster.run_for(1s);
  EXPECT_EQ(reply->value().status, 409);
  EXPECT_NE(reply->value().body.find("would lose quorum without node1, because node3 is lost"),
            std::string::npos)
      << reply->value().body;
}

TEST_F(NextLoss, of_the_quorum_is_refused_by_a_drain_and_named_by_a_shutdown) {
  declare("");
  cluster.inject(fault::PowerCut{HostId{3}});
  cluster.run_for(30s);
  const std::string loss = "the cluster would lose quorum without node2, because node3 is lost";
  const auto reply = cluster.request(HostId{1}, "POST", "/v1/hosts/drain", R"({"host":"node2"})");
  cluster.run_for(1s);
  EXPECT_EQ(reply->value().status, 409);
  EXPECT_NE(reply->value().body.find(loss), std::string::npos);
  EXPECT_EQ(ask<api::DrainView>("/v1/hosts/drain", R"({"host":"node3"})").quorum_loss(), "");
  EXPECT_EQ(
      ask<api::DrainView>("/v1/hosts/drain", R"({"host":"node2","force":true})").quorum_loss(),
      loss);
  EXPECT_EQ(ask<api::HostHandoverView>("/v1/hosts/handover", R"({"host":"node2"})").quorum_loss(),
            loss);
}

}  // namespace
}  // namespace cierzo::simulation::next_loss_test
