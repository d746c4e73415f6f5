// The subcommands for Puppet and Ansible: get, --keep-disks, inventory and puppet-module.
// tests/system/automation runs the real programs.
#include <filesystem>

#include "tests/agent/ctl/fixture.hpp"
#include "tests/support/source_path.hpp"

namespace cierzo::ctl::automation_test {
namespace {

namespace fs = std::filesystem;

class Automation : public Ctl {
 protected:
  // Makes the agent answer as if the manifest's resource `db` were stored.
  void store(const std::string& manifest) {
    script("POST /v1/plan", message<api::PlanView>("changes {name: 'db' change: unchanged}"));
    ASSERT_EQ(run({"plan", "-"}, manifest), exit_done) << err_;
    script("GET /v1/resources/db", {ApiResponse{200, last_request().body}});
    script("GET /v1/status", message<api::StatusView>("resources {name: 'db' ensure: running} "
                                                      "resources {name: 'old' ensure: absent}"));
  }
  static std::string text_of(const fs::path& path) {
    std::ostringstream text;
    text << std::ifstream(path).rdbuf();
    return text.str();
  }

  const std::string two_stores_ =
      "generic: {db: {ensure: running, disk_mode: local, "
      "store: {ips: 10.0.0.10-11, image: a, stateful: true}}}";
};

TEST_F(Automation, GetPrintsEachSyntaxAndSkipsDeletedResources) {
  store(two_stores_);
  EXPECT_EQ(run({"get"}), exit_done);
  EXPECT_EQ(out_ + err_,
            "generic:\n  db:\n    ensure: running\n    disk_mode: local\n"
            "    store: {ips: 10.0.0.10-10.0.0.11, image: a, stateful: true}\n");
  EXPECT_EQ(run({"get", "db", "--syntax", "puppet"}), exit_done);
  EXPECT_TRUE(out_.starts_with("generic { 'db':\n  ensure    => running,\n")) << out_;
  EXPECT_EQ(run({"--output", "json", "get", "db", "db"}), exit_done);
  EXPECT_EQ(out_ + err_,
            R"({"generic": {"db": {"ensure": "running", "disk_mode": "local", "store": )"
            R"({"ips": "10.0.0.10-10.0.0.11", "image": "a", "stateful": true}}}})"
            "\n");
}

TEST_F(Automation, GetSkipsTheVmOfAnImageBuild) {
  store(two_stores_);
  Declarations build = declarations_in(last_request().body);
  build.resources.front().temporary = true;
  script("GET /v1/resources/db", {ApiResponse{200, api::to_json(to_request(build))}});
  EXPECT_EQ(run({"get"}), exit_done) << err_;
  EXPECT_EQ(out_.find("db"), out_.npos) << out_;
}

TEST_F(Automation, GetWarnsIfItsOutputWouldChangeTheResource) {
  store(two_stores_);
  script("POST /v1/plan", message<api::PlanView>("changes {name: 'db' change: changed details: "
                                                 "'script db-start: changed'}"));
  EXPECT_EQ(run({"get", "db"}), exit_done);
  EXPECT_EQ(err_,
            "warning: applying this manifest here would change db: script db-start: changed\n");
}

TEST_F(Automation, GetRefusesAResourceThatIsBeingDeleted) {
  store("generic: {db: {ensure: absent, store: [10.0.0.10, a]}}");
  EXPECT_EQ(run({"get", "db"}), exit_failed);
  EXPECT_EQ(out_, "");
}

TEST_F(Automation, KeepDisksSendsNoChangeThatDeletesADisk) {
  store(two_stores_);
  script("POST /v1/apply", message<api::ApplyAnswer>("outcome: accepted"));
  for (const std::string manifest :
       {"generic: {db: {ensure: running, store: {ips: 10.0.0.10, image: a, stateful: true}}}",
        "generic: {db: {ensure: absent, store: [10.0.0.10, a]}}",
        "generic: {unknown: {ensure: absent, store: [10.0.0.10, a]}}"}) {
    EXPECT_EQ(run({"apply", "--keep-disks", "--no-wait", "-"}, manifest), exit_failed);
    EXPECT_NE(err_.find("the change would delete disks"), err_.npos) << err_;
    EXPECT_EQ(run({"plan", "--keep-disks", "-"}, manifest), exit_failed);
  }
  EXPECT_EQ(requests().find("/v1/apply"), std::string::npos);
  EXPECT_EQ(run({"apply", "--keep-disks", "--no-wait", "-"}, two_stores_), exit_done) << err_;
}

TEST_F(Automation, ApplyIsRepeatedAfterALeaderChangeDuringTheWrite) {
  const ApiResponse unknown = api::failure(api::status_outcome_unknown, "outcome unknown", "");
  const ApiResponse electing = api::failure(api::status_unavailable, "no leader", "");
  script("POST /v1/apply", std::vector<ApiResponse>{unknown, electing, {200, "{}"}});
  EXPECT_EQ(run({"apply", "--no-wait", "-"}, two_stores_), exit_done) << err_;
  script("POST /v1/apply",
         std::vector<ApiResponse>{unknown, api::refused("changed since the plan", {})});
  EXPECT_EQ(run({"apply", "--no-wait", "-"}, two_stores_), exit_outcome_unknown);
  EXPECT_NE(err_.find("apply failed: outcome unknown"), err_.npos) << err_;
}

TEST_F(Automation, ARollbackIsNotRepeated) {
  const ApiResponse unknown = api::failure(api::status_outcome_unknown, "outcome unknown", "");
  script("POST /v1/apply", std::vector<ApiResponse>{unknown, {200, "{}"}});
  EXPECT_EQ(run({"rollback", "--yes", "--no-wait", "db"}), exit_outcome_unknown);
  EXPECT_NE(err_.find("outcome unknown"), err_.npos) << err_;
}

TEST_F(Automation, KeepDisksChecksAgainAfterAConcurrentChange) {
  store(two_stores_);
  const auto created = message<api::StatusView>("resources {name: 'db' ensure: running}");
  const std::vector<ApiResponse> statuses{{200, "{}"}, {200, api::to_json(created)}};
  const std::vector<ApiResponse> answers{api::refused("changed since the plan", {}), {200, "{}"}};
  script("GET /v1/status", statuses);
  script("POST /v1/apply", answers);
  EXPECT_EQ(run({"apply", "--keep-disks", "--no-wait", "-"}, two_stores_), exit_done) << err_;
  EXPECT_EQ(declarations_in(last_request().body).planned.at("db"), "0");
  script("GET /v1/status", statuses);
  script("POST /v1/apply", answers);
  EXPECT_EQ(run({"apply", "--keep-disks", "--no-wait", "-"},
                "generic: {db: {ensure: running, store: {ips: 10.0.0.10-11, image: a, stateful: "
                "false}}}"),
            exit_failed);
  EXPECT_NE(err_.find("would become stateless"), err_.npos) << err_;
}

TEST_F(Automation, GetNamesTheSecretsThatItLeavesOut) {
  store(
      "slurm: {db: {ensure: running, munge_key: hunter2, head: [10.0.0.1, a], "
      "compute: [10.0.0.2, a]}}");
  EXPECT_EQ(run({"get", "db"}), exit_done);
  EXPECT_TRUE(
      out_.starts_with("# db: munge_key is left out. It keeps its stored value; a new "
                       "resource gets a random one.\nslurm:\n"))
      << out_;
}

TEST_F(Automation, NothingIsDerivedFromTheViewOfOneHost) {
  script("GET /v1/status", message<api::StatusView>("local_view: true no_leader: 'no quorum'"));
  EXPECT_EQ(run({"get"}), exit_no_leader);
  EXPECT_EQ(run({"inventory"}), exit_no_leader);
  EXPECT_EQ(out_, "");
  EXPECT_EQ(run({"apply", "--keep-disks", "-"}, two_stores_), exit_no_leader);
}

TEST_F(Automation, InventoryGroupsByResourceRoleAndType) {
  script("GET /v1/status", message<api::StatusView>(R"(
      resources { type: 'web' name: '1-shop' ensure: running instances {
        name: '1-shop-a-1' roles: ['a', 'b'] address: '10.0.0.1' host: 'node1' state: running } }
      resources { type: 'web' name: 'off' ensure: stopped
                  instances { name: 'off-a-1' roles: 'a' address: '10.0.0.2' } })"));
  const std::string variables =
      R"({"ansible_host": "10.0.0.1", "cierzo_resource": "1-shop", "cierzo_type": "web", )"
      R"("cierzo_roles": ["a", "b"], "cierzo_host": "node1", "cierzo_state": "running", )"
      R"("cierzo_health": "unknown"})";
  std::string groups;
  for (const char* name : {"_1_shop", "_1_shop_a", "_1_shop_b", "role_a", "role_b", "type_web"}) {
    groups += std::string("\"") + name + R"(": {"hosts": ["1-shop-a-1"]}, )";
  }
  EXPECT_EQ(run({"inventory", "--list"}), exit_done);
  EXPECT_EQ(out_, "{" + groups + R"("_meta": {"hostvars": {"1-shop-a-1": )" + variables + "}}}\n");
  EXPECT_EQ(run({"inventory", "--host", "1-shop-a-1"}), exit_done);
  EXPECT_EQ(out_, variables + "\n");
  EXPECT_EQ(run({"inventory", "--host", "off-a-1"}), exit_not_found);
}

TEST_F(Automation, InventorySkipsTheVmOfAnImageBuild) {
  auto status = message<api::StatusView>(R"(
      resources { name: 'build-a' ensure: running instances { name: 'x' address: 'a' } })");
  for (const bool temporary : {false, true}) {
    status.mutable_resources(0)->set_temporary(temporary);
    script("GET /v1/status", status);
    EXPECT_EQ(run({"inventory"}), exit_done) << err_;
    EXPECT_EQ(out_.find("build-a") == out_.npos, temporary) << out_;
  }
}

TEST_F(Automation, InventoryLeavesOutAnAmbiguousGroup) {
  script("GET /v1/status", message<api::StatusView>(R"(
      resources { name: 'shop' ensure: running instances { name: 'x' roles: 'db' address: 'a' } }
      resources { name: 'shop-db' ensure: running instances { name: 'y' roles: 'b' address: 'b' } }
      )"));
  EXPECT_EQ(run({"inventory"}), exit_done);
  EXPECT_EQ(out_.find("\"shop_db\""), out_.npos) << out_;
  EXPECT_EQ(err_,
            "warning: the group shop_db is left out, because it could mean the resource shop-db "
            "or the role shop.db\n");
}

TEST_F(Automation, PuppetModuleHasEveryTypeAndAvoidsPuppetsNames) {
  const std::string own = types();
  file("types/service/type.yaml",
       "type: service\nsummary: It's mine\nroles: {one: {count: 1}}\nattributes:\n"
       "  schedule: {kind: string}\n  word: {kind: string, secret: true, default: hunter2}\n");
  const fs::path root = directory_.path + "/modules/cierzo";
  ASSERT_EQ(run({"--types", own, "puppet-module", root}), exit_done) << err_;
  EXPECT_EQ(err_,
            "warning: service: Puppet cannot use this name; write cierzo_service\n"
            "warning: service.schedule: Puppet cannot use this name; write attributes => { "
            "'schedule' => ... }\n");
  for (const auto& built_in : fs::directory_iterator(source_path("resources/types"))) {
    EXPECT_TRUE(fs::exists(root / "lib/puppet/provider" / built_in.path().filename()));
  }
  const std::string type = text_of(root / "lib/puppet/type/cierzo_service.rb");
  for (const std::string& part : {std::string("'It\\'s mine'"), std::string("'one' =>"),
                                  std::string("'word' =>"), "['" + own + "']"}) {
    EXPECT_NE(type.find(part), type.npos) << part << " is not in:\n" << type;
  }
  EXPECT_EQ(type.find("hunter2"), type.npos);
  EXPECT_EQ(type.find("'schedule' =>"), type.npos);
}

TEST_F(Automation, PuppetModuleReplacesOnlyItsOwnFiles) {
  const fs::path root = directory_.path + "/modules/cierzo";
  ASSERT_EQ(run({"--types", types(), "puppet-module", root}), exit_done) << err_;
  const std::string mine = file("modules/cierzo/lib/puppet/type/mine.rb", "# Written by hand.\n");
  EXPECT_TRUE(fs::exists(root / "lib/puppet/type/pair.rb"));
  ASSERT_EQ(run({"puppet-module", root}), exit_done) << err_;
  EXPECT_FALSE(fs::exists(root / "lib/puppet/type/pair.rb"));
  EXPECT_FALSE(fs::exists(root / "lib/puppet/provider/pair"));
  EXPECT_TRUE(fs::exists(mine));
  EXPECT_EQ(run({"puppet-module", root.parent_path()}), exit_failed);
  EXPECT_FALSE(fs::exists(root.parent_path() / "metadata.json"));
}

}  // namespace
}  // namespace cierzo::ctl::automation_test
