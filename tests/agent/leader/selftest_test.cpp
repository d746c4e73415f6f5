// The hosts that a self-test visits, its verdict on the records, and its silence.
#include <gtest/gtest.h>

#include "agent/leader/selftest/plan.hpp"
#include "agent/problems/problems.hpp"
#include "agent/selftest/write_log.hpp"
#include "tests/support/platforms.hpp"

namespace cierzo::selftest::selftest_test {
namespace {

using Hosts = std::vector<HostId>;

class SelftestTour : public testing::Test {
 protected:
  SelftestTour() {
    for (const std::uint32_t id : {1U, 2U, 3U}) {
      HostView& host = cluster_.hosts.emplace_back();
      host.id = {id};
      host.name = "node" + std::to_string(id);
      host.state = HostState::online;
      host.inventory_known = true;
      host.capacity.memory_free_kib = 1 << 20;
      host.capacity.cpus_free = 4;
      host.platform = test::old_platform();
      host.platform.qemu_version = "7.2.22";
    }
  }
  HostView& node(std::size_t id) { return cluster_.hosts.at(id - 1); }

  ClusterState cluster_;
};

TEST_F(SelftestTour, LeadsToTheNewerQemu) {
  node(1).platform.qemu_version = "10.0.2";
  EXPECT_EQ(plan_tour(cluster_, {}).hosts, (Hosts{{2}, {3}, {1}}));
  EXPECT_EQ(plan_tour(cluster_, {3}).hosts, (Hosts{{2}, {3}}));
}

TEST_F(SelftestTour, HasADrainedHostOnlyIfThatIsNamed) {
  node(1).drain = HostDrain::all;
  EXPECT_EQ(plan_tour(cluster_, {}).skipped.at({1}), "is drained");
  EXPECT_EQ(plan_tour(cluster_, {1}).hosts, (Hosts{{2}, {1}}));
  node(1).shutdown_at = Time{};
  EXPECT_EQ(plan_tour(cluster_, {1}).obstacle, "node1 is shutting down");
}

TEST_F(SelftestTour, DoesNotPassAHostWhosePartnersAreFull) {
  node(1).platform.vendor = "AMD";
  node(2).capacity.memory_free_kib = 1024;
  EXPECT_EQ(plan_tour(cluster_, {3}).obstacle,
            "no host can be the partner of node3: node2 can spare only 1 MiB and 4 vCPUs");
}

TEST(SelftestRecords, ALossCountsOnce) {
  const std::vector<AcknowledgedWrite> writes = {{1}, {2}, {4}, {5}, {6}};
  RecordChecker checker;
  EXPECT_EQ(checker.find_new_losses(writes, parse_stored_records("ok 1 2 4 6").value()), 0U);
  for (const unsigned expected : {2U, 0U})
    EXPECT_EQ(checker.find_new_losses(writes, parse_stored_records("ok 2 5").value()), expected);
  EXPECT_FALSE(parse_stored_records("error Input/output error"));
}

TEST(SelftestRecords, ARollbackUndoesExactlyTheWritesAfterItsSnapshot) {
  const std::vector<AcknowledgedWrite> writes = {{1, 7}, {2, 7}, {3, 7}, {4, 8}};
  const auto judge = [&](const char* listed) {
    RecordChecker checker;
    const StoredRecords stored = parse_stored_records(listed).value();
    const auto kept =
        checker.rewind(writes, {.last_before = 1, .first_after = 3, .boot = 7}, stored);
    return std::pair(kept, checker.find_new_losses(writes, stored));
  };
  EXPECT_EQ(judge("ok 1 1 4 4"), std::pair(0U, 0U));
  EXPECT_EQ(judge("ok 1 2 4 4"), std::pair(0U, 0U));
  EXPECT_EQ(judge("ok 1 4"), std::pair(1U, 0U));
  EXPECT_EQ(judge("ok"), std::pair(0U, 2U));
}

TEST(SelftestVm, IsNeverNotified) {
  api::StatusView view;
  api::ResourceRow& resource = *view.add_resources();
  resource.add_instances()->set_state(api::InstanceState::failed);
  EXPECT_EQ(problems::observe(view).problems.size(), 1U);
  resource.set_temporary(true);
  EXPECT_TRUE(problems::observe(view).problems.empty());
}

}  // namespace
}  // namespace cierzo::selftest::selftest_test
