// The leader's handling of requests that concern backups, with scripted hosts.
#include <gtest/gtest.h>

#include "agent/leader/backup/coordinator.hpp"
#include "tests/agent/api/router_fixture.hpp"

namespace cierzo {
namespace {

class BackupRequests : public test::RouterTest {
 protected:
  BackupRequests() {
    hosts_.push_back({HostId{2}, "node2", "10.0.0.252", HostState::online, {}});
    leader_hosts_ = hosts_;
    const LeaderDependencies fake = leader_cluster_.dependencies(executor_);
    leader_ =
        std::make_unique<Leader>(test::term, LeaderConfig{std::chrono::seconds(30)},
                                 LeaderDependencies{executor_, fake.election, *this, fake.catalog,
                                                    fake.events, fake.observer});
    backup::Repository repository;
    repository.set_name("nas");
    catalog_.entries[repository_key("nas")] = repository.SerializeAsString();
    leader_->start(catalog_);
    for (const HostFacts& host : hosts_) {
      Report report;
      report.host = host.id;
      report.term = test::term;
      report.lease_epoch = 1;
      report.hypervisor_answers = true;
      leader_->report(report);
    }
    executor_.run_for(std::chrono::milliseconds(100));
  }

  // Applies a change to a resource with backups. Returns true if the write ends their lineage.
  bool ends_lineage(const std::function<void(Resource&)>& change, const Volumes& volumes = {}) {
    Declarations request = plain("shop", "10.0.0.11");
    request.resources[0].backup = "to nas, every 1h, role app";
    request.resources[0].volumes = volumes;
    backup::History history;
    history.set_lineage("3fa9c1d2");
    catalog_.entries[backup_history_key("shop")] = history.SerializeAsString();
    store(request);
    change(request.resources[0]);
    request.new_disks = true;
    written_.clear();
    const api::ApiResponse answer = ask("POST", "/v1/apply", test::json(request)).value();
    EXPECT_EQ(answer.status, 200) << answer.body;
    for (const election::CatalogChange& one : written_.at(0)) {
      if (one.key == backup_history_key("shop")) history.ParseFromString(one.value.value());
    }
    return history.lineage().empty();
  }
};

TEST_F(BackupRequests, AChangeThatEmptiesBackedUpDisksEndsTheLineageInTheSameWrite) {
  const Volumes data{{"data", {64 << 20, "/data"}}};
  const auto new_image = [](Resource& shop) { shop.slots[{"app"}][0].image = "new.qcow2"; };
  EXPECT_TRUE(ends_lineage(new_image));
  EXPECT_TRUE(ends_lineage([](Resource& shop) { shop.disk = Disk::shared; }));
  EXPECT_TRUE(ends_lineage([](Resource& shop) { shop.volumes.clear(); }, data));
  EXPECT_TRUE(ends_lineage([](Resource& shop) { shop.volumes["data"].mount = "/srv"; }, data));

  EXPECT_FALSE(ends_lineage(new_image, data));
  EXPECT_FALSE(ends_lineage([&](Resource& shop) { shop.volumes = data; }));
  EXPECT_FALSE(ends_lineage([](Resource& shop) { shop.memory_kib *= 2; }));
}

}  // namespace
}  // namespace cierzo
