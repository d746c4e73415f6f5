// The leader's handling of requests that concern snapshots.
#include <gtest/gtest.h>

#include "agent/api/route_table.hpp"
#include "agent/leader/snapshots/coordinator.hpp"
#include "resources/common/digest.hpp"
#include "tests/agent/api/router_fixture.hpp"

namespace cierzo::snapshots_test {
namespace {

class SnapshotRequests : public test::RouterTest {
 protected:
  SnapshotRequests() {
    jobs::Snapshot snapshot;
    snapshot.set_id("0000000a");
    snapshot.set_name("nightly");
    snapshot.set_resource("shop");
    snapshot.add_instances("shop-app-1");
    store(plain("shop", "10.0.0.11"));
    catalog_.entries[snapshot_key(snapshot.id())] = snapshot.SerializeAsString();
    store(plain("bank", "10.0.0.12"));
  }

  // Sends a request as `client_`, and commits its writes to the catalog.
  api::ApiResponse request(const std::string& method, const std::string& target,
                           const std::string& body = "") {
    std::optional<api::ApiResponse> answer;
    router_.handle({method, target, body, {}, client_},
                   [&answer](const api::ApiResponse& response) { answer = response; });
    executor_.run_until([&answer] { return answer.has_value(); }, std::chrono::seconds(20));
    for (const auto& changes : std::exchange(written_, {}))
      apply(catalog_, {false, {}, {}, changes});
    leader_->catalog_changed(catalog_);
    return answer.value();
  }
  api::ApiResponse post(const std::string& verb, const std::string& body,
                        const std::string& resource = "shop") {
    const std::string ending = verb == "create" ? "" : "/" + verb;
    return request("POST", "/v1/resources/" + resource + "/snapshots" + ending, body);
  }
  api::ApiResponse delete_nightly(const std::string& query, const std::string& resource = "shop") {
    return request("DELETE", "/v1/resources/" + resource + "/snapshots/nightly" + query);
  }
  static std::string job_path(const api::ApiResponse& answer) {
    const auto parsed = api::from_json<api::SnapshotAnswer>(answer.body);
    return "/v1/jobs/" + std::get<api::SnapshotAnswer>(parsed).job().id();
  }

