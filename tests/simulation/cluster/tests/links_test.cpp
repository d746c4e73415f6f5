// Tests redundant links in simulated clusters: failover, status, and the test of a new address.
#include <gtest/gtest.h>

#include "agent/proto/json.hpp"
#include "agent/runtime/log.hpp"
#include "tests/simulation/cluster/cluster_faults.hpp"
#include "tests/simulation/cluster/simulator.hpp"

namespace cierzo::simulation::links_test {
namespace {

using namespace std::chrono_literals;

constexpr HostId n1{1}, n2{2}, n3{3};

ClusterOptions with_links(std::uint32_t links) {
  log::start(log::Level::error);
  ClusterOptions options;
  options.links = links;
  return options;
}

// Returns whether every host kept its host lease and its leader while one link failed at random.
bool is_undisturbed(const ClusterOptions& options, std::uint32_t link) {
  Simulator cluster(options);
  EXPECT_TRUE(cluster.run_until([&] { return cluster.leader().has_value(); }, lead_limit));
  cluster.run_for(2s);
  const auto leader = cluster.agent(n1)->node().leader_term();
  // An interruption of a host lease, which pauses the VMs, begins a new epoch.
  const auto epochs = [&] {
    std::vector<std::uint64_t> all;
    for (const HostId host : {n1, n2, n3})
      all.push_back(cluster.agent(host)->node().lease_epoch(Time{}));
    return all;
  };
  const auto epochs_before = epochs();
  for (const PlannedFault& fault : draw_link_faults(cluster.random, options, 10s, link)) {
    cluster.plan_fault(fault);
  }
  for (const Time end = cluster.now() + 16s; cluster.now() < end; cluster.run_for(10ms)) {
    if (!cluster.leader()) return false;
    for (const HostId host : {n1, n2, n3}) {
      if (cluster.agent(host)->node().leader_term() != leader) return false;
    }
  }
  return epochs() == epochs_before && cluster.checker().failures().empty();
}

TEST(Links, the_loss_of_any_one_link_causes_no_election) {
  for (std::uint32_t seed = 1; seed <= 12; ++seed) {
    ClusterOptions options = with_links(seed % 4 == 0 ? 3 : 2);
    options.seed = seed;
    if (seed % 3 == 0) options.timing = election::fast_timing();
    EXPECT_TRUE(is_undisturbed(options, seed % 5 == 0 ? 1 : 0)) << "seed " << seed;
  }
  EXPECT_FALSE(is_undisturbed(with_links(1), 0)) << "the faults must matter without redundancy";
}

TEST(Links, a_non_voter_watches_a_limited_number_of_faulty_peers_until_their_repair) {
  ClusterOptions options = with_links(2);
  options.hosts = 12;
  options.voters = 1;
  Simulator cluster(options);
  const auto count_monitored_peers = [&] {
    const auto reply = cluster.request(n2, "GET", "/metrics");
    EXPECT_TRUE(cluster.run_until([&] { return reply->has_value(); }, 20s));
    const std::string& text = reply->value().body;
    int count = 0;
    for (std::size_t at = 0; (at = text.find("link=\"1\"}", at + 1)) != std::string::npos;) ++count;
    return count;
  };
  cluster.inject(fault::FailLinkSwitch{1});
  cluster.run_for(110s);
  EXPECT_EQ(count_monitored_peers(), 1 + 8);
  cluster.inject(fault::FailLinkSwitch{1, false});
  cluster.run_for(5s);
  EXPECT_EQ(count_monitored_peers(), 1);
}

class TwoLinks : public testing::Test {
 protected:
  void SetUp() override {
    ASSERT_TRUE(cluster.run_until([this] { return cluster.leader() == n1; }, lead_limit));
    cluster.run_for(2s);
  }

  api::ApiResponse wait_for(const Simulator::Reply& reply) {
    EXPECT_TRUE(cluster.run_until([&] { return reply->has_value(); }, 20s));
    return reply->value_or(api::ApiResponse{});
  }
  Simulator::Reply set_address(const std::string& name, const std::string& list,
                               bool force = false) {
    api::HostChange change;
    change.set_action("set");
    change.set_name(name);
    change.set_address(list);
    change.set_force(force);
    return cluster.request(n2, "POST", "/v1/hosts/change", api::to_json(change));
  }
  api::StatusView hosts() {
    return std::get<api::StatusView>(
        api::from_json<api::StatusView>(wait_for(cluster.request(n2, "GET", "/v1/hosts")).body));
  }
  std::string states() {
    std::string text;
    const api::StatusView view = hosts();
    for (const api::HostRow& host : view.hosts()) {
      text += host.name() + ":";
      for (const api::LinkRow& link : host.links()) text += " " + api::word(link.state());
      text += ". ";
    }
    return text;
  }
  std::string link_events() {
    std::string text;
    for (const Event& event : cluster.agent(n1)->events().own(0)) {
      if (event.kind == "link") text += event.message + ". ";
    }
    return text;
  }
  std::vector<std::string> addresses(HostId of, HostId at) {
    return cluster.agent(at)->node().members().find(of)->addresses();
  }
  static bool has(const std::string& text, const std::string& part) {
    return text.find(part) != std::string::npos;
  }

