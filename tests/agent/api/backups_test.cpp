// The leader's handling of requests that concern backups, with scripted hosts.
#include <gtest/gtest.h>

#include "agent/leader/backup/coordinator.hpp"
#include "resources/backup/inventory.hpp"
#include "tests/agent/api/router_fixture.hpp"

namespace cierzo::backups_test {
namespace {

class BackupRequests : public test::RouterTest {
 protected:
  BackupRequests() {
    hosts_.push_back({HostId{2}, "node2", "10.0.0.252", HostState::online, {}});
    leader_hosts_ = hosts_;
    const LeaderDependencies fake = leader_cluster_.dependencies(executor_);
    leader_ =
        std::make_unique<Leader>(test::term, LeaderConfig{},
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
      leader_->handle_report(report);
    }
    executor_.run_for(std::chrono::milliseconds(100));
  }

  // Applies a change to a resource with backups. Returns true if the write ends their lineage.
  bool ends_lineage(const std::function<void(Resource&)>& change, const Volumes& volumes = {}) {
    Declarations request = plain("shop", "10.0.0.11");
    request.resources[0].backup = BackupPolicy{"nas", 3600, 0, {}, {{"app"}}};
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
    for (const election::CatalogChange& catalog_change : written_.at(0)) {
      if (catalog_change.key == backup_history_key("shop"))
        history.ParseFromString(catalog_change.value.value());
    }
    return history.lineage().empty();
  }

  // Repeats a request while it is pending. The hosts in `mounted_` find one backup.
  api::ApiResponse query(const std::string& method, const std::string& ending,
                         api::BackupRequest request = {}) {
    request.set_request_id(random_id());
    for (int round = 0; round < 8; ++round) {
      const auto [target, body] = api::encode_request(method, "/v1/backups" + ending, request);
      const auto answer = ask(method, target, body).value();
      if (answer.status != 200 ||
          !std::get<api::BackupAnswer>(api::from_json<api::BackupAnswer>(answer.body)).pending())
        return answer;
      for (const auto& [host, sent] : std::exchange(sent_, {})) {
        const auto* bytes = std::get_if<JobMessage>(&sent);
        jobs::Message message, reply;
        if (!bytes || !message.ParseFromString(bytes->bytes) || !message.has_start()) continue;
        jobs::Status& status = *reply.mutable_status();
        status.set_id(message.start().id());
        const bool succeeds = mounted_.contains(host) && message.start().kind() != failing_kind_;
        status.set_state(succeeds ? jobs::SUCCEEDED : jobs::FAILED);
        if (mounted_.contains(host)) status.add_backups()->set_id("05016a91");
        if (!mounted_.contains(host)) status.set_message("repository nas is missing");
        leader_->jobs().received(host, {reply.SerializeAsString()});
      }
    }
    return {0, "still pending"};
  }

  std::set<HostId> mounted_{HostId{2}};
  std::optional<jobs::Kind> failing_kind_;  // These tasks fail on every host.
};

TEST_F(BackupRequests, AChangeThatEmptiesBackedUpDisksEndsTheLineageInTheSameWrite) {
  const Volumes data{{"data", {64 << 20, "/data"}}};
  const auto new_image = [](Resource& shop) { shop.roles[{"app"}].slots[0].image = "new.qcow2"; };
  EXPECT_TRUE(ends_lineage(new_image));
  EXPECT_TRUE(ends_lineage([](Resource& shop) { shop.disk = Disk::shared; }));
  EXPECT_TRUE(ends_lineage([](Resource& shop) { shop.volumes.clear(); }, data));
  EXPECT_TRUE(ends_lineage([](Resource& shop) { shop.volumes["data"].mount = "/srv"; }, data));

  EXPECT_FALSE(ends_lineage(new_image, data));
  EXPECT_FALSE(ends_lineage([&](Resource& shop) { shop.volumes = data; }));
  EXPECT_FALSE(ends_lineage([](Resource& shop) { shop.memory_kib *= 2; }));
}

TEST_F(BackupRequests, ExcludedDisksNeedFormatLevel2) {
  Declarations request = plain("shop", "10.0.0.11");
  request.resources[0].backup =
      BackupPolicy{.repository = "nas", .roles = {{"app"}}, .exclude = {"/a"}};
  catalog_.entries[election::format_level_key] = "1";
  EXPECT_TRUE(ask("POST", "/v1/apply", test::json(request))->body.contains("cluster upgrade"));
  catalog_.entries[election::format_level_key] = "2";
  EXPECT_EQ(ask("POST", "/v1/apply", test::json(request))->status, 200);
}

TEST_F(BackupRequests, AnotherHostListsARepositoryThatTheFirstOneLacks) {
  const api::ApiResponse listed = query("GET", "");
  EXPECT_NE(listed.body.find("05016a91"), std::string::npos) << listed.body;
  mounted_.clear();
  const api::ApiResponse failed = query("GET", "");
  EXPECT_NE(failed.body.find("on node1, node2: repository nas is missing"), std::string::npos)
      << failed.body;
}

TEST_F(BackupRequests, ABackupIsNotFoundOnlyIfItsRepositoryCanBeListed) {
  api::BackupRequest request;
  request.set_resource("shop");
  request.set_dry_run(true);
  request.set_id("ffffffff");
  failing_kind_ = jobs::PRUNE;
  EXPECT_EQ(query("DELETE", "/{id}", request).status, 404);
  failing_kind_ = jobs::INSPECT;
  EXPECT_EQ(query("POST", "/restore", request).status, 404);
  request.set_id("05016a91");
  EXPECT_EQ(query("POST", "/restore", request).status, 409) << "it exists, but cannot be read";
  mounted_.clear();
  EXPECT_EQ(query("POST", "/restore", request).status, 409) << "no host has the repository";
}

TEST_F(BackupRequests, OnlyTheBackupOfADeletedResourceIsDeletedByItsId) {
  api::BackupRequest request;
  request.set_resource("shop");
  EXPECT_NE(query("POST", "/prune", request).body.find("agentctl backup delete "),
            std::string::npos);
  request.set_id("05016a91");
  EXPECT_EQ(query("POST", "/prune", request).status, 400);
  ASSERT_EQ(query("DELETE", "/{id}", request).status, 200);
  jobs::Job job;
  job.ParseFromString(written_.at(0).at(0).value.value());
  EXPECT_EQ(job.backup().id(), "05016a91");
  store(plain("shop", "10.0.0.11"));
  EXPECT_NE(query("DELETE", "/{id}", request).body.find("shop exists"), std::string::npos);
}

TEST(BackupAge, IsThatOfTheVmThatHasWaitedLongest) {
  backup::History history;
  history.set_last_at(900);
  history.add_missing("image a.qcow2");
  EXPECT_EQ(all_vms_saved_at(history), 900);
  history.add_missing("VM db");
  EXPECT_EQ(all_vms_saved_at(history), 0);
  backup::History::Saved& saved = *history.add_saved();
  saved.set_instance("db");
  saved.set_at(100);
  EXPECT_EQ(all_vms_saved_at(history), 100);
}

}  // namespace
}  // namespace cierzo::backups_test
