// The requests that take and return manifest text, and the tables behind the OpenAPI document.
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>

#include <pthread.h>
#include <mutex>
#include "agent/api/manifests/record.hpp"
#include "agent/api/route_table.hpp"
#include "agent/cluster/expansion.hpp"
#include "agent/cluster/shared_state.hpp"
#include "agent/leader/backup/coordinator.hpp"
#include "agent/net/transport.hpp"
#include "election/catalog/format_level.hpp"
#include "resources/os/subprocess.hpp"
#include "tests/agent/api/router_fixture.hpp"
#include "tests/support/source_path.hpp"

namespace cierzo::manifests_test {
namespace {

using namespace std::chrono_literals;
using api::ManifestOrigin;
using api::Role;

const std::string shop = R"(# The shop.
generic:
  shop:
    ensure: running
    app: {ips: 10.0.0.11-13, image: app.qcow2, count: 2, stateful: false}
)";
const std::string shop_path = "/v1/manifests/shop";
const api::Identity alice{Role::operating, "alice"}, bob{Role::operating, "bob"},
    root{Role::admin, "root"};

std::string replaced(std::string text, const std::string& old, const std::string& by) {
  return text.replace(text.find(old), old.size(), by);
}

std::string with_files(const std::string& text, const std::map<std::string, std::string>& files) {
  api::ManifestRequest request;
  request.set_manifest(text);
  request.mutable_files()->insert(files.begin(), files.end());
  return api::to_json(request);
}

class ManifestTest : public test::RouterTest {
 protected:
  ManifestTest() { config_.types = {source_path("resources/types")}; }

  // Sends a request, and commits its writes to the catalog.
  api::ApiResponse send_as(const api::Identity& who, const std::string& method,
                           const std::string& target, const std::string& body = "") {
    std::optional<api::ApiResponse> answer;
    router_.handle({method, target, body, {}, who},
                   [&answer](const api::ApiResponse& response) { answer = response; });
    executor_.run_until([&answer] { return answer.has_value(); }, 10s);
    writes_ = written_.size();
    for (const auto& changes : std::exchange(written_, {})) {
      for (const election::CatalogChange& change : changes) {
        catalog_.entries.erase(change.key);
        if (change.value) catalog_.entries[change.key] = *change.value;
      }
    }
    leader_->catalog_changed(catalog_);
    return answer.value_or(api::ApiResponse{0, "no answer"});
  }
  template <class View>
  static View read(const api::ApiResponse& response, int status = 200) {
    EXPECT_EQ(response.status, status) << response.body;
    View view;
    EXPECT_FALSE(api::parse_json(response.body, view, api::UnknownFields::refuse)) << response.body;
    return view;
  }
  std::string put(const std::string& body, const std::string& target = shop_path) {
    const auto answer = read<api::ApplyAnswer>(send_as(alice, "PUT", target, body));
    return answer.changes().empty() ? "" : api::word(answer.changes(0).change());
  }
  api::ManifestView get(const api::Identity& who = alice, const std::string& target = shop_path) {
    return read<api::ManifestView>(send_as(who, "GET", target));
  }
  // Returns the diagnostics of a refused PUT, as lines "FILE|LINE|COLUMN|MESSAGE".
  std::string refusal(int status, const std::string& body, const std::string& query = "") {
    const auto view = read<api::ErrorView>(send_as(alice, "PUT", shop_path + query, body), status);
    EXPECT_EQ(writes_, 0U);
    std::string text = view.diagnostics().empty() ? view.error() : "";
    for (const api::DiagnosticRow& row : view.diagnostics()) {
      text += row.file() + "|" + std::to_string(row.line()) + "|" + std::to_string(row.column()) +
              "|" + row.message() + "\n";
    }
    return text;
  }
  [[nodiscard]] bool has_text(const std::string& name = "shop") const {
    return catalog_.entries.contains(api::manifest_key({name}));
  }