  // node3 has no vote, so it learns the addresses without a catalog.
  Simulator cluster{[] {
    ClusterOptions options = with_links(2);
    options.voters = 2;
    return options;
  }()};
};

TEST_F(TwoLinks, status_events_and_metrics_name_the_failed_link) {
  EXPECT_EQ(states(), "node1: up up. node2: up up. node3: up up. ");
  cluster.inject(fault::FailCable{n1, 0});
  cluster.run_for(25s);
  EXPECT_EQ(states(), "node1: down up. node2: up up. node3: up up. ");
  EXPECT_FALSE(hosts().hosts(0).healthy());
  EXPECT_EQ(hosts().hosts(0).reason(),
            "link 0 (192.168.0.1) is down; check its cable, switch and firewall");
  const std::string metrics = wait_for(cluster.request(n3, "GET", "/metrics")).body;
  EXPECT_TRUE(has(metrics, "cierzo_link_up{peer=\"node1\",link=\"0\"} 0\n")) << metrics;
  EXPECT_TRUE(has(metrics, "cierzo_link_up{peer=\"node2\",link=\"0\"} 1\n"));

  cluster.inject(fault::FailCable{n1, 0, false});
  cluster.run_for(10s);
  EXPECT_TRUE(hosts().hosts(0).healthy());
  cluster.inject(fault::PowerCut{n3});  // A dead host is not a failure of its links.
  cluster.run_for(15s);
  EXPECT_EQ(states(), "node1: up up. node2: up up. node3: unknown unknown. ");
  EXPECT_EQ(link_events(),
            "link 0 of node1 (192.168.0.1) is down. link 0 of node1 (192.168.0.1) is up. ");
}

TEST_F(TwoLinks, an_address_is_stored_only_if_the_other_hosts_reach_it) {
  const api::ApiResponse refused = wait_for(set_address("node1", "192.168.0.1,192.168.1.99"));
  EXPECT_TRUE(has(refused.body, "node2, node3 cannot reach the agent of node1 at 192.168.1.99"))
      << refused.body;
  EXPECT_EQ(addresses(n1, n1).back(), "192.168.1.1");

  // No other host has link 2 yet, so one that reaches it is enough.
  cluster.inject(fault::FailCable{n3, 2});
  EXPECT_EQ(wait_for(set_address("node1", "192.168.0.1,192.168.1.1,192.168.2.1")).status, 200);
  EXPECT_EQ(states(), "node1: up up unused. node2: up up. node3: up up. ");
  EXPECT_TRUE(has(hosts().hosts(1).reason(), "it has no address for link 2"));
  EXPECT_NE(wait_for(set_address("node3", "192.168.0.3,192.168.1.3,192.168.2.3")).status, 200);
  EXPECT_EQ(wait_for(set_address("node3", "192.168.0.3,192.168.1.3,192.168.2.3", true)).status,
            200);
  cluster.inject(fault::RestartAgent{n2, 5ms});
  cluster.run_for(1s);
  cluster.inject(fault::RestartAgent{n3, 5ms});
  cluster.run_for(100ms);
  for (const HostId at : {n2, n3}) EXPECT_EQ(addresses(n1, at).size(), 3U);
}

TEST_F(TwoLinks, the_only_working_link_is_not_removed) {
  cluster.inject(fault::FailCable{n3, 0});
  EXPECT_TRUE(has(wait_for(set_address("node3", "192.168.0.3")).body, "cannot reach"));
  // The others reach this address, but node3 would send over link 0.
  EXPECT_TRUE(has(wait_for(set_address("node3", "192.168.1.3")).body,
                  "node3 cannot reach node1 over its remaining links"));
  EXPECT_EQ(addresses(n3, n1).size(), 2U);
  EXPECT_NE(wait_for(set_address("node2", "192.168.0.2")).status, 200) << "node3 needs link 1";
  cluster.inject(fault::FailCable{n3, 0, false});
  EXPECT_EQ(wait_for(set_address("node3", "192.168.0.3")).status, 200);
}

// The client has been told that the outcome is unknown, and may have made another change.
// (rule 10: leader lease check)
TEST_F(TwoLinks, a_change_is_dropped_if_the_leader_changes_during_the_test) {
  cluster.inject(fault::FailCable{n3, 2});  // Its test takes until the timeout.
  const auto reply = set_address("node1", "192.168.0.1,192.168.1.1,192.168.2.1");
  cluster.run_for(100ms);
  cluster.inject(fault::Isolate{n1});
  cluster.run_for(700ms);
  cluster.inject(fault::Heal{});
  EXPECT_NE(wait_for(reply).status, 200);
  cluster.run_for(5s);
  ASSERT_EQ(cluster.leader(), n1);
  EXPECT_EQ(addresses(n1, n1).size(), 2U);
}

}  // namespace
}  // namespace cierzo::simulation::links_test
