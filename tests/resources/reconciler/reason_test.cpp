#include "resources/model/reason.hpp"

#include <gtest/gtest.h>

#include "resources/scheduler/placement.hpp"

namespace cierzo::reason_test {
namespace {

TEST(Reason, EveryCodeIsParsedFromItsName) {
  for (int i = 0; i < static_cast<int>(ReasonCode::count); ++i) {
    const auto code = static_cast<ReasonCode>(i);
    EXPECT_EQ(parse_reason_code(to_string(code)), code);
  }
  EXPECT_EQ(parse_reason_code("of_a_later_release"), ReasonCode::none);
}

TEST(Reason, AppendKeepsTheMostHelpfulCode) {
  Reason reason;
  append(reason, {ReasonCode::health_check_failed, "a"});
  append(reason, {ReasonCode::new_disk, "b"});
  EXPECT_EQ(reason.code, ReasonCode::health_check_failed);
  append(reason, {ReasonCode::affinity_violated, "c"});
  append(reason, {ReasonCode::image_missing, "d"});
  EXPECT_EQ(reason.code, ReasonCode::affinity_violated);
  EXPECT_EQ(reason.text, "a; b; c; d");
}

TEST(Reason, PlacementNamesTheMostSpecificObstacle) {
  ClusterState cluster;
  for (const std::uint32_t id : {1U, 2U}) {
    HostView& host = cluster.hosts.emplace_back();
    host.id = HostId{id};
    host.name = "node" + std::to_string(id);
    host.state = HostState::online;
    host.inventory_known = true;
    host.images_asked = {"/srv/web.qcow2"};
  }
  Instance instance;
  instance.memory_kib = 1024;
  const auto obstacle = [&] {
    const StateIndex index(cluster);
    const std::map<HostId, int> siblings;
    const std::vector<const Observed*> tried;
    const PlacementRequest request{&instance, &siblings, &tried};
    return place(request, CapacityLedger(cluster, index)).reason.code;
  };
  instance.image = "/srv/web.qcow2";
  EXPECT_EQ(obstacle(), ReasonCode::image_path_missing);
  instance.image = "web.qcow2";
  EXPECT_EQ(obstacle(), ReasonCode::image_missing);
  cluster.hosts[0].images["web.qcow2"] = "digest";
  EXPECT_EQ(obstacle(), ReasonCode::insufficient_capacity);
  instance.pool = {"node1", "node9"};
  EXPECT_EQ(obstacle(), ReasonCode::unknown_pool_host);
}

}  // namespace
}  // namespace cierzo::reason_test
