// Which copies the planner has the primary audit before a sync. (rule 25.15: saved blocks)
#include <gtest/gtest.h>

#include "resources/reconciler/plan.hpp"
#include "tests/resources/reconciler/fake_cluster.hpp"

namespace cierzo::test::audit_test {
namespace {

class PlannedAudit : public testing::Test {
 protected:
  PlannedAudit() {
    for (const char* name : {"node1", "node2", "node3"}) add_host(name);
    Resource resource;
    resource.name = ResourceName{"v"};
    resource.roles[RoleName{"store"}].slots = {{"10.0.0.5", "vm.qcow2", 1}};
    resource.disk = Disk::replicated;
    resource.replication.copies = 3;
    cluster_.declare(std::make_shared<const Resource>(resource), vault_type());
    run();
  }

  void add_host(const char* name) {
    HostView& host = cluster_.add_host(name, 4096, 4);
    host.capabilities[Capability::replication] = "";
    host.contents["vm.qcow2"] = {{{ImagePart::disk, 1, "same"}}, {}, 0644, {}};
  }
  Observed& vm() { return cluster_.copy("v-store-1", "node1"); }
  void crash() {
    vm().presence = Presence::absent;
    vm().primary = {};
  }
  // Performs so many plans, and returns their `copy` steps.
  std::vector<Replicate> run(int plans = 30) {
    std::vector<Replicate> copies;
    while (plans-- > 0) {
      cluster_.now += std::chrono::seconds(5);
      const Plan made = plan(cluster_.cluster());
      cluster_.store(made);
      for (const Action& action : made.actions) {
        const auto* step = std::get_if<Replicate>(&action.work);
        if (step && step->step == Replicate::Step::copy) copies.push_back(*step);
        if (step) ++steps_[step->step];
        cluster_.perform(action);
      }
    }
    return copies;
  }
  void run_until(const auto& holds) {
    for (int plans = 0; !holds(); ++plans) {
      ASSERT_LT(plans, 30);
      run(1);
    }
  }

  // Returns the `copy` step of the replica that leaves node2.
  Replicate move_off_degraded_host(HostFault::Kind fault) {
    add_host("node4");
    for (const char* name : {"node2", "node3"}) {
      Replica& replica = cluster_.host(name).replicas.at(0);
      replica.digested_for = replica.generation;
    }
    cluster_.host("node2").degraded = fault;
    cluster_.host("node2").moves = DegradedMoves::replicas;
    return run().at(0);
  }

  FakeCluster cluster_;
  std::map<Replicate::Step, int> steps_;
};

TEST_F(PlannedAudit, BothFormerReplicasShareOneAuditThatKnowsOfASecondStart) {
  for (const bool starts_twice : {false, true, false}) {
    crash();
    if (starts_twice) {
      run_until([&] { return vm().presence == Presence::present; });
      crash();
    }
    const std::vector<Replicate> copies = run();
    ASSERT_EQ(copies.size(), 2U);
    EXPECT_NE(copies[0].audit, 0U);
    EXPECT_EQ(copies[0].audit, copies[1].audit);
    for (const Replicate& copy : copies) EXPECT_EQ(copy.history.missed_a_run, starts_twice);
  }
}

TEST_F(PlannedAudit, NamesTheOldestAuditThatIsStillOpen) {
  cluster_.scrubs[vm().name].resyncs = {{{1, 1, 1}, "node1", true}, {{2, 1, 1}}, {{3, 1, 1}}};
  crash();
  EXPECT_EQ(run().at(0).first_open_audit, 2U);
}

TEST_F(PlannedAudit, ReplicasThatHadFailedBeforeTheStartHaveNoVote) {
  for (ReplicaLink& link : vm().primary.links)
    link = {ReplicaLink::State::failed, link.generation, 0, 0, "a write failed"};
  run_until([&] { return vm().primary.links.empty(); });
  crash();
  const std::vector<Replicate> copies = run();
  ASSERT_EQ(copies.size(), 2U);
  for (const Replicate& copy : copies) EXPECT_EQ(copy.audit, 0U);
}

TEST_F(PlannedAudit, AMoveWaitsUntilTheReplicasAreHashedOrCannotBe) {
  add_host("node4");
  Replica &leaving = cluster_.host("node2").replicas.at(0),
          &staying = cluster_.host("node3").replicas.at(0);
  for (Replica* replica : {&leaving, &staying}) replica->digested_for = replica->generation;
  leaving.digesting = true;
  cluster_.host("node2").drain = HostDrain::all;
  EXPECT_TRUE(run().empty());
  leaving.digested_for = 0;
  EXPECT_EQ(run().at(0).generations, std::set{staying.generation});
}

TEST_F(PlannedAudit, AReplicaThatLeavesADegradedHostIsAudited) {
  EXPECT_EQ(move_off_degraded_host(HostFault::Kind::hung_starts).generations.size(), 2U);
}

TEST_F(PlannedAudit, AReplicaThatIsTooSlowForAnAuditIsRetained) {
  EXPECT_EQ(move_off_degraded_host(HostFault::Kind::packet_loss).generations.size(), 1U);
  EXPECT_EQ(steps_[Replicate::Step::retain], 1);
  EXPECT_EQ(steps_[Replicate::Step::erase], 0);
}

TEST_F(PlannedAudit, ADiskOnADegradedHostIsAuditedBeforeItIsCopied) {
  cluster_.host("node1").degraded = HostFault::Kind::slow_disk;
  EXPECT_EQ(move_off_degraded_host(HostFault::Kind::hung_starts).generations.size(), 2U);
}

}  // namespace
}  // namespace cierzo::test::audit_test
