// An imported VM never runs together with its original.
#include <gtest/gtest.h>

#include "resources/reconciler/plan.hpp"
#include "resources/reconciler/steps/storage/original.hpp"
#include "tests/resources/reconciler/fake_cluster.hpp"

namespace cierzo::test::original_test {
namespace {

class ImportedVm : public testing::Test {
 protected:
  ImportedVm() {
    for (const char* name : {"node1", "node2"}) {
      HostView& host = cluster_.add_host(name, 4096, 4);
      host.images["wiki.qcow2"] = "identity";
      host.originals = {{"uuid"}};
    }
    original().name = "wiki";
    Resource resource;
    resource.name = ResourceName{"wiki"};
    resource.roles[RoleName{"vm"}].slots = {{"10.0.0.5", "wiki.qcow2", 1}};
    resource.imported_from = "uuid";
    cluster_.declare(std::make_shared<const Resource>(resource), plain_type());
  }

  OriginalVm& original() { return cluster_.host("node2").originals.at(0); }
  template <class Work>
  bool plans() const {
    const auto actions = plan(cluster_.cluster()).actions;
    return !actions.empty() && std::holds_alternative<Work>(actions.front().work);
  }

  FakeCluster cluster_;
};

TEST_F(ImportedVm, StartsOnlyWhenEveryHostKnowsThatTheOriginalStaysOff) {
  EXPECT_TRUE(plans<StartVm>());
  original().autostart = true;
  EXPECT_FALSE(plans<StartVm>());
  original() = {"uuid", "wiki", true};
  EXPECT_FALSE(plans<StartVm>());
  cluster_.host("node2").originals.clear();
  EXPECT_FALSE(plans<StartVm>());
}

TEST_F(ImportedVm, FailsOverFromTheOriginalsHostUnlessTheOriginalRanThere) {
  cluster_.host("node2").state = HostState::lost;
  EXPECT_TRUE(plans<StartVm>());
  original().running = true;
  EXPECT_FALSE(plans<StartVm>());
}

TEST_F(ImportedVm, IsNotStartedAgainWhileAHostCannotBeAsked) {
  const Resource running = *cluster_.cluster().desired.at(0).resource;
  Resource stopped = running;
  stopped.ensure = Ensure::stopped;
  EXPECT_EQ(reconciler::find_unchecked_original(stopped, running, cluster_.cluster()), "");
  cluster_.host("node2").state = HostState::lost;
  EXPECT_NE(reconciler::find_unchecked_original(stopped, running, cluster_.cluster()), "");
  EXPECT_EQ(reconciler::find_unchecked_original(running, running, cluster_.cluster()), "");
}

TEST_F(ImportedVm, TakesItsCopiedDisksAndNeverStartsWithEmptyVolumes) {
  Resource resource = *cluster_.cluster().desired.at(0).resource;
  resource.volumes["vdb"].bytes = 1 << 20;
  cluster_.declare(std::make_shared<const Resource>(resource), plain_type());
  EXPECT_TRUE(plan(cluster_.cluster()).actions.empty());
  RetainedDisk& disk = cluster_.host("node2").retained.emplace_back();
  disk.instance = {"wiki-vm-1"};
  disk.id = imported_disk_id(resource, "older.qcow2");
  EXPECT_TRUE(plan(cluster_.cluster()).actions.empty());
  disk.id = imported_disk_id(resource, "wiki.qcow2");
  ASSERT_TRUE(plans<RestoreDisk>());
  EXPECT_EQ(plan(cluster_.cluster()).actions[0].on, cluster_.host("node2").id);
  cluster_.host("node2").state = HostState::lost;
  EXPECT_TRUE(plan(cluster_.cluster()).actions.empty());
}

TEST_F(ImportedVm, ItsDeletionRemovesTheVolumesThatAreOnlyPartlyInCeph) {
  Resource resource = *cluster_.cluster().desired.at(0).resource;
  resource.ensure = Ensure::absent;
  cluster_.declare(std::make_shared<const Resource>(resource), plain_type());
  EXPECT_FALSE(plans<RemoveDisk>());
  cluster_.host("node1").pool.importing = {{"wiki-vm-1"}};
  ASSERT_TRUE(plans<RemoveDisk>());
  EXPECT_TRUE(std::get<RemoveDisk>(plan(cluster_.cluster()).actions[0].work).pooled);
}

TEST_F(ImportedVm, IsStoppedIfTheOriginalRuns) {
  for (int i = 0; i < 5; ++i) {
    for (const Action& action : plan(cluster_.cluster()).actions) cluster_.perform(action);
  }
  EXPECT_TRUE(plan(cluster_.cluster()).blocked.empty());
  original().autostart = true;
  EXPECT_FALSE(plans<StopVm>());
  EXPECT_EQ(plan(cluster_.cluster()).blocked.size(), 1U);
  original().running = true;
  EXPECT_TRUE(plans<StopVm>());
}

}  // namespace
}  // namespace cierzo::test::original_test
