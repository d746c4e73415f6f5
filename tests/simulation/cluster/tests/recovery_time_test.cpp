// The predicted recovery time, compared with simulated losses.
#include <gtest/gtest.h>

#include "agent/proto/json.hpp"
#include "agent/runtime/log.hpp"
#include "manifests/join.hpp"
#include "tests/simulation/cluster/simulator.hpp"

namespace cierzo::simulation::recovery_time_test {
namespace {

using namespace std::chrono_literals;

class RecoveryTime : public testing::Test {
 protected:
  explicit RecoveryTime(unsigned voters = 3)
      : cluster(ClusterOptions{.voters = voters, .replicates = true}) {}
  static void SetUpTestSuite() { log::start(log::Level::error); }

  void apply(const std::string& manifest) {
    ASSERT_TRUE(cluster.run_until([this] { return cluster.leader().has_value(); }, 20s));
    (void)cluster.apply(observer, manifest);
    cluster.run_for(30s);
  }
  void declare(const std::string& fields, const std::string& goal = "1m") {
    apply("generic: {crm: {ensure: running, pool: [node1, node2], failover_delay: 5s, " +
          ("recover_within: " + goal) + ", vm: {ip: 10.1.0.10, image: mini.qcow2, start: serve" +
          fields + "}}}");
  }
  std::string ask(const std::string& target, const std::string& body = {}) {
    const auto reply = cluster.request(observer, body.empty() ? "GET" : "POST", target, body);
    EXPECT_TRUE(cluster.run_until([&] { return reply->has_value(); }, 15s));
    return reply->value().body;
  }
  api::StatusView status() {
    return std::get<api::StatusView>(api::from_json<api::StatusView>(ask("/v1/status")));
  }
  api::RecoveryRow worst() { return status().resources(0).recovery(); }
  api::RecoveryRow without(const std::string& host) {
    const std::string json = ask("/v1/plan/host-loss", R"({"hosts":[")" + host + R"("]})");
    return std::get<api::LossView>(api::from_json<api::LossView>(json)).recoveries(0);
  }
  static std::string parts(const api::RecoveryRow& row) {
    return manifests::join(row.steps(), " ", [](const auto& step) { return step.part(); });
  }
  // Returns the seconds until every instance runs again, and then brings the host back.
  double cut_power(HostId host) {
    const Time began = cluster.now();
    cluster.inject(fault::PowerCut{host});
    cluster.run_for(2s);  // Until then, the instances may still be shown as running.
    const auto runs = [](const auto& instance) {
      return instance.state() == api::InstanceState::running;
    };
    while (!std::ranges::all_of(status().resources(0).instances(), runs) &&
           cluster.now() < began + 1min) {
      cluster.run_for(100ms);
    }
    const std::chrono::duration<double> outage = cluster.now() - began;
    cluster.inject(fault::Boot{host});
    cluster.run_for(30s);
    return outage.count();
  }