  std::size_t writes_ = 0;  // Those of the last request.
};

void expect_part(const std::string& text, const std::string& part) {
  EXPECT_NE(text.find(part), text.npos) << text << "\nlacks: " << part;
}

TEST_F(ManifestTest, AQuarantinedManifestCanBeRead) {
  put(shop);
  const ResourceName name{"shop"};
  catalog_.entries[quarantine_key(name)] = encode_quarantine(
      {QuarantineRecord::Level::outline, "a bug"}, *leader_->desired().find(name)->resource);
  leader_->catalog_changed(catalog_);
  executor_.run_until([&] { return leader_->desired().quarantined().contains(name); }, 10s);
  ASSERT_TRUE(leader_->desired().quarantined().contains(name));
  EXPECT_EQ(get().manifest(), shop);
}

TEST_F(ManifestTest, OnlyAnAdminImportsTheTextOfAnExport) {
  put(shop);
  const std::string exported =
      api::to_json(read<api::CatalogExport>(send_as(root, "GET", "/v1/catalog")).declared());
  put(shop + "    priority: 5\n");
  expect_part(send_as(alice, "POST", "/v1/apply", exported).body, "only an admin may import");
  EXPECT_FALSE(has_text());
  EXPECT_EQ(send_as(root, "POST", "/v1/apply", exported).status, 200);
  EXPECT_EQ(get().manifest(), shop);
}

TEST_F(ManifestTest, GetReturnsWhatPutStored) {
  EXPECT_EQ(send_as(alice, "GET", shop_path).status, 404);
  EXPECT_EQ(put(shop), "created");
  EXPECT_EQ(get(bob).manifest(), shop);
  EXPECT_EQ(put(shop), "unchanged");
  EXPECT_EQ(writes_, 0U);
  EXPECT_EQ(put(shop + "# A comment.\n"), "unchanged");
  EXPECT_EQ(get().manifest(), shop + "# A comment.\n");
  EXPECT_EQ(get().revision(), 1U);
  const std::string puppet =
      "generic { 'shop': ensure => running, app => ['10.0.0.11', 'a.qcow2'] }\n";
  EXPECT_EQ(put(with_files(puppet, {})), "changed");
  EXPECT_EQ(get().manifest(), puppet);
  EXPECT_EQ(send_as(alice, "GET", "/v1/manifests").body,
            R"({"manifests":[{"name":"shop","type":"generic","revision":2,"ensure":"running"}]})");
}

// A request has no file name whose extension could select the syntax.
TEST_F(ManifestTest, YamlMayBeginWithSharedSettings) {
  EXPECT_EQ(put("x-common: &common {priority: 1}\n" + shop + "    <<: *common\n"), "created");
}

class StatefulDefault : public ManifestTest {
 protected:
  static std::string with(const std::string& fields) {
    return replaced(shop, ", stateful: false", fields);
  }
  // Returns the number of VMs that the plan gives an empty disk in a failover.
  int emptied(const std::string& text) {
    const auto plan = read<api::PlanView>(send_as(alice, "POST", "/v1/plan/manifest", text));
    return plan.changes().empty() ? -1 : plan.changes(0).empty_after_failover_size();
  }
  const std::string autoscaled_ = ", autoscale: {max: 3}",
                    volume_ = ", volumes: {data: {size: 1G, mount: /data}}";
};

TEST_F(StatefulDefault, AppliesUnlessTheDisksAreDisposable) {
  EXPECT_EQ(emptied(with("")), 0);
  EXPECT_EQ(emptied(with("") + "    backup: {repo: a, every: off}\n"), 0);
  EXPECT_EQ(emptied(with(", standby: true" + volume_)), 0);
  EXPECT_EQ(emptied(with(", stateful: false")), 2);
  EXPECT_EQ(emptied(with(autoscaled_)), 2);
  EXPECT_EQ(emptied(with(", stateful: false, standby: true")), 2);
}

TEST_F(StatefulDefault, IsNotGivenUpForAStandbyOfANewRole) {
  expect_part(refusal(409, with(", standby: true")), "set stateful: false");
  put(with(", stateful: false, standby: true"));
  EXPECT_NE(put(with(", standby: true")), "") << "a role that is stateless already is accepted";
}

TEST_F(StatefulDefault, LeavesAStoredStatelessRoleAloneUntilItGetsVolumes) {
  put(with(", stateful: false"));
  EXPECT_EQ(put(with("")), "unchanged");
  EXPECT_EQ(emptied(with("")), 2);
  expect_part(refusal(409, with("") + "    backup: {repo: a, every: off}\n"),
              "no role is stateful");
  EXPECT_EQ(emptied(with(volume_)), 0);
}

TEST_F(StatefulDefault, IsGivenUpOnlyExplicitly) {
  put(with(""));
  EXPECT_EQ(put(with(""), shop_path + "?keep_disks=true"), "unchanged");
  expect_part(refusal(409, with(autoscaled_)),
              "manifest|5|5|generic.shop.app: the role is stateful");
  expect_part(refusal(409, with(", standby: true")), "set stateful: false");
  EXPECT_EQ(put(with(", stateful: false" + autoscaled_)), "changed");
}

TEST_F(ManifestTest, PlanLeavesOutWhatOtherResourcesDoAnyway) {
  put(shop);
  expect_part(send_as(alice, "POST", "/v1/plan", "{}").body, R"("instance":"shop-app-1")");
  const std::string shed = replaced(replaced(shop, "  shop:", "  shed:"), "11-13", "21-23");
  const std::string plan = send_as(alice, "POST", "/v1/plan/manifest", shed).body;
  expect_part(plan, R"("instance":"shed-app-1")");
  EXPECT_EQ(plan.find(R"("instance":"shop-app-1")"), plan.npos) << plan;
}

TEST_F(ManifestTest, PlanChangesNothing) {
  const auto plan = read<api::PlanView>(send_as({Role::reader}, "POST", "/v1/plan/manifest", shop));
  ASSERT_EQ(plan.changes_size(), 1);
  EXPECT_EQ(plan.changes(0).change(), api::ChangeKind::created);
  EXPECT_EQ(writes_, 0U);
}

TEST_F(ManifestTest, ScalingIsNoDriftButStoppingIs) {
  put(shop);
  read<api::ApplyAnswer>(
      send_as(bob, "POST", "/v1/resources/shop/scale", R"({"roles":{"app":3}})"));
  EXPECT_EQ(get().manifest(), shop);
  EXPECT_EQ(put(shop), "unchanged");
  send_as(bob, "POST", "/v1/resources/shop/stop");
  EXPECT_EQ(get().origin(), ManifestOrigin::generated);
  expect_part(get().manifest(), "ensure: stopped");
  send_as(bob, "POST", "/v1/resources/shop/start");
  EXPECT_EQ(get().manifest(), shop);
}

TEST_F(ManifestTest, AnotherApplyReplacesTheTextOnlyIfItChangesTheResource) {
  put(shop);
  auto request = read<api::ApplyRequest>(send_as(bob, "GET", "/v1/resources/shop"));
  read<api::ApplyAnswer>(send_as(bob, "POST", "/v1/apply", api::to_request_json(request)));
  EXPECT_EQ(get().manifest(), shop);
  request.mutable_resources(0)->set_priority(7);
  read<api::ApplyAnswer>(send_as(bob, "POST", "/v1/apply", api::to_request_json(request)));
  EXPECT_FALSE(has_text());
  expect_part(get().manifest(), "priority: 7");
  EXPECT_EQ(put(get().manifest()), "unchanged");
  EXPECT_EQ(put(shop), "changed");
}

TEST_F(ManifestTest, DeleteAndRenameLeaveNoText) {
  put(shop);
  const std::string store = replaced(shop, "  shop:", "  store:") + "    renamed_from: shop\n";
  EXPECT_EQ(put(store, "/v1/manifests/store"), "changed");
  EXPECT_FALSE(has_text());
  EXPECT_EQ(get(alice, "/v1/manifests/store").manifest(), store);
  EXPECT_EQ(put(store, "/v1/manifests/store"), "unchanged");
  EXPECT_EQ(get(alice, "/v1/manifests/store").manifest(), store);
  read<api::ApplyAnswer>(send_as(alice, "DELETE", "/v1/resources/store"));
  EXPECT_FALSE(has_text("store"));
  EXPECT_EQ(send_as(alice, "GET", "/v1/manifests/store").status, 404);
  EXPECT_EQ(send_as(alice, "GET", "/v1/manifests").body, R"({"manifests":[]})");
}

TEST_F(ManifestTest, OutdatedRevisionIsRefused) {
  EXPECT_EQ(put(shop, shop_path + "?planned="), "created");
  expect_part(refusal(409, shop, "?planned="), "has changed since");
  EXPECT_EQ(put(shop + "    priority: 1\n", shop_path + "?planned=1"), "changed");
  expect_part(refusal(409, shop, "?planned=1"), "has changed since");
  EXPECT_EQ(send_as(alice, "DELETE", "/v1/resources/shop?planned=1").status, 409);
  EXPECT_EQ(send_as(alice, "DELETE", "/v1/resources/shop?planned=2").status, 200);
  // While its VMs are being removed, it has no manifest.
  EXPECT_EQ(send_as(alice, "GET", shop_path).status, 404);
  put(shop, shop_path + "?planned=");
  EXPECT_EQ(get().manifest(), shop);
}

TEST_F(ManifestTest, FullCatalogAcceptsWhatFreesSpace) {
  put(shop + "#" + std::string(20'000, 'x') + "\n");
  catalog_bytes_ = requested_catalog_bytes_max;
  expect_part(refusal(409, shop + "#" + std::string(40'000, 'x') + "\n"), "size limit");
  EXPECT_EQ(put(shop + "#" + std::string(19'000, 'x') + "\n"), "unchanged");
  EXPECT_EQ(send_as(alice, "DELETE", "/v1/resources/shop").status, 200);
}

TEST_F(ManifestTest, ErrorsHaveLineAndColumn) {
  expect_part(refusal(400, shop + "    vm_ncpu: many\n"), "manifest|6|14|generic.shop.vm_ncpu: ");
  expect_part(refusal(400, replaced(shop, "generic", "generik")), "manifest|2|1|generik: unknown");
  expect_part(refusal(400, replaced(shop, "running", "absent")), "manifest|4|13|");
  expect_part(refusal(400, replaced(shop, "  shop:", "  shed:")), "but the URL names shop");
  expect_part(refusal(400, shop + "  shed: {ensure: running}\n"), "manifest|6|3|");
  expect_part(refusal(400, ""), "manifest|1|1|no resource is declared");
  expect_part(refusal(400, R"({"text": ""})"), "invalid request body");
  expect_part(refusal(400, shop, "?dry_run=true"), "unknown parameter");
  // The leader's own checks have positions too.
  put(replaced(shop, "  shop:", "  shed:"), "/v1/manifests/shed");
  expect_part(refusal(409, shop), "manifest|5|16|");
}

TEST_F(ManifestTest, FilesComeFromTheRequestAndNeverFromTheHost) {
  const std::string path = ::testing::TempDir() + "cierzo-addresses-" + std::to_string(getpid());
  std::ofstream(path) << "10.0.0.21\n";
  for (const std::string& name : {path, "/usr/share/zoneinfo/../../.." + path}) {
    expect_part(refusal(400, replaced(shop, "10.0.0.11-13", name)),
                name + ": is not in the request");
  }
  std::filesystem::remove(path);
  const std::string text = replaced(shop, "10.0.0.11-13", "/ips");
  expect_part(refusal(400, with_files(text, {{"/ips", "10.0.0.21\nnone\n"}})), "/ips|2|1|");
  const std::string good = "10.0.0.21\n10.0.0.22\n";
  expect_part(refusal(400, with_files(text, {{"/ips", good}, {"/more", ""}})), "does not name");
  EXPECT_EQ(put(with_files(text, {{"/ips", good}})), "created");
  EXPECT_EQ(get().files().at("/ips"), good);
}

TEST_F(ManifestTest, TimeZonesAreKnown) {
  const std::string text =
      shop + "    backup: {repo: a, at: '02:00', time_zone: ZONE, roles: app}\n";
  expect_part(refusal(400, replaced(text, "ZONE", "Europe/Atlantis")), "time_zone");
  EXPECT_EQ(put(replaced(text, "ZONE", "Europe/Madrid")), "created");
}

TEST_F(ManifestTest, OnlyItsAuthorAndAdminsSeeTheSecretsOfAManifest) {
  const std::string text = shop + "    guest_setup: cloud-init\n    user_data: /init\n";
  put(with_files(text, {{"/init", "#cloud-config\nhunter2: 1\n"}}));
  EXPECT_EQ(get(alice).files().size(), 1U);
  EXPECT_EQ(get(root).files().size(), 1U);
  const api::ManifestView seen = get(bob);
  EXPECT_EQ(seen.origin(), ManifestOrigin::redacted);
  EXPECT_EQ(api::to_json(seen).find("hunter2"), std::string::npos);
  // Whoever stores the redacted text keeps the secret, and still does not learn it.
  const auto answer = read<api::ApplyAnswer>(send_as(bob, "PUT", shop_path, seen.manifest()));
  EXPECT_EQ(answer.changes(0).change(), api::ChangeKind::unchanged);
  EXPECT_EQ(api::to_json(get(bob)).find("hunter2"), std::string::npos);
  put(shop + "# The PASSWORD is hunter2.\n");
  EXPECT_EQ(api::to_json(get(bob)).find("hunter2"), std::string::npos);
}

TEST_F(ManifestTest, HasTheChecksOfApply) {
  expect_part(refusal(403, replaced(shop, "app.qcow2", "/etc/shadow")), "only an admin");
  expect_part(send_as(root, "PUT", shop_path, shop + "    imported_from: /vm.ova\n").body,
              "an import copies disks");
  const std::string stateful =
      replaced(shop, "count: 2, stateful: false", "stateful: true, disk_mode: local");
  put(stateful);
  const std::string fewer = replaced(stateful, "11-13", "11-12");
  expect_part(refusal(409, fewer, "?keep_disks=true"), "shop-app-3");
  expect_part(refusal(400, fewer, "?keep_disks=true&new_disks=true"), "exclude");
  EXPECT_EQ(put(fewer), "changed");
}

TEST_F(ManifestTest, LimitedTokenReachesOnlyItsResources) {
  put(shop);
  catalog_.entries[std::string(api_token_prefix) + "ci"] =
      encode_api_token({"ci", "operator", "digest", {"shed"}});
  leader_->catalog_changed(catalog_);
  const api::Identity token{Role::operating, "token ci", {}, "digest", {"shed"}};
  EXPECT_EQ(send_as(token, "GET", shop_path).status, 403);
  EXPECT_EQ(send_as(token, "DELETE", "/v1/resources/shop").status, 403);
  EXPECT_EQ(send_as(token, "PUT", shop_path, shop).status, 403);
  const std::string shed = replaced(replaced(shop, "  shop:", "  shed:"), "11-13", "21-23");
  EXPECT_EQ(send_as(token, "PUT", "/v1/manifests/shed", shed + "    renamed_from: shop\n").status,
            403);
  EXPECT_EQ(send_as(token, "GET", "/v1/manifests").body, R"({"manifests":[]})");
  EXPECT_EQ(send_as(token, "PUT", "/v1/manifests/shed", shed).status, 200);
}

class SettingsTest : public ManifestTest {
 protected:
  using Values = std::map<std::string, std::string>;

  api::ApiResponse send_values(const Values& values, const std::string& target) {
    api::SettingsRequest request;
    request.mutable_values()->insert(values.begin(), values.end());
    return send_as(bob, "POST", target, api::to_json(request));
  }
  std::string set(const Values& values) {
    const auto answer = read<api::ApplyAnswer>(send_values(values, path_));
    return answer.changes().empty() ? "" : api::word(answer.changes(0).change());
  }
  // Returns lines "FIELD|MESSAGE".
  std::string errors(int status, const Values& values, const std::string& query = "") {
    const auto view = read<api::ErrorView>(send_values(values, path_ + query), status);
    EXPECT_EQ(writes_, 0U);
    std::string text;
    for (const api::DiagnosticRow& row : view.diagnostics())
      text += row.field() + "|" + row.message() + "\n";
    return text;
  }
  const Resource& stored() { return *leader_->desired().find({"shop"})->resource; }

  const std::string path_ = "/v1/resources/shop/settings";
  const std::string one_vm_ =
      "# The shop.\ngeneric:\n  shop:\n    ensure: running\n"
      "    vm: {ip: 10.0.0.11, image: a.qcow2, start: go, stateful: false}\n";
};

TEST_F(SettingsTest, ChangeNothingElseAndNeedNoInstalledType) {
  put(with_files(one_vm_ + "    guest_setup: cloud-init\n    user_data: /init\n",
                 {{"/init", "#cloud-config\nhunter2: 1\n"}}));
  config_.types.clear();
  Resource expected = stored();
  const api::ApiResponse plan = send_values({{"vm_ncpu", "2"}}, "/v1/plan/settings/shop");
  EXPECT_EQ(writes_, 0U);
  expect_part(read<api::PlanView>(plan).manifest(), "    vm_ncpu: 2\n");
  expect_part(plan.body, "loses its comments");
  EXPECT_EQ((plan.body + send_as({Role::reader}, "GET", path_).body).find("hunter2"),
            plan.body.npos);
  EXPECT_EQ(set({{"vm_ncpu", "2"}}), "changed");
  expected.vcpus = 2;
  ++expected.revision;
  EXPECT_TRUE(stored() == expected);
}

TEST_F(SettingsTest, ChangeNothingElseInALabOrABuiltInType) {
  const election::Catalog empty = catalog_;
  for (const char* text :
       {"lab:\n  shop: {ensure: running, seats: 2, ips: 10.0.0.11-19, image: a.qcow2}\n",
        "web:\n  shop: {ensure: running, balancer: [10.0.0.10, a.qcow2], database: [10.0.0.11, "
        "a.qcow2], server: {ips: 10.0.0.12-13, image: a.qcow2, health_check: {tcp: 80}}}\n"}) {
    leader_->catalog_changed(catalog_ = empty);
    put(text);
    ASSERT_NE(writes_, 0U) << text;
    Resource expected = stored();
    EXPECT_EQ(set({{"vm_ncpu", "2"}}), "changed");
    expected.vcpus = 2;
    ++expected.revision;
    if (expected.type == "web") {
      expected.rollout.base_revision = expected.revision - 1;
      expected.rollout.previous = {
          {expected.type_digest,
           expected.attributes,
           {{"shop-balancer-1"}, {"shop-database-1"}, {"shop-server-1"}, {"shop-server-2"}}}};
    }
    EXPECT_TRUE(stored() == expected) << text;
  }
}

TEST_F(SettingsTest, AnUntouchedFormKeepsTheStoredText) {
  put(one_vm_);
  const auto view = read<api::SettingsView>(send_as({Role::reader}, "GET", path_));
  ASSERT_EQ(view.roles_size(), 1);
  EXPECT_EQ(test::texts(view.roles(0).instances()), std::vector<std::string>{"shop-vm-1"});
  Values values(view.roles(0).values().begin(), view.roles(0).values().end());
  EXPECT_EQ(values["interfaces.0.ip"], "10.0.0.11");
  values["interfaces.0.vlan"] = values["vm_mem_max"] = values["backup.at"] = "";
  EXPECT_EQ(set(values), "unchanged");
  EXPECT_EQ(get().manifest(), one_vm_);
}

TEST_F(SettingsTest, AFurtherInterfaceChangesNoScripts) {
  put(one_vm_);
  const std::string target = "/v1/plan/settings/shop";
  const std::string plan = send_values({{"interfaces.1.ip", "10.0.0.12"}}, target).body;
  expect_part(plan, "vm: interfaces: ");
  EXPECT_EQ(plan.find("script"), plan.npos) << plan;
  EXPECT_EQ(plan.find("role settings"), plan.npos) << plan;
  const std::string other = replaced(one_vm_, "start: go", "start: run") + "    vm_ncpu: 2\n";
  expect_part(send_as(alice, "PUT", shop_path, other).body, "script vm-start: changed");
}

std::string shop_with(const std::vector<std::string>& start, const std::string& more = "") {
  std::string text =
      "generic:\n  shop:\n    ensure: running\n    vm:\n      ip: 10.0.0.11\n      image: "
      "a.qcow2\n      stateful: false\n" +
      more + "      start: |\n";
  for (const std::string& line : start) text += "        " + line + "\n";
  return text;
}

TEST_F(ManifestTest, PlansAndTheHistoryShowADiffToThoseWhoMayReadScripts) {
  put(shop_with({"a", "b", "c", "serve --port 80", "d", "e", "f", "g", "h", "i"}));
  const std::string next =
      shop_with({"a", "b", "c", "serve --port 81", "d", "e", "f", "g", "h", "i", "j"},
                "      max_attempts: 3\n");
  const test::Texts details{"role settings: changed", "script vm-start: changed"};
  const test::Texts diff{"@@ role settings, line 1",
                         "-vm: {start: {run: vm-start}}",
                         "+vm: {max_attempts: 3, start: {run: vm-start}}",
                         "@@ script vm-start, line 2",
                         " b",
                         " c",
                         "-serve --port 80",
                         "+serve --port 81",
                         " d",
                         " e",
                         "@@ script vm-start, line 9",
                         " h",
                         " i",
                         "+j"};
  const auto planned = [&](const api::Identity& who) {
    return read<api::PlanView>(send_as(who, "POST", "/v1/plan/manifest", next)).changes().at(0);
  };
  const auto newest = [&](const api::Identity& who) {
    return read<api::HistoryView>(send_as(who, "GET", "/v1/resources/shop/history"))
        .revisions()
        .at(0);
  };
  EXPECT_EQ(test::texts(planned(alice).diff()), diff);
  EXPECT_EQ(test::texts(planned({Role::reader}).details()), details);
  EXPECT_TRUE(planned({Role::reader}).diff().empty());
  EXPECT_EQ(
      test::texts(
          read<api::ApplyAnswer>(send_as(alice, "PUT", shop_path, next)).changes().at(0).diff()),
      diff);
  EXPECT_EQ(test::texts(newest(alice).diff()), diff);
  EXPECT_EQ(test::texts(newest({Role::reader}).details()), details);
  EXPECT_TRUE(newest({Role::reader}).diff().empty());
}

TEST_F(ManifestTest, ADiffHasNoPasswords) {
  put(shop_with({"export DB_PASSWORD=hunter1"}));
  const std::string body =
      send_as(
          alice, "PUT", shop_path,
          shop_with({"export DB_PASSWORD='hunter2 x'", "redis-server --requirepass hunter3",
                     "redis-cli -a hunter3 ping", "redis-cli -a hunter9 ping", "mysql -phunter10",
                     "curl -u me:hunter11 x", "sshpass -p hunter12 ssh x",
                     "psql -c \"ALTER USER me PASSWORD 'hunter13'\"",
                     "curl https://me:hunter4@example.org/ -H 'Authorization: Bearer hunter5'",
                     "tool --token hunter6 --password $FROM_ENV",
                     R"(echo '{"api_key": "hunter7"}')", "cat <<END", "-----BEGIN PRIVATE KEY-----",
                     "hunter8", "-----END PRIVATE KEY-----", "END", "proxy_pass http://backend;"}))
          .body;
  EXPECT_EQ(body.find("hunter"), body.npos) << body;
  for (const char* kept :
       {"+redis-cli -a *** ping", "--password $FROM_ENV", "+proxy_pass http://backend;"})
    expect_part(body, kept);
}

TEST_F(SettingsTest, ADeferralLastsUntilAChangeNeedsARestartOfItsOwn) {
  put(one_vm_);
  const auto change = [&](const Values& values, const std::string& query = "") {
    const auto row = read<api::ApplyAnswer>(send_values(values, path_ + query)).changes(0);
    EXPECT_EQ(row.disruptive(), !row.restarts().empty());
    return std::pair(row.restarts_size(), row.deferred_size());
  };
  EXPECT_EQ(change({{"disk_iops", "100"}, {"link", "down"}}), std::pair(0, 0));
  EXPECT_EQ(change({{"vm_ncpu", "2"}}, "?defer_restart=true"), std::pair(0, 1));
  EXPECT_EQ(set({{"vm_ncpu", "2"}}), "unchanged");
  change({{"disk_iops", "200"}});
  change({{"priority", "5"}});
  EXPECT_TRUE(stored().defers_restart({"shop-vm-1"}));
  EXPECT_EQ(stored().update, Update::rolling);
  EXPECT_EQ(change({{"vm_ncpu", "3"}}), std::pair(1, 0));
  EXPECT_FALSE(stored().defers_restart({"shop-vm-1"}));
}

TEST_F(SettingsTest, AConflictNamesNoInternalField) {
  put(one_vm_);
  expect_part(send_values({{"vm_ncpu", "2"}}, path_ + "?planned=7").body,
              R"("errors":["shop has changed since)");
}

TEST_F(SettingsTest, ErrorsNameTheirKeys) {
  put(one_vm_);
  EXPECT_EQ(errors(400, {{"vm_mem", "2G"}, {"vm_ncpu", "many"}}),
            "vm_ncpu|must be from 1 to 512, got 'many'\n");
  EXPECT_EQ(errors(400, {{"volumes.a.mount", "/a"}, {"volumes.a.size", ""}}),
            "volumes.a.size|required\n");
  EXPECT_EQ(errors(400, {{"volumes.a.mount", "/a"}}), "|volumes.a.size: required\n");
  expect_part(errors(400, {{"interfaces.0.vlan", "5000"}}), "interfaces.0.vlan|must be an integer");
  expect_part(errors(400, {{"cdrom.0", "a.img"}}), "cdrom.0|must name files");
  expect_part(errors(400, {{"vm_domain", "/etc/passwd"}}),
              "vm_domain|/etc/passwd: a setting cannot");
  expect_part(errors(403, {{"image", "/etc/shadow"}}), "only an admin");
  put(replaced(replaced(one_vm_, "  shop:", "  shed:"), ".11", ".12"), "/v1/manifests/shed");
  expect_part(errors(409, {{"interfaces.0.ip", "10.0.0.12"}}),
              "interfaces.0.ip|10.0.0.12: used by");
}

TEST_F(SettingsTest, NeverOverwriteAConcurrentChange) {
  put(one_vm_);
  const election::Catalog first = catalog_;
  set({{"priority", "5"}});
  expect_part(errors(409, {{"vm_ncpu", "2"}}, "?planned=1"), "planned|shop has changed");
  // The other change arrives while the manifest is being written.
  const election::Catalog second = std::exchange(catalog_, first);
  leader_->catalog_changed(catalog_);
  int status = 0;
  router_.handle({"POST", path_, R"({"values": {"vm_ncpu": "2"}})", {}, bob},
                 [&status](const api::ApiResponse& response) { status = response.status; });
  leader_->catalog_changed(catalog_ = second);
  executor_.run_until([&status] { return status != 0; }, 10s);
  EXPECT_EQ(status, 409);
  EXPECT_TRUE(written_.empty());
}

TEST_F(SettingsTest, TheStatusHasTheSizes) {
  put(one_vm_);
  set({{"vm_mem", "512M"}, {"disk_size", "64M"}, {"volumes.a.size", "32M"}});
  const auto status = read<api::StatusView>(send_as(bob, "GET", "/v1/status"));
  const api::InstanceRow& vm = status.resources(0).instances(0);
  EXPECT_EQ(vm.memory_bytes(), 512 << 20);
  EXPECT_EQ(vm.disk_bytes(), 96 << 20);
  EXPECT_FALSE(vm.has_backup_age_seconds());
}

TEST_F(SettingsTest, OnlyAVmThatABackupHasShowsItsAge) {
  backup::History history;
  history.set_lineage("3fa9c1d2");
  history.set_last_at(1);
  history.add_saved()->set_instance("shop-app-1");
  put(shop);
  catalog_.entries[backup_history_key("shop")] = history.SerializeAsString();
  leader_->catalog_changed(catalog_);
  const auto status = read<api::StatusView>(send_as(bob, "GET", "/v1/status"));
  EXPECT_TRUE(status.resources(0).instances(0).has_backup_age_seconds());
  EXPECT_FALSE(status.resources(0).instances(1).has_backup_age_seconds());
}

TEST_F(ManifestTest, ARequestFromAWindowsEditorIsTheSame) {
  put(shop);
  const std::string saved = "\xEF\xBB\xBF" + replaced(shop, "running\n", "running\r\n");
  EXPECT_EQ(put(saved), "unchanged");
  EXPECT_EQ(put("\xEF\xBB\xBF" + with_files(saved, {})), "unchanged");
}

// The XML in the manifest has CRLF, as a file had that format level 1 has stored.
TEST_F(ManifestTest, AStoredTemplateKeepsItsLineEndsSoThatNoVmRestarts) {
  put(shop + R"(    vm_domain: "<domain>\r\n<devices/></domain>")");
  const std::string named = shop + "    vm_domain: vm.xml\n";
  EXPECT_EQ(put(with_files(named, {{"vm.xml", "<domain>\r\n<devices/></domain>"}})), "unchanged");
  EXPECT_EQ(put(with_files(named, {{"vm.xml", "<domain><devices/></domain>"}})), "changed");
}

TEST_F(ManifestTest, ALoginWithADotNeedsHostsThatCanReadIt) {
  const std::string lab =
      "lab: {shop: {ensure: running, roster: [ana.diaz], ips: 10.0.0.11, image: app.qcow2}}\n";
  catalog_.entries[election::format_level_key] = "1";
  leader_->catalog_changed(catalog_);
  expect_part(refusal(409, lab), "'ana.diaz' needs a higher format level");
  catalog_.entries[election::format_level_key] = "2";
  leader_->catalog_changed(catalog_);
  EXPECT_EQ(put(lab), "created");
}

TEST(ComputeInChild, EndsAChildThatExceedsALimit) {
  using End = ChildResult::End;
  const ChildLimits limits{60s, 64 << 20, 100'000};
  const auto text = [](std::size_t size) { return [size] { return std::string(size, 'x'); }; };
  EXPECT_EQ(compute_in_child(text(100'000), limits).output.size(), 100'000U);
  EXPECT_EQ(compute_in_child(text(100'001), limits).end, End::failed);
  const auto hungry = [] { return std::string(std::size_t{1} << 29, 'x').substr(12345, 1); };
  EXPECT_EQ(compute_in_child(hungry, limits).end, End::failed);
  const auto endless = []() -> std::string {
    for (;;) pause();
  };
  EXPECT_EQ(compute_in_child(endless, {50ms, 64 << 20, 1}).end, End::timed_out);
}

TEST(ComputeInChild, ForksAgainIfALockWasHeldAtTheFork) {
  static std::mutex mutex;
  static bool is_held = false;
  mutex.lock();
  is_held = true;
  pthread_atfork(
      nullptr,
      [] {
        if (std::exchange(is_held, false)) mutex.unlock();
      },
      nullptr);
  const auto needs_lock = [] {
    const std::lock_guard lock(mutex);
    return std::string("done");
  };
  EXPECT_EQ(compute_in_child(needs_lock, {10s, 64 << 20, 100}).output, "done");
}

const google::protobuf::Descriptor* message_named(std::string_view name) {
  return api::ErrorView::descriptor()->file()->FindMessageTypeByName(std::string(name));
}

// A body with all fields of the message and an unknown one must be refused for that one alone.
TEST_F(ManifestTest, OpenApiNamesTheRequestThatEachHandlerReads) {
  for (const api::Route& route : api::route_table) {
    const std::string method(route.method), path(route.path);
    SCOPED_TRACE(route.name());
    if (!route.handler.request.media_type.empty()) continue;
    if (route.served_by == api::ServedBy::instance_host) continue;  // It needs a running VM.
    if (route.has_request_in_target()) {
      expect_part(send_as(root, method, path + "?zzz=1").body, "zzz");
      expect_part(send_as(root, method, path, "{}").body, "takes query parameters");
      continue;
    }
    std::string fields;
    const auto* message = message_named(route.handler.request.name());
    for (int i = 0; message && i < message->field_count(); ++i)
      fields += '"' + message->field(i)->name() + "\": null, ";
    for (const std::string& body : {"{" + fields + "\"zzz\": 1}", "{\"zzz\": 1, " + fields + "}"})
      expect_part(send_as(root, method, path, body).body, "zzz");
  }
}

}  // namespace
}  // namespace cierzo::manifests_test
