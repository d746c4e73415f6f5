// The leader's handling of plan, apply, history, rollback and export.
#include <gtest/gtest.h>

#include "agent/cluster/backup_records.hpp"
#include "agent/cluster/revisions.hpp"
#include "agent/cluster/shared_state.hpp"
#include "agent/net/transport.hpp"
#include "resources/desired/desired.hpp"
#include "resources/model/spec.hpp"
#include "resources/reconciler/diff.hpp"
#include "resources/schema/type_parser.hpp"
#include "tests/agent/api/router_fixture.hpp"

namespace cierzo::apply_test {
namespace {

class ChangeTest : public test::RouterTest {
 protected:
  // Sends a request as `user`, and commits its writes to the catalog.
  api::ApiResponse change(const std::string& method, const std::string& target,
                          const std::string& body = "", const std::string& user = "alice") {
    std::optional<api::ApiResponse> answer;
    router_.handle({method, target, body, {}, {api::Role::admin, user}},
                   [&answer](const api::ApiResponse& response) { answer = response; });
    executor_.run_until([&answer] { return answer.has_value(); }, std::chrono::seconds(5));
    for (const auto& changes : written_) {
      for (const election::CatalogChange& catalog_change : changes) {
        if (catalog_change.value)
          catalog_.entries[catalog_change.key] = *catalog_change.value;
        else
          catalog_.entries.erase(catalog_change.key);
      }
    }
    written_.clear();
    leader_->catalog_changed(catalog_);
    return answer.value_or(api::ApiResponse{0, "no answer"});
  }
  template <class View>
  View view(const api::ApiResponse& response) {
    EXPECT_EQ(response.status, 200) << response.body;
    auto read = api::from_json<View>(response.body);
    return std::holds_alternative<View>(read) ? std::get<View>(read) : View{};
  }
  api::PlanView plan(const Declarations& request) {
    return view<api::PlanView>(change("POST", "/v1/plan", test::json(request)));
  }
  api::ApiResponse apply(const Declarations& request) {
    return change("POST", "/v1/apply", test::json(request));
  }
  std::vector<api::RevisionRow> history() {
    const auto all = view<api::HistoryView>(change("GET", "/v1/resources/shop/history"));
    return {all.revisions().begin(), all.revisions().end()};
  }
};

TEST_F(ChangeTest, PlanNamesAHostThatHasNotCheckedTheTemplate) {
  leader_hosts_ = hosts_;
  Report report;
  report.host = HostId{1};
  report.term = test::term;
  report.lease_epoch = 1;
  report.hypervisor_answers = true;
  leader_->handle_report(report);
  Declarations request = plain("shop", "10.0.0.11");
  request.resources[0].domain_template =
      "<domain type='kvm'><os><type arch='x86_64' machine='pc-0.14'>hvm</type></os><devices>"
      "<disk type='file' device='disk'><source file='/old.qcow2'/><target dev='vda'/></disk>"
      "</devices></domain>";
  const std::string text = api::to_json(plan(request));
  EXPECT_NE(text.find("node1 has not yet checked what the template needs"), text.npos) << text;
}

TEST_F(ChangeTest, AnImageChangeRemovesNoDisk) {
  const auto with = [](const std::string& image) {
    Declarations request = plain("shop", "10.0.0.11");
    for (auto& [role, spec] : request.resources.at(0).roles) {
      for (Slot& slot : spec.slots) slot.image = image;
    }
    return request;
  };
  for (const char* image : {"a", "b"}) apply(with(image));
  const api::ChangeRow row = plan(with("c")).changes().at(0);
  EXPECT_FALSE(row.removes_disks());
  EXPECT_NE(row.effects().at(0).find("(the old disks are retained), one at a time: shop-app-1"),
            std::string::npos);
}

TEST_F(ChangeTest, PlanAndApplyReportTheSameChanges) {
  Declarations request = plain("shop", "10.0.0.11");
  const auto created = plan(request).changes();
  ASSERT_EQ(created.size(), 1);
  EXPECT_EQ(created[0].change(), api::ChangeKind::created);
  EXPECT_EQ(created[0].before(), "");
  apply(request);
  EXPECT_EQ(plan(request).changes().at(0).change(), api::ChangeKind::unchanged);
  request.resources[0].memory_kib = 2097152;
  request.resources[0].roles[RoleName{"app"}].slots.push_back({"10.0.0.12", "app.qcow2", 2});
  const api::ChangeRow row = plan(request).changes().at(0);
  EXPECT_EQ(row.change(), api::ChangeKind::changed);
  EXPECT_EQ(test::texts(row.details()),
            (std::vector<std::string>{"app: 1 address -> 2, added: 10.0.0.12",
                                      "vm_mem: 1 GiB -> 2 GiB"}));
  EXPECT_EQ(
      test::texts(row.effects()),
      std::vector<std::string>{"VMs to restart on their current disks, one at a time: shop-app-1"});
  EXPECT_EQ(test::texts(view<api::ApplyAnswer>(apply(request)).changes().at(0).details()),
            test::texts(row.details()));
}

TEST_F(ChangeTest, ARenameMovesAllThatRefersToTheResourceInOneWrite) {
  Declarations shop = plain("shop", "10.0.0.11"), other = plain("other", "10.0.0.12");
  other.resources[0].roles[{"app"}].rules.anti_affinity = {"shop.app"};
  for (const Declarations& request : {shop, other}) apply(request);
  DiskRecord record;
  record.instance = {"shop-app-1"};
  record.resource = {"shop"};
  record.host = {1};
  jobs::Snapshot snapshot;
  snapshot.set_resource("shop");
  catalog_.entries["disk/shop-app-1"] = encode_record(record);
  catalog_.entries[snapshot_key("a")] = snapshot.SerializeAsString();
  catalog_.entries[backup_history_key("shop")] = "";
  catalog_.entries["token/t"] = encode_api_token({"t", "operator", std::string(64, 'a'), {"shop"}});
  leader_->catalog_changed(catalog_);

  Declarations store = plain("store", "10.0.0.11");
  store.resources[0].renamed_from = {"shop"};
  EXPECT_EQ(test::texts(plan(store).changes().at(0).details()),
            std::vector<std::string>{"name: shop -> store"});
  EXPECT_EQ(view<api::ApplyAnswer>(apply(store)).changes().at(0).renamed_from(), "shop");
  const Desired& desired = leader_->desired();
  EXPECT_EQ(desired.find({"shop"}), nullptr);
  EXPECT_EQ(desired.find({"store"})->instances.at(0).name.value, "shop-app-1");
  EXPECT_EQ(desired.disk_records().at({"shop-app-1"}).resource.value, "store");
  EXPECT_EQ(desired.find({"other"})->resource->role({"app"}).rules.anti_affinity,
            std::set<std::string>{"store.app"});
  EXPECT_EQ(leader_->tokens().at(0).resources, std::vector<std::string>{"store"});
  EXPECT_EQ(records_under<jobs::Snapshot>(catalog_, snapshot_key("")).at("a").resource(), "store");
  EXPECT_EQ(read_backup_records(catalog_).histories.at("store").former_names(0).name(), "shop");
  EXPECT_EQ(history_of(catalog_, {"store"}).size(), 2U);
  EXPECT_TRUE(history_of(catalog_, {"shop"}).empty());

  // The manifests stay valid, even after the old name is used again.
  EXPECT_EQ(plan(other).changes().at(0).change(), api::ChangeKind::unchanged);
  apply(plain("shop", "10.0.0.13"));
  EXPECT_EQ(desired.find({"shop"})->instances.at(0).name.value, "shop-app-2");
  EXPECT_EQ(plan(store).changes().at(0).change(), api::ChangeKind::unchanged);
}

TEST_F(ChangeTest, ARenameIsRefusedIfItCouldMergeResourcesOrStrandAJob) {
  for (const auto& declarations : {plain("shop", "10.0.0.11"), plain("store", "10.0.0.12")})
    apply(declarations);
  Declarations request = plain("store", "10.0.0.11");
  request.resources[0].renamed_from = {"shop"};
  EXPECT_NE(apply(request).body.find("both shop and store exist"), std::string::npos);
  request.resources[0].name = {"third"};
  Declarations both = request;
  both.resources.push_back(plain("shop", "10.0.0.13").resources[0]);
  EXPECT_NE(apply(both).body.find("shop is still declared"), std::string::npos);
  jobs::Job job;
  job.set_id("0000000a");
  job.set_kind(jobs::BACKUP);
  job.set_state(jobs::WAITING);
  job.set_resource("shop");
  job.mutable_backup()->set_repository("nas");
  catalog_.entries[job_key(job.id())] = job.SerializeAsString();
  leader_->catalog_changed(catalog_);
  EXPECT_NE(apply(request).body.find("agentctl job show --wait 0000000a"), std::string::npos);
  EXPECT_NE(leader_->desired().find({"shop"}), nullptr);
}

TEST_F(ChangeTest, ARollbackBringsARemovedMemberBackUnderItsName) {
  Declarations request = plain("shop", "10.0.0.11");
  std::vector<Slot>& slots = request.resources[0].roles[{"app"}].slots;
  slots.push_back({"10.0.0.12", "app.qcow2", 2});
  apply(request);
  const std::vector<Instance> first = leader_->desired().find({"shop"})->instances;
  slots = {{"10.0.0.12", "app.qcow2", 1}, {"10.0.0.13", "app.qcow2", 2}};
  apply(request);
  EXPECT_EQ(leader_->desired().find({"shop"})->instances.at(1).name.value, "shop-app-3");
  Declarations back;
  back.rollback["shop"] = 0;
  EXPECT_EQ(apply(back).status, 200);
  EXPECT_EQ(leader_->desired().find({"shop"})->instances, first);
}

// Without the stored resource, apply cannot tell whether a stateful VM would lose its disk.
TEST_F(ChangeTest, ReplacesAnUnreadableResourceOnlyWithNewDisks) {
  Declarations request = plain("shop", "10.0.0.11");
  apply(request);
  catalog_.entries["resource/shop"] = "of another version";
  leader_->catalog_changed(catalog_);
  const auto refused = apply(request);
  EXPECT_EQ(refused.status, 409);
  EXPECT_NE(refused.body.find("shop: its stored declaration cannot be read"), std::string::npos);
  EXPECT_EQ(catalog_.entries["resource/shop"], "of another version");
  request.new_disks = true;
  EXPECT_EQ(apply(request).status, 200);
}

// If another client has changed the resource, apply would not do what the plan showed.
TEST_F(ChangeTest, RefusesAnOutdatedPlan) {
  apply(plain("shop", "10.0.0.11"));
  Declarations planned = plain("shop", "10.0.0.12");
  planned.planned["shop"] = plan(planned).changes().at(0).before();
  change("POST", "/v1/resources/shop/stop");
  const auto refused = apply(planned);
  EXPECT_EQ(refused.status, 409);
  EXPECT_NE(refused.body.find("shop: the resource has changed since the plan was made"),
            std::string::npos);
  planned.planned["shop"] = plan(plain("shop", "10.0.0.12")).changes().at(0).before();
  EXPECT_EQ(apply(planned).status, 200);
  // The plan showed a new resource, but it exists by now.
  planned.planned["shop"] = "";
  EXPECT_EQ(apply(planned).status, 409);
}

TEST_F(ChangeTest, HistoryRecordsUserAndChangeButNoSecrets) {
  Declarations request = plain("shop", "10.0.0.11");
  request.resources[0].secrets["password"] = "first-word";
  apply(request);
  request.resources[0].secrets["password"] = "other-word";
  apply(request);
  change("POST", "/v1/resources/shop/stop", "", "bob");
  const auto rows = history();
  ASSERT_EQ(rows.size(), 3U);
  EXPECT_EQ(rows[0].user(), "bob on node1");
  EXPECT_EQ(rows[0].change(), "stopped");
  EXPECT_EQ(test::texts(rows[0].details()), std::vector<std::string>{"ensure: running -> stopped"});
  EXPECT_EQ(test::texts(rows[1].details()), std::vector<std::string>{"password: changed"});
  EXPECT_EQ(rows[2].change(), "created");
  EXPECT_EQ(rows[2].revision(), 1U);
  EXPECT_EQ(rows[2].created_at().size(), std::string("2024-05-01T10:00:00.000Z").size());
  for (const auto& [key, value] : catalog_.entries) {
    EXPECT_EQ(value.find("first-word"), std::string::npos) << key << " keeps a former secret";
    const bool is_history = key.starts_with(history_prefix);
    EXPECT_FALSE(is_history && value.find("other-word") != std::string::npos) << key;
  }
}

TEST_F(ChangeTest, AFetchedResourceHasNoSecretsAndChangesNothing) {
  Declarations request = plain("shop", "10.0.0.11");
  request.resources[0].secrets["password"] = "first-word";
  request.resources[0].network = NetworkBy::cloud_init;
  request.resources[0].cloud_init.user_data = "#cloud-config";
  apply(request);
  auto fetched =
      std::get<Declarations>(read_declarations(change("GET", "/v1/resources/shop").body));
  EXPECT_EQ(fetched.resources.at(0).secrets.at("password"), "(stored secret)");
  EXPECT_EQ(fetched.resources.at(0).cloud_init.user_data, "(stored secret)");
  EXPECT_EQ(view<api::ApplyAnswer>(apply(fetched)).changes().at(0).change(),
            api::ChangeKind::unchanged);
  // The placeholder must never become the password of another resource.
  fetched.resources[0].name.value = "copy";
  fetched.resources[0].roles[RoleName{"app"}].slots[0].address = "10.0.0.12";
  EXPECT_NE(apply(fetched).body.find("plain.copy.password: no such secret is stored"),
            std::string::npos);
}

TEST_F(ChangeTest, RollbackKeepsTheCurrentSecrets) {
  Declarations request = plain("shop", "10.0.0.11");
  request.resources[0].secrets["password"] = "old";
  apply(request);
  request.resources[0].memory_kib = 2097152;
  request.resources[0].secrets["password"] = "new";
  apply(request);
  Declarations back;
  back.rollback["shop"] = 0;
  EXPECT_EQ(test::texts(plan(back).changes().at(0).details()),
            std::vector<std::string>{"vm_mem: 2 GiB -> 1 GiB"});
  EXPECT_EQ(apply(back).status, 200);
  const Resource& now = *leader_->desired().resources().at(ResourceName{"shop"}).resource;
  EXPECT_EQ(now.memory_kib, 1048576U);
  EXPECT_EQ(now.secrets.at("password"), "new");
  EXPECT_EQ(history().at(0).change(), "rolled back to 1");
  back.rollback["shop"] = 9;
  const auto refused = apply(back);
  EXPECT_EQ(refused.status, 404);
  EXPECT_NE(refused.body.find(
                "shop: revision 9 is not in the history; see: agentctl describe --history shop"),
            std::string::npos);
}

TEST_F(ChangeTest, ARollbackTellsAnUnknownResourceFromOneWithoutAnEarlierRevision) {
  Declarations back;
  back.rollback["shop"] = 0;
  const auto unknown = apply(back);
  EXPECT_EQ(unknown.status, 404);
  EXPECT_NE(unknown.body.find("there is no resource shop"), std::string::npos) << unknown.body;
  apply(plain("shop", "10.0.0.11"));
  EXPECT_EQ(apply(back).status, 409);
}

// The history stores no SSH key, and the VM would be inaccessible without one.
TEST_F(ChangeTest, RefusesARollbackThatLacksTheSshKey) {
  Declarations request = plain("shop", "10.0.0.11");
  Resource& resource = request.resources[0];
  resource.network = NetworkBy::image;
  resource.access = GuestAccess::ssh;
  resource.ssh = {"root", "-----BEGIN OPENSSH PRIVATE KEY-----\nb3BlbnNzaC1rZXktdjEAAAAABG5vbmU"};
  apply(request);
  resource.memory_kib = 2097152;
  apply(request);
  Declarations back;
  back.rollback["shop"] = 1;
  EXPECT_EQ(apply(back).status, 200) << "the current key is used";
  resource.network = NetworkBy::agent;
  resource.access = GuestAccess::qemu_agent;
  resource.ssh = {};
  apply(request);
  const auto refused = apply(back);
  EXPECT_EQ(refused.status, 409) << refused.body;
  EXPECT_NE(refused.body.find("shop: the history does not store the ssh_key"), std::string::npos)
      << refused.body;
}

TEST_F(ChangeTest, HistoryIsBoundedInNumberAndInBytes) {
  Declarations request = plain("shop", "10.0.0.11");
  for (int i = 1; i <= 15; ++i) {
    request.resources[0].memory_kib = 1048576U + 1024U * static_cast<unsigned>(i);
    apply(request);
  }
  EXPECT_EQ(history().size(), revisions_max);
  EXPECT_EQ(history().at(0).revision(), 15U);
  for (int i = 1; i <= 6; ++i) {
    request.resources[0].domain_template =
        "<domain><!--" + std::string(300 * 1024, static_cast<char>('a' + i)) + "--></domain>";
    apply(request);
  }
  std::size_t bytes = 0;
  for (const auto& [key, value] : catalog_.entries) {
    if (key.starts_with(history_prefix)) bytes += value.size();
  }
  EXPECT_LE(bytes, history_bytes_max);
  EXPECT_EQ(history().size(), 3U) << "the newest that fit";
}

TEST_F(ChangeTest, ALargeHistoryDisplacesNoOther) {
  apply(plain("shop", "10.0.0.11"));
  apply(plain("shop", "10.0.0.12"));
  for (const char* address : {"10.0.1.1", "10.0.1.2", "10.0.1.3"}) {
    Declarations large = plain("wiki", address);
    large.resources[0].cloud_init.ssh_keys.assign(60, std::string(10'000, 'x'));
    apply(large);
  }
  EXPECT_EQ(history_of(catalog_, {"wiki"}).size(), 1U);
  EXPECT_EQ(history_of(catalog_, {"shop"}).size(), 2U);
}

// Resources take priority over their history.
TEST_F(ChangeTest, DropsHistoryWhenTheCatalogIsFull) {
  apply(plain("shop", "10.0.0.11"));
  catalog_bytes_ = requested_catalog_bytes_max + 1024;
  Declarations larger = plain("shop", "10.0.0.12");
  larger.resources[0].cloud_init.ssh_keys = {std::string(500, 'x')};
  EXPECT_EQ(apply(larger).status, 409) << "too little is freed";
  Declarations wiki = plain("wiki", "10.0.1.1");
  wiki.resources[0].cloud_init.ssh_keys = {std::string(4096, 'x')};
  const std::size_t full = std::exchange(catalog_bytes_, 0);
  apply(wiki);
  catalog_bytes_ = full;
  EXPECT_EQ(apply(larger).status, 200);
  EXPECT_EQ(history().size(), 1U);
}

// A database must not restart on an empty disk without the administrator's consent.
TEST_F(ChangeTest, AStatefulImageChangeRequiresNewDisks) {
  const std::map<std::string, std::string> files = {
      {"type.yaml", "type: store\nroles:\n  data: {count: 1, stateful: true}\n"}};
  Declarations request = plain("shop", "10.0.0.11");
  request.types = {{"store", files}};
  Resource& resource = request.resources[0];
  resource.type = "store";
  resource.type_digest = read_type(files, "store").type->digest;
  resource.roles[{"data"}].slots = {{"10.0.0.11", "one.qcow2", 1}};
  EXPECT_NE(apply(request).body.find("app: the type has no such role"), std::string::npos);
  resource.roles.erase({"app"});
  leader_hosts_ = hosts_;  // The host has not reported, so it may have the disk.
  EXPECT_EQ(apply(request).status, 200);
  resource.roles[RoleName{"data"}].slots[0].image = "two.qcow2";
  const auto refused = apply(request);
  EXPECT_EQ(refused.status, 409);
  EXPECT_NE(refused.body.find("shop-data-1: the new image or `disk_mode` setting"),
            std::string::npos);
  EXPECT_NE(refused.body.find("--new-disks"), std::string::npos);
  request.new_disks = true;
  EXPECT_EQ(apply(request).status, 200);
}

// A rollback of a recreated resource must not delete it again.
TEST_F(ChangeTest, RollbackSkipsADeletionUnlessItIsNamed) {
  apply(plain("shop", "10.0.0.11"));
  change("DELETE", "/v1/resources/shop");
  catalog_.entries.erase("resource/shop");  // The deletion has finished.
  leader_->catalog_changed(catalog_);
  apply(plain("shop", "10.0.0.12"));
  ASSERT_EQ(history().size(), 3U);
  Declarations back;
  back.rollback["shop"] = 0;
  EXPECT_EQ(plan(back).changes().at(0).ensure(), api::DesiredState::running);
  back.rollback["shop"] = 2;
  EXPECT_EQ(plan(back).changes().at(0).ensure(), api::DesiredState::absent);
}

TEST(BackedUpDeclaration, KeepsTheOverridesWithFormerNames) {
  auto read = read_type(
      {{"type.yaml", "type: store\nroles:\n  data: {count: 1, stateful: true}\n"}}, "store");
  Resource resource;
  resource.name = ResourceName{"shop"};
  resource.type = "store";
  RoleSpec& role = resource.roles[{"data"}];
  role.slots = {{"10.0.0.11", "two.qcow2", 1}};
  role.overrides.names = {"disk", "network"};
  role.overrides.values.disk = Disk::replicated;
  role.overrides.values.network = NetworkBy::image;
  const DesiredResource saved =
      make_desired(std::make_shared<const Resource>(resource),
                   std::make_shared<const Type>(std::move(*read.type)), {});
  std::string error;
  const auto restored = from_declaration(to_declaration(saved), error);
  ASSERT_TRUE(restored) << error;
  EXPECT_EQ(restored->instances.at(0).disk, Disk::replicated);
  EXPECT_EQ(restored->instances.at(0).network, NetworkBy::image);
}

// Switching to rolling updates applies a deferred image change, which also replaces disks.
TEST(ReplacedDisks, IncludeThoseOfADeferredUpdate) {
  auto read = read_type(
      {{"type.yaml", "type: store\nroles:\n  data: {count: 1, stateful: true}\n"}}, "store");
  const auto type = std::make_shared<const Type>(std::move(*read.type));
  Resource resource;
  resource.name = ResourceName{"shop"};
  resource.roles[{"data"}].slots = {{"10.0.0.11", "two.qcow2", 1}};
  const auto desired = [&](Update update) {
    resource.update = update;
    return make_desired(std::make_shared<const Resource>(resource), type, {});
  };
  const DesiredResource before = desired(Update::manual), after = desired(Update::rolling);
  ClusterState cluster;
  Observed& seen = cluster.observed.emplace_back();
  seen.name = after.instances.at(0).name;
  seen.presence = Presence::present;
  Instance older = after.instances[0];
  older.image = "one.qcow2";
  seen.spec = spec_of(older);
  EXPECT_EQ(instances_losing_disks(before, after, cluster),
            std::vector<std::string>{"shop-data-1"});
  EXPECT_TRUE(instances_losing_disks(before, before, cluster).empty())
      << "a manual update restarts nothing";
  seen.spec = after.instances[0].spec;
  EXPECT_TRUE(instances_losing_disks(before, after, cluster).empty());
}

// An export can be applied unchanged, to the same cluster or another.
TEST_F(ChangeTest, TheExportContainsAllResources) {
  Declarations request = plain("shop", "10.0.0.11");
  request.resources[0].secrets["password"] = "word";
  apply(request);
  const auto saved = view<api::CatalogExport>(change("GET", "/v1/catalog"));
  std::string error;
  const Declarations restored = read_declarations(saved.declared(), error).value();
  EXPECT_EQ(saved.format(), api::catalog_export_format);
  ASSERT_EQ(saved.hosts().size(), 1);
  EXPECT_EQ(saved.hosts()[0].key(), "key-1");
  EXPECT_EQ(restored.resources.at(0).secrets.at("password"), "word");
  EXPECT_EQ(plan(restored).changes().at(0).change(), api::ChangeKind::unchanged);
  catalog_.entries.clear();
  leader_->catalog_changed(catalog_);
  EXPECT_EQ(apply(restored).status, 200);
  EXPECT_EQ(leader_->desired().resources().size(), 1U);
  catalog_.entries["resource/broken"] = "no resource";
  leader_->catalog_changed(catalog_);
  EXPECT_EQ(change("GET", "/v1/catalog").status, 409) << "an incomplete export must be refused";
}

// Otherwise two VMs would share an address, possibly for hours if the host's agent is stopped.
TEST_F(ChangeTest, ReusesAnAddressOnlyAfterTheDeletedVmHasStopped) {
  leader_hosts_ = hosts_;
  Declarations going = plain("shop", "10.0.0.11");
  going.resources[0].ensure = Ensure::absent;
  store(going);
  Report report;
  report.host = HostId{1};
  report.term = test::term;
  report.lease_epoch = 1;
  Observed seen;
  seen.name = InstanceName{"shop-app-1"};
  seen.presence = Presence::present;
  report.instances.push_back(seen);
  leader_->handle_report(report);
  const std::string other = test::json(plain("other", "10.0.0.11"));
  const auto refused = ask("POST", "/v1/apply", other);
  EXPECT_EQ(refused->status, 409);
  EXPECT_NE(refused->body.find("which is being deleted"), std::string::npos) << refused->body;
  reported(HostId{1});
  done_ = WriteOutcome::committed;
  EXPECT_EQ(ask("POST", "/v1/apply", other)->status, 200);
}

}  // namespace
}  // namespace cierzo::apply_test
