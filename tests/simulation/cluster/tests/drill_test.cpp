// Drills in a simulated cluster, whose checkers watch for duplicate VMs and lost writes.
#include "resources/reconciler/instances/drill.hpp"

#include <gtest/gtest.h>

#include "agent/proto/json.hpp"
#include "agent/runtime/log.hpp"
#include "manifests/join.hpp"
#include "tests/simulation/cluster/simulator.hpp"

namespace cierzo::simulation::drill_test {
namespace {

using namespace std::chrono_literals;
using testing::IsSubstring;

const std::string replicated = "disk_mode: replicated", stateless = "stateful: false";
const std::string with_volume = ", volumes: {data: {size: 64M, mount: /data}}";
const std::string partner =
    "app: {ip: 10.1.0.11, image: mini.qcow2, stateful: false, affinity: [vm]}, ";

class Drill : public testing::Test {
 public:
  static void SetUpTestSuite() { log::start(log::Level::error); }

 protected:
  explicit Drill(std::uint64_t seed = 1)
      : cluster(ClusterOptions{.seed = seed, .replicates = true}) {}
  void TearDown() override { EXPECT_EQ(manifests::join(cluster.checker().failures(), "\n"), ""); }

  void apply(const std::string& name, const std::string& fields) {
    ASSERT_TRUE(cluster.run_until([this] { return cluster.leader().has_value(); }, 20s));
    (void)cluster.apply(node3, "generic: {" + name + ": {ensure: running, " + fields + "}}");
    cluster.run_for(30s);
  }
  void declare(const std::string& fields, const std::string& others = {}) {
    apply("crm", "pool: [node1, node2], failover_delay: 5s, " + others +
                     "vm: {ip: 10.1.0.10, image: mini.qcow2, start: serve, " + fields + "}");
    ASSERT_EQ(cluster.host_of_vm(vm), node1);
  }
  void declare_wiki(const std::string& pool, const std::string& fields) {
    apply("wiki", "pool: [" + pool + "], vm: {ip: 10.1.0.20, image: mini.qcow2, " + fields + "}");
  }
  std::string ask(const std::string& target, const std::string& body = {}) {
    const auto reply = cluster.request(node3, body.empty() ? "GET" : "POST", target, body);
    // Short steps let a test strike before the kill.
    for (int i = 0; i < 15'000 && !*reply; ++i) cluster.run_for(1ms);
    return reply->value().body;
  }
  template <class View>
  static View parse(const std::string& json) {
    EXPECT_EQ(json.find("\"error\":"), json.npos) << json;
    return std::get<View>(api::from_json<View>(json));
  }
  std::string post(const std::string& body = "{}") { return ask("/v1/resources/crm/drill", body); }
  api::DrillAnswer begin() {
    api::DrillRequest request;
    *request.mutable_accepted_losses() =
        parse<api::DrillAnswer>(post(R"({"dry_run":true})")).losses();
    return parse<api::DrillAnswer>(post(api::to_json(request)));
  }
  api::JobRow finish(const api::DrillAnswer& drill) {
    api::JobRow job = drill.job();
    for (int i = 0; i < 40 && job.state() == api::JobState::running; ++i) {
      cluster.run_for(5s);
      job = parse<api::JobRow>(ask("/v1/jobs/" + job.id()));
    }
    return job;
  }
  static std::string measured_parts(const api::JobRow& job) {
    std::vector<std::string> parts;
    for (const auto& step : job.drill().measured().steps()) {
      if (step.part() != "queue") parts.push_back(step.part());
    }
    return parts.empty() ? job.message() : manifests::join(parts, " ");
  }

  const HostId node1{1}, node2{2}, node3{3};
  const InstanceName vm{"crm-vm-1"};
  Simulator cluster;
};

TEST_F(Drill, promotes_the_replica_and_leaves_other_resources_alone) {
  declare(replicated);
  declare_wiki("node1", stateless);
  const auto neighbor = [&] {
    return cluster.hypervisor(node1).vms().at({"wiki-vm-1"}).incarnation;
  };
  const Incarnation before = neighbor();
  const api::DrillAnswer first = begin();
  EXPECT_EQ(first.losses_size(), 0);
  EXPECT_FALSE(first.predicted().has_duration_seconds());
  EXPECT_EQ(measured_parts(finish(first)), "lease delay promotion boot start");
  EXPECT_EQ(cluster.host_of_vm(vm), node2);
  const api::DrillTimes second = finish(begin()).drill();
  EXPECT_GT(second.measured().duration_seconds(), 10);
  EXPECT_NEAR(second.measured().duration_seconds(), second.predicted().duration_seconds(), 1);
  EXPECT_EQ(neighbor(), before);
}

TEST_F(Drill, refuses_if_nothing_would_fence_the_vm) {
  declare(replicated + ", on_isolation: ignore");
  EXPECT_PRED_FORMAT2(IsSubstring, "neither a guard nor a fence agent would stop it on node1",
                      post());
  cluster.run_for(10s);
  EXPECT_EQ(cluster.host_of_vm(vm), node1);
}

TEST_F(Drill, replaces_disks_only_with_consent) {
  declare(stateless + with_volume);
  EXPECT_PRED_FORMAT2(IsSubstring, "give up the root disk and the volume data of crm-vm-1", post());
  EXPECT_EQ(measured_parts(finish(begin())), "lease delay boot start");
  EXPECT_EQ(cluster.host_of_vm(vm), node2);
}

TEST_F(Drill, is_in_the_status_until_it_ends) {
  declare(replicated);
  const api::DrillAnswer drill = begin();
  const std::string note = "drill job " + drill.job().id();
  EXPECT_PRED_FORMAT2(IsSubstring, note, ask("/v1/status"));
  finish(drill);
  EXPECT_PRED_FORMAT2(testing::IsNotSubstring, note, ask("/v1/status"));
}

TEST_F(Drill, measures_an_appliance_with_a_health_check) {
  apply("crm",
        "pool: [node1, node2], failover_delay: 5s, channel: none, "
        "vm: {ip: 10.1.0.10, image: mini.qcow2, disk_mode: replicated, health_check: {tcp: 443}}");
  EXPECT_EQ(measured_parts(finish(begin())), "lease delay promotion boot start");
}

TEST_F(Drill, waits_for_the_guest_agent_of_an_appliance) {
  apply("crm",
        "pool: [node1, node2], failover_delay: 5s, channel: none, "
        "vm: {ip: 10.1.0.10, image: mini.qcow2, stateful: false}");
  EXPECT_EQ(measured_parts(finish(begin())), "lease delay boot start");
}

TEST_F(Drill, uses_the_standby) {
  declare(replicated + with_volume + ", standby: true");
  EXPECT_PRED_FORMAT2(IsSubstring, "give up the root disk of crm-vm-1", post());
  EXPECT_EQ(measured_parts(finish(begin())), "lease promotion takeover start");
}

TEST_F(Drill, keeps_partners_together) {
  declare(replicated, partner);
  EXPECT_EQ(finish(begin()).state(), api::JobState::succeeded);
  EXPECT_EQ(cluster.host_of_vm({"crm-app-1"}), node2);
}

TEST_F(Drill, a_repeated_request_kills_nothing_more) {
  declare(replicated);
  const auto drill = [&] { return parse<api::DrillAnswer>(post(R"({"request_id":"a"})")); };
  const api::DrillAnswer first = drill();
  EXPECT_PRED_FORMAT2(IsSubstring, "cannot drill crm: the drill job ", post());
  finish(first);
  EXPECT_EQ(finish(drill()).id(), first.job().id());
  EXPECT_EQ(cluster.host_of_vm(vm), node2);
}

TEST_F(Drill, refuses_a_single_copy) {
  declare("disk_mode: local");
  EXPECT_PRED_FORMAT2(IsSubstring, "crm-vm-1: its only disk is on node1", post());
  EXPECT_PRED_FORMAT2(IsSubstring, "no running VM on node2", post(R"({"host":"node2"})"));
}

TEST_F(Drill, refuses_a_disk_that_is_not_in_sync) {
  declare(replicated);
  cluster.inject(fault::PowerCut{node2});
  cluster.run_for(10s);
  EXPECT_PRED_FORMAT2(IsSubstring, "crm-vm-1: its disk is not in sync", post());
}

TEST_F(Drill, refuses_to_take_the_reserve_of_another_resource) {
  declare(replicated + ", vm_mem: 9G");
  declare_wiki("node3, node2", replicated + ", vm_mem: 9G");
  EXPECT_PRED_FORMAT2(IsSubstring, "would take the capacity that node2 keeps", post());
}

TEST_F(Drill, refuses_to_take_the_failover_capacity_of_a_stateless_vm) {
  declare(stateless + ", vm_mem: 9G");
  declare_wiki("node3, node2", stateless + ", vm_mem: 9G");
  EXPECT_PRED_FORMAT2(IsSubstring, "insufficient failover capacity for the loss of node3", post());
}

TEST_F(Drill, refuses_while_another_vm_waits_for_capacity) {
  declare(replicated + ", vm_mem: 9G");
  declare_wiki("node1", stateless + ", vm_mem: 9G");
  EXPECT_PRED_FORMAT2(IsSubstring, "another VM is waiting for capacity", post());
}

TEST_F(Drill, prefers_the_host_whose_recovery_is_unknown) {
  declare(replicated,
          "app: {ip: 10.1.0.11, image: mini.qcow2, stateful: false, "
          "pool: [node3, node2], failover_delay: 50s}, ");
  const auto chosen = [&] { return parse<api::DrillAnswer>(post(R"({"dry_run":true})")).host(); };
  EXPECT_EQ(chosen(), "node1");
  finish(begin());
  EXPECT_EQ(chosen(), "node3");
}

TEST_F(Drill, refuses_to_apply_a_manual_update) {
  declare(replicated + ", vm_mem: 2G", "update: manual, ");
  declare(replicated + ", vm_mem: 1G", "update: manual, ");
  EXPECT_PRED_FORMAT2(IsSubstring, "its next start would update it", post());
}

TEST_F(Drill, refuses_to_break_the_anti_affinity_of_another_resource) {
  declare(replicated);
  declare_wiki("node2", stateless + ", anti_affinity: [crm]");
  EXPECT_PRED_FORMAT2(IsSubstring, "runs wiki-vm-1, which violates anti-affinity", post());
}

TEST_F(Drill, checks_again_before_the_kill) {
  declare(replicated, partner);
  declare_wiki("node3", stateless);
  ClusterState accepted = cluster.agent(*cluster.leader())->leader()->cluster();
  accepted.jobs.requests = plan_drill(accepted, {"crm"}, node1).requests;
  const auto kills = [](const ClusterState& now) {
    return std::ranges::count_if(plan(now).actions, [](const Action& action) {
      return std::holds_alternative<StopVm>(action.work);
    });
  };
  EXPECT_EQ(kills(accepted), 2);

  ClusterState state = accepted;
  state.hosts.at(1).replicas.clear();
  EXPECT_EQ(kills(state), 0);
  // A replica that is known to be missing is dropped first, but this report is incomplete.
  state.hosts.at(1).capacity.classes = {{.name = "nas", .problem = "it is not mounted"}};
  EXPECT_EQ(kills(state), 0);
  EXPECT_EQ(plan(state).requests.at(vm).error, "crm-vm-1: its disk is not in sync");

  state = accepted;
  state.jobs.scrubs[vm].disputed = 1;
  EXPECT_EQ(kills(state), 0);
  EXPECT_EQ(plan(state).requests.at(vm).error, "crm-vm-1: its disk may be damaged");

  state = accepted;
  state.hosts.at(2).state = HostState::unreachable;
  EXPECT_EQ(kills(state), 0);
  EXPECT_EQ(plan(state).requests.at(vm).error, "wiki-vm-1 is waiting for a real failover");
}

TEST_F(Drill, a_vm_that_starts_nowhere_else_returns_to_its_disk) {
  declare(stateless);
  cluster.inject(fault::FailStarts{node2, 100});
  EXPECT_EQ(finish(begin()).message(), "crm: crm-vm-1 has not failed over, and runs on node1");
}

class DrillWithFault : public Drill, public testing::WithParamInterface<unsigned> {
 protected:
  DrillWithFault() : Drill(GetParam() + 1) {}
};

TEST_P(DrillWithFault, ends_with_one_vm_and_its_data) {
  const std::vector<std::string> kinds{replicated, replicated + with_volume + ", standby: true",
                                       stateless};
  declare(kinds[GetParam() % 3]);
  const api::DrillAnswer drill = begin();
  cluster.run_for(cluster.random.between(0ms, 100ms));
  const std::vector<Fault> faults{fault::PowerCut{node1}, fault::PowerCut{node2},
                                  fault::Isolate{node1}, fault::RestartAgent{node1, 200ms}};
  if (GetParam() % 5 < faults.size()) {
    cluster.inject(faults[GetParam() % 5]);
  } else {
    ask("/v1/jobs/" + drill.job().id() + "/cancel", "{}");
  }
  cluster.run_for(15s);
  cluster.heal();
  EXPECT_NE(finish(drill).state(), api::JobState::running);
  const auto open = [&] { return cluster.difference({vm}, {}) + cluster.open_work(); };
  EXPECT_TRUE(cluster.run_until([&] { return open().empty(); }, converge_limit)) << open();
}

INSTANTIATE_TEST_SUITE_P(Seeds, DrillWithFault, testing::Range(0U, 15U));

}  // namespace
}  // namespace cierzo::simulation::drill_test