  api::Identity client_{api::Role::admin, "root", "socket"};
};

TEST_F(SnapshotRequests, AReaderMayOnlyList) {
  const auto role = [](const std::string& method, const std::string& path) {
    return std::get<api::Target>(api::parse_target(method, path)).route->role;
  };
  EXPECT_EQ(role("GET", "/v1/snapshots"), api::Role::reader);
  EXPECT_EQ(role("GET", "/v1/resources/shop/snapshots"), api::Role::reader);
  EXPECT_EQ(role("POST", "/v1/resources/shop/snapshots"), api::Role::operating);
  EXPECT_EQ(role("POST", "/v1/resources/shop/snapshots/rollback"), api::Role::operating);
  EXPECT_EQ(role("DELETE", "/v1/resources/shop/snapshots/rollback"), api::Role::operating);
}

TEST_F(SnapshotRequests, ATokenReachesOnlyTheSnapshotsAndJobsOfItsResources) {
  const std::string foreign_job = job_path(post("create", "{}"));
  const auto created =
      request("POST", "/v1/tokens", R"({"name": "ci", "role": "operator", "resources": ["bank"]})");
  const auto token = std::get<api::ApiTokenRow>(api::from_json<api::ApiTokenRow>(created.body));
  client_ = {api::Role::operating, "token ci", "10.0.0.1", sha256(token.secret())};
  EXPECT_EQ(request("GET", job_path(post("create", "{}", "bank"))).status, 200);
  EXPECT_EQ(request("GET", foreign_job).status, 403);
  EXPECT_EQ(request("GET", "/v1/snapshots").status, 403);
  EXPECT_EQ(request("GET", "/v1/resources/shop/snapshots").status, 403);
  EXPECT_EQ(request("GET", "/v1/resources/bank/snapshots").body.find("nightly"), std::string::npos);
  for (const char* verb : {"create", "rollback"})
    EXPECT_EQ(post(verb, R"({"name": "nightly"})").status, 403) << verb;
  EXPECT_EQ(delete_nightly("").status, 403);
  EXPECT_EQ(delete_nightly("?id=0000000a", "bank").status, 404);
}

TEST_F(SnapshotRequests, ADryRunNamesTheStallOfALargeDisk) {
  leader_hosts_ = hosts_;
  Report report;
  report.host = HostId{1};
  report.term = test::term;
  report.lease_epoch = 1;
  for (const auto& [resource, gib] : {std::pair{"bank", 200ULL}, {"shop", 2048ULL}}) {
    Observed& vm = report.instances.emplace_back();
    vm.name = {std::string(resource) + "-app-1"};
    vm.resource = {resource};
    vm.host = report.host;
    vm.presence = Presence::present;
    vm.primary.layout.used_bytes = gib << 30;
    vm.primary.links.emplace_back();
  }
  leader_->handle_report(report);
  const std::string created = post("create", R"({"dry_run": true})").body;
  EXPECT_NE(created.find("shop-app-1 will stall for about 16 s"), created.npos) << created;
  const std::string deleted = delete_nightly("?dry_run=true").body;
  EXPECT_NE(deleted.find("shop-app-1 will stall for about 32 s"), deleted.npos) << deleted;
  const api::ApiResponse small = post("create", R"({"dry_run": true})", "bank");
  EXPECT_EQ(small.status, 200);
  EXPECT_EQ(small.body.find("stall"), std::string::npos) << small.body;
  EXPECT_TRUE(leader_->jobs().records().empty());
}

TEST_F(SnapshotRequests, BadInputAndADryRunBeginNoJob) {
  for (const char* body : {R"({"name": "-a"})", R"({"name": "a/b"})",
                           R"({"name": "a2345678901234567890123456789012345678901"})",
                           R"({"description": "a\nb"})", R"({"description": "\u001b[2J"})"}) {
    EXPECT_EQ(post("create", body).status, 400) << body;
  }
  EXPECT_EQ(post("create", "{}", "nothing").status, 404);
  EXPECT_EQ(post("create", R"({"name": "nightly"})").status, 409);
  EXPECT_EQ(delete_nightly("?id=0000000b").status, 409);
  EXPECT_EQ(post("rollback", R"({"name": "nightly"})").status, 409) << "no host has it";
  const api::ApiResponse misspelled = post("rollback", R"({"name": "nigthly"})");
  EXPECT_EQ(misspelled.status, 404);
  EXPECT_NE(misspelled.body.find("nightly"), std::string::npos) << misspelled.body;
  EXPECT_EQ(delete_nightly("?dry_run=true").status, 200);
  EXPECT_TRUE(leader_->jobs().records().empty());
  EXPECT_EQ(delete_nightly("").status, 200);
  EXPECT_EQ(leader_->jobs().records().size(), 1U);
}

TEST_F(SnapshotRequests, ADeletionRefusesADryRunThatItCannotRead) {
  const std::string path = "/v1/resources/shop/snapshots/nightly";
  EXPECT_EQ(request("DELETE", path, R"({"dry_run": true})").status, 400);
  for (const char* query : {"?dry_run", "?dry_run=1", "?dry-run=true", "?name=other", "?id=%ff"})
    EXPECT_EQ(delete_nightly(query).status, 400) << query;
  EXPECT_TRUE(leader_->jobs().records().empty());
}

TEST_F(SnapshotRequests, ACloneIsStoredTogetherWithItsJobOrNotAtAll) {
  const auto clone = [&](const std::string& fields) {
    return request("POST", "/v1/resources/shop/clone", "{" + fields + "}").status;
  };
  const std::string valid =
      R"("name": "copy", "snapshot": "nightly", "first_address": "10.0.0.13", "stopped": true)";
  leader_hosts_ = hosts_;
  Report report;
  report.host = HostId{1};
  report.term = test::term;
  report.lease_epoch = 1;
  report.images["app.qcow2"] = "identity";
  leader_->handle_report(report);
  EXPECT_EQ(clone(valid), 409) << "no host has the snapshot";
  report.snapshot_holders.push_back({{"shop-app-1"}});
  report.snapshot_holders[0].snapshots["0000000a"].volumes.insert("");
  leader_->handle_report(report);
  const auto before = catalog_.entries;
  EXPECT_EQ(clone(R"("name": "a/b")"), 400);
  EXPECT_EQ(clone(R"("name": "bank", "snapshot": "nightly", "first_address": "10.0.0.13")"), 409);
  EXPECT_EQ(clone(R"("name": "copy", "snapshot": "nightly", "first_address": "10.0.0.12")"), 409);
  EXPECT_EQ(clone(R"("name": "copy", "snapshot": "weekly")"), 404);
  EXPECT_EQ(clone(valid + R"(, "dry_run": true)"), 200);
  EXPECT_TRUE(catalog_.entries == before);
  ASSERT_EQ(clone(valid), 200);
  EXPECT_EQ(leader_->desired().find({"copy"})->resource->ensure, Ensure::stopped);
  EXPECT_TRUE(leader_->cluster().jobs.held.contains({"copy-app-1"})) << "the job holds it";
}

TEST_F(SnapshotRequests, ACloneDoesNotTakeOverADiskThatARecoveredCatalogLacks) {
  catalog_.entries[election::first_term_key] = "1.1";
  leader_->catalog_changed(catalog_);
  leader_hosts_ = hosts_;
  Report report;
  report.host = HostId{1};
  report.term = test::term;
  report.lease_epoch = 1;
  Observed& disk = report.instances.emplace_back();
  disk.name = {"copy-app-1"};
  disk.presence = Presence::absent;
  disk.has_local_disk = true;
  leader_->handle_report(report);
  const auto answer = request("POST", "/v1/resources/shop/clone",
                              R"({"name": "copy", "first_address": "10.0.0.13"})");
  EXPECT_NE(answer.body.find("from before the recovery"), std::string::npos) << answer.body;
}

TEST_F(SnapshotRequests, ARehearsalPassesTheAdmissionAndStoresOnlyItsJob) {
  const auto rehearse = [&](const std::string& address, const std::string& check_on) {
    Declarations changed = plain("shop", address);
    changed.resources[0].memory_kib *= 2;
    api::RehearsalRequest body;
    *body.mutable_declared() = to_request(changed);
    body.set_check_on(check_on);
    return request("POST", "/v1/resources/shop/rehearse", api::to_request_json(body)).status;
  };
  const Resource before = *leader_->desired().find({"shop"})->resource;
  EXPECT_EQ(rehearse("10.0.0.12", ""), 409) << "bank has that address";
  EXPECT_EQ(rehearse("10.0.0.11", "nobody"), 404);
  EXPECT_EQ(rehearse("10.0.0.11", "app"), 200);
  ASSERT_EQ(leader_->jobs().records().size(), 1U);
  EXPECT_EQ(leader_->jobs().records().begin()->second.rehearsal().check_instance(), "shop-app-1");
  EXPECT_NE(request("GET", "/v1/status", "").body.find("rehearsal job "), std::string::npos);
  EXPECT_TRUE(*leader_->desired().find({"shop"})->resource == before);
}

TEST_F(SnapshotRequests, ARehearsalParsesManifestText) {
  const auto answer =
      request("POST", "/v1/resources/shop/rehearse", R"({"manifest": {"manifest": "a: [\n"}})");
  EXPECT_EQ(answer.status, 400);
  EXPECT_NE(answer.body.find("the manifest is invalid"), std::string::npos) << answer.body;
  EXPECT_TRUE(leader_->jobs().records().empty());
}

}  // namespace
}  // namespace cierzo::snapshots_test