  const HostId observer{3};
  Simulator cluster;
};

class RecoveryTimeWithOneVoter : public RecoveryTime {
 protected:
  RecoveryTimeWithOneVoter() : RecoveryTime(1) {}
};

TEST_F(RecoveryTimeWithOneVoter, the_worst_loss_is_that_of_the_voter) {
  apply(
      "generic: {crm: {ensure: running, pool: [node2, node3], "
      "vm: {ip: 10.1.0.10, image: mini.qcow2, stateful: false}}}");
  EXPECT_EQ(worst().text(), "no recovery after the loss of node1: the cluster would lose quorum");
}

TEST_F(RecoveryTime, is_unknown_until_a_promotion_was_measured_and_then_matches_the_outage) {
  declare(", disk_mode: replicated");
  EXPECT_FALSE(worst().has_duration_seconds());
  EXPECT_TRUE(worst().text().starts_with("unknown: the promotion of crm-vm-1 has not been"));
  EXPECT_TRUE(worst().hint().ends_with("agentctl drill crm --host node1"));
  EXPECT_EQ(status().problems_size(), 0);
  cut_power(HostId{1});
  const api::RecoveryRow row = worst();
  EXPECT_EQ(row.host(), "node2");
  EXPECT_EQ(parts(row), "lease delay promotion boot start");
  EXPECT_EQ(row.largest().part(), "delay");
  const auto metrics = cluster.request(cluster.leader().value(), "GET", "/metrics");
  cluster.run_for(1s);
  EXPECT_NE(metrics->value().body.find("part_seconds{resource=\"crm\",part=\"delay\"} 5\n"),
            std::string::npos);
  EXPECT_NEAR(row.duration_seconds(), cut_power(HostId{2}), 1);
}

TEST_F(RecoveryTime, outlasts_its_leader) {
  apply(
      "generic: {crm: {ensure: running, pool: [node2, node3], "
      "vm: {ip: 10.1.0.10, image: mini.qcow2, stateful: false}}}");
  const double before = worst().duration_seconds();
  EXPECT_GT(before, 5);  // It includes the boot, although the VM counts as running before.
  ASSERT_EQ(status().leader().name(), "node1");
  cut_power(HostId{1});
  EXPECT_EQ(worst().duration_seconds(), before);
}

TEST_F(RecoveryTime, a_missed_goal_is_a_problem_that_a_standby_resolves) {
  declare(", stateful: false", "6s");
  ASSERT_EQ(status().problems_size(), 1);
  EXPECT_EQ(status().problems(0).title(), "crm would not recover within 6 s");
  EXPECT_EQ(status().problems(0).hint(), "set standby: true for role vm, or raise recover_within");
  declare(", stateful: false, standby: true", "6s");
  cut_power(HostId{1});
  EXPECT_EQ(status().problems_size(), 0);
  const api::RecoveryRow row = worst();
  EXPECT_EQ(parts(row), "lease takeover start");
  EXPECT_NEAR(row.duration_seconds(), cut_power(HostId{2}), 1);
}

TEST_F(RecoveryTime, a_goal_below_the_lease_names_the_lease_and_still_offers_the_drill) {
  declare(", disk_mode: replicated", "1s");
  EXPECT_EQ(worst().hint(),
            "shorten timing.host_lease with agentctl cluster set, or raise recover_within; to "
            "measure the time with a short outage, run: agentctl drill crm --host node1");
}

TEST_F(RecoveryTime, a_single_copy_of_a_disk_misses_every_goal) {
  declare(", disk_mode: local");
  ASSERT_EQ(status().problems_size(), 1);
  EXPECT_EQ(status().problems(0).text(),
            "no recovery after the loss of node1: crm-vm-1 would stay down (its only disk is on "
            "node1)");
}

TEST_F(RecoveryTime, maintenance_is_no_missed_goal) {
  declare(", stateful: false");
  ask("/v1/maintenance", R"({"host":"node1","on":true})");
  const api::StatusView view = status();
  EXPECT_EQ(view.resources(0).recovery().state(), api::RecoveryState::never);
  for (const api::ProblemRow& row : view.problems()) EXPECT_NE(row.key(), "recovery/crm/goal");
}

TEST_F(RecoveryTime, follows_the_start_order) {
  apply(
      "generic: {crm: {ensure: running, pool: [node1, node2], "
      "db: {ip: 10.1.0.10, image: mini.qcow2, stateful: false, start: a, failover_delay: 9s}, "
      "app: {ip: 10.1.0.11, image: mini.qcow2, stateful: false, start: b, after: [db]}}}");
  const api::RecoveryRow row = worst();
  ASSERT_EQ(parts(row), "lease delay boot start start");
  EXPECT_EQ(row.steps(3).instance(), "crm-db-1");
  EXPECT_EQ(row.steps(4).instance(), "crm-app-1");
  EXPECT_NEAR(row.duration_seconds(), cut_power(HostId{1}), 1);
  EXPECT_LT(worst().steps(4).duration_seconds(), 2);  // The wait for the database is not recorded.
}

TEST_F(RecoveryTime, one_of_two_servers_is_no_outage) {
  apply(
      "web: {shop: {ensure: running, pool: [node1, node2], "
      "balancer: {ip: 10.1.0.10, image: mini.qcow2}, database: {ip: 10.1.0.20, image: mini.qcow2}, "
      "server: {ips: 10.1.0.11-10.1.0.12, image: mini.qcow2}}}");
  EXPECT_EQ(without("node2").text(), "no outage after the loss of node2");
  EXPECT_EQ(worst().host(), "node1");
}

}  // namespace
}  // namespace cierzo::simulation::recovery_time_test
