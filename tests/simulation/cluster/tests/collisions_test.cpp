// Operations that collide, one pair at a time, on whole agents. (docs/design/JOBS.md)
#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>
#include <ranges>
#include <stdexcept>

#include "agent/api/route_table.hpp"
#include "agent/leader/jobs/coordinator.hpp"
#include "agent/proto/json.hpp"
#include "agent/runtime/log.hpp"
#include "tests/simulation/cluster/collisions/collision_run.hpp"
#include "tests/simulation/cluster/collisions/commands.hpp"
#include "tests/simulation/cluster/operator.hpp"
#include "tests/simulation/election/mutation_names.hpp"
#include "tests/support/drivers/replication.hpp"

namespace cierzo::simulation::collisions_test {
namespace {

using namespace std::chrono_literals;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::Not;

TEST(CollisionCommands, CoverEveryRouteThatChangesSomething) {
  std::set<std::string> covered;
  for (const AdminCommand& command : admin_commands()) covered.emplace(command.route);
  for (const auto& [route, reason] : harmless_routes())
    EXPECT_TRUE(covered.emplace(route).second) << route << " is both drawn and harmless";
  std::set<std::string> changing;
  for (const api::Route& route : api::route_table) {
    if (route.mutates == api::Mutates::yes) changing.insert(route.name());
  }
  EXPECT_EQ(covered, changing)
      << "Add the route to tests/simulation/cluster/collisions/commands.cpp";
}

std::string manifest(const std::string& name, const std::string& role,
                     const std::string& more = {}) {
  return fmt::format("generic:\n  {}:\n    ensure: running\n    pool: [node4, node5]\n    {}\n{}",
                     name, role, more);
}

const std::string one_vm = "vm: {ip: 10.1.0.1, image: mini.qcow2, stateful: true}";
const InstanceName db_vm{"db-vm-1"};

class Collisions : public testing::Test {
 protected:
  explicit Collisions(std::uint32_t level = supported_format_levels.highest)
      : cluster_(make_options(level)) {
    await([this] { return leader() != nullptr; });
    ask("POST", "/v1/backups/repositories",
        R"({"action":"add","name":"nas","request_id":"1","url":"/nas","password":"secret"})");
  }
  static void SetUpTestSuite() { log::start(log::Level::error); }
  void TearDown() override { EXPECT_THAT(cluster_.checker().failures(), IsEmpty()); }

  ClusterOptions make_options(std::uint32_t level) {
    ClusterOptions options;
    options.hosts = 5;
    options.migrates = options.replicates = true;
    options.checks_replicas = options.checks_disks = false;
    options.hypervisor.takes_snapshots = true;
    options.hypervisor.images["other.qcow2"] = "2";
    options.hypervisor.shutdown = 10s;
    options.trace = std::getenv("CIERZO_TRACE") != nullptr;
    options.format_levels = [level](HostId) { return election::FormatLevels{1, level}; };
    options.run_task = [this](HostId at, HostId from, const JobMessage& message) {
      tasks_.received(at, from, message);
    };
    return options;
  }

  const Leader* leader() {
    const auto leads = cluster_.leader();
    return leads ? cluster_.agent(*leads)->leader() : nullptr;
  }
  void step() {
    cluster_.run_for(100ms);
    tasks_.advance();
    model_.advance();
  }
  void pass(Duration length) {
    for (const Time end = cluster_.now() + length; cluster_.now() < end;) step();
  }
  void await(const std::function<bool()>& condition) {
    for (const Time end = cluster_.now() + 5min; !condition(); step()) {
      if (cluster_.now() > end) throw std::runtime_error("timeout; plan: " + cluster_.open_plan());
    }
  }

  api::ApiResponse send(const std::string& method, const std::string& target,
                        const std::string& body = {}) {
    api::ApiResponse response;
    await([&] {
      await([this] { return leader() != nullptr; });
      const auto reply = cluster_.request(*cluster_.leader(), method, target, body);
      await([&] { return reply->has_value(); });
      response = **reply;
      return response.status != 429 && !response.body.contains(R"("pending":true)");
    });
    return response;
  }
  std::string ask(const std::string& method, const std::string& target,
                  const std::string& body = {}) {
    const api::ApiResponse response = send(method, target, body);
    if (response.status != 200) throw std::runtime_error(target + ": " + response.body);
    return response.body;
  }
  template <class View>
  View view_of(const std::string& json) {
    return std::get<View>(api::from_json<View>(json));
  }
  std::string apply(const std::string& text) {
    return ask("POST", "/v1/apply", applied(text).body);
  }

  std::string begin_backup_job(const std::string& action) {
    const std::string body = fmt::format(R"({{"resource":"db","request_id":"{}"}})", ++requests_);
    return view_of<api::BackupAnswer>(ask("POST", "/v1/backups" + action, body)).job().id();
  }
  api::JobRow job(const std::string& id) {
    return view_of<api::JobRow>(ask("GET", "/v1/jobs/" + id));
  }
  api::JobRow end_of(const std::string& id) {
    await([&] { return leader() && has_ended(leader()->jobs().records().at(id).state()); });
    return job(id);
  }
  void await_state(const std::string& id, jobs::State state) {
    await([&] { return leader()->jobs().records().at(id).state() == state; });
  }

  bool runs(const InstanceName& name) { return cluster_.host_of_vm(name).has_value(); }
  DiskData data(const InstanceName& name) {
    return cluster_.provider(cluster_.host_of_vm(name).value()).data(name);
  }
  void settle() {
    pass(2s);
    await([this] { return cluster_.open_plan().empty(); });
  }

  // Declares db and backs it up. Later tasks take long. Returns the first write in the backup.
  std::uint64_t back_up(const std::string& text) {
    apply(text);
    settle();
    EXPECT_EQ(end_of(begin_backup_job("")).state(), api::JobState::succeeded);
    tasks_.set_longest_task(60s);
    return data(db_vm).front();
  }
  void purge() {
    ask("DELETE", "/v1/resources/db?purge=true");
    await([this] { return leader()->desired().find({"db"}) == nullptr; });
  }
  void change_leader() {
    cluster_.inject(fault::RestartAgent{*cluster_.leader(), 500ms});
    pass(1s);
    await([this] { return leader() != nullptr; });
  }

  // Node 3 misses what `meanwhile` does, and the cluster is recovered from it. Returns the dry run.
  std::string recover_after(const std::function<void()>& meanwhile) {
    pass(200ms);
    cluster_.inject(fault::PowerCut{HostId{3}});
    meanwhile();
    for (const std::uint32_t id : {4U, 5U}) cluster_.inject(fault::RestartAgent{HostId{id}, 100ms});
    pass(2s);
    for (const std::uint32_t id : {1U, 2U}) cluster_.inject(fault::PowerCut{HostId{id}});
    cluster_.inject(fault::Boot{HostId{3}});
    pass(10s);
    const auto dry_run = cluster_.request({3}, "POST", "/v1/cluster/recover",
                                          R"({"lost":["node1","node2"],"dry_run":true})");
    pass(1s);
    (void)cluster_.request({3}, "POST", "/v1/cluster/recover", R"({"lost":["node1","node2"]})");
    pass(2min);
    return dry_run->value().body;
  }

  Simulator cluster_;
  SimulatedTasks tasks_{cluster_};
  WriteModel model_{cluster_, tasks_, true};
  int requests_ = 0;
};

TEST_F(Collisions, ADeletionEndsARestoreAndSaysSo) {
  back_up(manifest("db", one_vm));
  const std::string id = begin_backup_job("/restore");
  EXPECT_THAT(ask("GET", "/v1/plan/deletion/db"), HasSubstr("this ends the restore job " + id));
  EXPECT_THAT(ask("DELETE", "/v1/resources/db"), HasSubstr("this ends the restore job " + id));
  apply(manifest("db", one_vm, "    protected: true\n"));
  EXPECT_EQ(end_of(id).state(), api::JobState::failed);
  EXPECT_THAT(job(id).message(), HasSubstr("db was deleted"));
  pass(2min);
}

TEST_F(Collisions, AnApplyDuringARestoreSucceedsAndStartsNoEmptyVm) {
  const std::uint64_t first = back_up(manifest("db", one_vm));
  purge();
  const std::string id = begin_backup_job("/restore");
  EXPECT_THAT(apply(manifest("db", one_vm)), HasSubstr("the restore job " + id));
  change_leader();
  pass(10s);
  EXPECT_FALSE(runs(db_vm));
  EXPECT_THAT(ask("GET", "/v1/status"), HasSubstr("stopped by the restore job " + id));
  EXPECT_EQ(end_of(id).state(), api::JobState::succeeded);
  settle();
  EXPECT_EQ(data(db_vm).front(), first);
}

TEST_F(Collisions, AVmThatWasStoppedForItsRestoreIsHeldByEveryLeader) {
  back_up(manifest("db", one_vm));
  ask("POST", "/v1/resources/db/stop");
  settle();
  const std::string id = begin_backup_job("/restore");
  EXPECT_THAT(ask("POST", "/v1/resources/db/start"), HasSubstr("the restore job " + id));
  change_leader();
  pass(10s);
  EXPECT_FALSE(runs(db_vm));
  EXPECT_EQ(end_of(id).state(), api::JobState::succeeded);
  settle();
  EXPECT_TRUE(runs(db_vm));
}

TEST_F(Collisions, ARunningVmRestartsAfterACrashWhileItsBackupIsFetched) {
  back_up(manifest("db", one_vm));
  const std::string id = begin_backup_job("/restore");
  cluster_.provider(cluster_.host_of_vm(db_vm).value()).crash(db_vm);
  pass(10s);
  EXPECT_TRUE(runs(db_vm));
  EXPECT_EQ(job(id).state(), api::JobState::running);
}

TEST_F(Collisions, AVmWhoseRestoreWasCanceledDoesNotStartEmptyUntilTheNextOne) {
  const std::uint64_t first = back_up(manifest("db", one_vm));
  purge();
  const std::string id = begin_backup_job("/restore");
  ask("POST", "/v1/jobs/" + id + "/cancel");
  EXPECT_EQ(end_of(id).state(), api::JobState::canceled);
  EXPECT_THAT(apply(manifest("db", one_vm)), HasSubstr("which gave it no data"));
  pass(20s);
  EXPECT_FALSE(runs(db_vm));
  EXPECT_EQ(end_of(begin_backup_job("/restore")).state(), api::JobState::succeeded);
  settle();
  EXPECT_EQ(data(db_vm).front(), first);
}

TEST_F(Collisions, AStopDuringARestoreKeepsTheResourceStopped) {
  back_up(manifest("db", one_vm));
  purge();
  const std::string id = begin_backup_job("/restore");
  ask("POST", "/v1/resources/db/stop");
  EXPECT_EQ(end_of(id).state(), api::JobState::succeeded);
  pass(20s);
  EXPECT_FALSE(runs(db_vm));
}

TEST_F(Collisions, AChangeOfTheDisksIsRefusedWithTheNameOfTheRestore) {
  back_up(manifest("db", one_vm));
  const std::string id = begin_backup_job("/restore");
  const std::string local = manifest("db", one_vm, "    disk_mode: local\n");
  for (const std::string& text : {local, manifest("db2", one_vm, "    renamed_from: db\n")}) {
    for (const char* route : {"/v1/plan", "/v1/apply"}) {
      const api::ApiResponse response = send("POST", route, applied(text).body);
      EXPECT_EQ(response.status, 409) << text;
      EXPECT_THAT(response.body, HasSubstr("the restore job " + id + " has not ended"));
    }
  }
  EXPECT_THAT(apply(manifest("db", one_vm)), HasSubstr("unchanged"));
}

TEST_F(Collisions, AStartNamesTheBackupThatReadsTheStoppedVm) {
  back_up(manifest("db", one_vm));
  for (const bool applies : {true, false}) {
    ask("POST", "/v1/resources/db/stop");
    settle();
    const std::string id = begin_backup_job("");
    await_state(id, jobs::RUNNING);
    EXPECT_THAT(applies ? apply(manifest("db", one_vm)) : ask("POST", "/v1/resources/db/start"),
                HasSubstr("the backup job " + id + " may fail"));
    (void)end_of(id);
  }
}

TEST_F(Collisions, ACanceledBackupIsNoProblem) {
  back_up(manifest("db", one_vm, "    backup: {repo: nas, every: 1d}\n"));
  pass(70s);
  const std::string id = begin_backup_job("");
  await_state(id, jobs::RUNNING);
  ask("POST", "/v1/jobs/" + id + "/cancel");
  EXPECT_EQ(end_of(id).state(), api::JobState::canceled);
  EXPECT_THAT(job(id).message(), Not(HasSubstr("failed")));
  EXPECT_THAT(ask("GET", "/v1/status"), Not(HasSubstr("canceled")));
  EXPECT_THAT(ask("GET", "/v1/events"), Not(HasSubstr("backup-failed")));
}

TEST_F(Collisions, AStalledSwitchSaysWhyAndCanBeCanceled) {
  back_up(manifest("db", one_vm));
  const std::string id = begin_backup_job("/restore");
  await_state(id, jobs::SWITCHING);
  ask("POST", "/v1/maintenance", R"({"on":true})");
  pass(1min);
  EXPECT_THAT(job(id).progress(), HasSubstr("maintenance"));
  ask("POST", "/v1/jobs/" + id + "/cancel");
  EXPECT_EQ(end_of(id).state(), api::JobState::canceled);
  const std::uint64_t last_write = model_.writes();
  ask("POST", "/v1/maintenance", "{}");
  settle();
  EXPECT_THAT(data(db_vm), testing::Contains(last_write));
}

TEST_F(Collisions, ARestoreWorksWithoutThePresentDisk) {
  const std::string text = manifest("db", one_vm, "    disk_mode: local\n");
  const std::uint64_t first = back_up(text);
  const HostId host = cluster_.host_of_vm(db_vm).value();
  ask("POST", "/v1/resources/db/stop");
  settle();
  cluster_.provider(host).disks().overlays.clear();
  pass(5s);
  apply(text);
  pass(10s);
  ASSERT_FALSE(runs(db_vm));
  EXPECT_EQ(end_of(begin_backup_job("/restore")).state(), api::JobState::succeeded);
  settle();
  EXPECT_EQ(data(db_vm).front(), first);
}

TEST_F(Collisions, ARestoreWorksWhileAPromotionKeepsFailing) {
  const std::string text = manifest("db", one_vm, "    disk_mode: replicated\n");
  const std::uint64_t first = back_up(text);
  const HostId host = cluster_.host_of_vm(db_vm).value();
  ask("POST", "/v1/resources/db/stop");
  settle();
  cluster_.provider(host).disks().overlays.clear();
  cluster_.provider({9 - host.value})
      .fail_next("promote-replica", {FailureKind::not_found, "its file is gone"}, 1000);
  pass(5s);
  apply(text);
  await([this] { return cluster_.open_plan().contains("failed 4 times"); });
  EXPECT_EQ(end_of(begin_backup_job("/restore")).state(), api::JobState::succeeded);
  await([this] { return runs(db_vm); });
  EXPECT_EQ(data(db_vm).front(), first);
}

TEST_F(Collisions, ARecoveryRepeatsNoRestoreAndNamesIt) {
  back_up(manifest("db", one_vm, "    disk_mode: local\n"));
  const std::string id = begin_backup_job("/restore");
  const std::string dry_run = recover_after([&] {
    EXPECT_EQ(end_of(id).state(), api::JobState::succeeded);
    settle();
  });
  EXPECT_THAT(dry_run, HasSubstr("the restore job " + id + " of db"));
  EXPECT_THAT(job(id).message(), HasSubstr("the cluster was recovered"));
  EXPECT_TRUE(runs(db_vm));
}

TEST_F(Collisions, ARecoveryRevivesNoSwitchThatWasCanceled) {
  back_up(manifest("db", one_vm, "    disk_mode: local\n"));
  const std::string id = begin_backup_job("/restore");
  await_state(id, jobs::SWITCHING);
  (void)recover_after([&] {
    ask("POST", "/v1/jobs/" + id + "/cancel");
    EXPECT_EQ(end_of(id).state(), api::JobState::canceled);
    settle();
  });
  EXPECT_TRUE(runs(db_vm));
}

TEST_F(Collisions, AVmThatHasMovedSinceTheRecoveredCatalogResumes) {
  apply(manifest("db", one_vm));
  settle();
  const HostId before = cluster_.host_of_vm(db_vm).value();
  (void)recover_after([&] {
    ask("POST", "/v1/instances/db-vm-1/migrate", "{}");
    settle();
  });
  EXPECT_NE(cluster_.host_of_vm(db_vm).value(), before);
  EXPECT_THAT(cluster_.open_plan(), IsEmpty());
}

TEST_F(Collisions, ARecoveryRepeatsNoResetOfASeat) {
  apply(
      "lab:\n  class: {ensure: running, ips: 10.8.0.10-20, image: mini.qcow2, roster: [ben], "
      "pool: [node4], disk_mode: local}\n");
  settle();
  const InstanceName seat = leader()->desired().find({"class"})->instances.front().name;
  model_.allow(seat, DiskData{});
  ask("POST", "/v1/resources/class/reimage", R"({"seats":["ben"]})");
  EXPECT_THAT(recover_after([this] { settle(); }), HasSubstr("the reset of " + seat.value));
  EXPECT_TRUE(runs(seat));
}

TEST_F(Collisions, ANewVmWaitsForTheAddressOfAnOldOneWhichStatusShows) {
  apply(manifest("db", one_vm));
  settle();
  ask("DELETE", "/v1/resources/db");
  apply(manifest("db", "data: {ip: 10.1.0.1, image: mini.qcow2, stateful: true}"));
  pass(2s);
  const std::string status = ask("GET", "/v1/status");
  EXPECT_THAT(status, HasSubstr("db-vm-1 still uses the address 10.1.0.1"));
  EXPECT_THAT(status, HasSubstr("no longer declared (db-vm-1)"));
  settle();
  EXPECT_TRUE(runs({"db-data-1"}));
  EXPECT_THAT(ask("GET", "/v1/status"), Not(HasSubstr("db-vm-1")));
}

// Without its replica, the old guest could not write, and would be powered off after minutes.
TEST_F(Collisions, AnApplyDuringADeletionLeavesTheOldVmItsReplicaUntilItHasStopped) {
  apply(manifest("db", one_vm));
  settle();
  ask("DELETE", "/v1/resources/db");
  pass(1s);
  apply(manifest("db", one_vm));
  pass(5s);
  EXPECT_THAT(ask("GET", "/v1/events"), Not(HasSubstr("close the replica")));
  settle();
  EXPECT_THAT(ask("GET", "/v1/events"), HasSubstr("retain a replica"));
}

TEST_F(Collisions, ANewVmWaitsForAnOldOneOnAHostWhoseAgentIsStopped) {
  apply(manifest("db", one_vm));
  settle();
  const HostId host = cluster_.host_of_vm(db_vm).value();
  cluster_.inject(fault::StopAgent{host});
  pass(10s);
  change_leader();
  ask("DELETE", "/v1/resources/db?purge=true");
  apply(manifest("db", "data: {ip: 10.1.0.1, image: mini.qcow2, stateful: true}"));
  pass(30s);
  EXPECT_THAT(cluster_.open_plan(), HasSubstr("db-vm-1 still uses the address"));
  cluster_.inject(fault::StartAgent{host});
  await([this] { return runs({"db-data-1"}); });
}

TEST_F(Collisions, TwoVmsCanSwapTheirAddresses) {
  const auto both = [](int first, int second) {
    return fmt::format(
        "generic:\n  a: {{ensure: running, vm: {{ip: 10.1.0.{}, image: mini.qcow2, stateful: "
        "true}}}}\n"
        "  b: {{ensure: running, vm: {{ip: 10.1.0.{}, image: mini.qcow2, stateful: true}}}}\n",
        first, second);
  };
  apply(both(1, 2));
  settle();
  apply(both(2, 1));
  settle();
  const InstanceName first{"a-vm-1"};
  EXPECT_THAT(cluster_.provider(cluster_.host_of_vm(first).value()).addresses(first),
              testing::Contains("10.1.0.2"));
}

TEST_F(Collisions, AnAddressStaysTakenThroughAStoppedAgentAndANewLeader) {
  apply(manifest("db", one_vm));
  settle();
  const HostId host = cluster_.host_of_vm(db_vm).value();
  cluster_.inject(fault::StopAgent{host});
  pass(10s);
  change_leader();
  apply(manifest("db", "vm: {ip: 10.1.0.2, image: mini.qcow2, stateful: true}"));
  apply(manifest("heir", one_vm));
  pass(30s);
  EXPECT_FALSE(runs({"heir-vm-1"}));
  cluster_.inject(fault::StartAgent{host});
  await([this] { return runs({"heir-vm-1"}); });
}

TEST_F(Collisions, AVmGivesUpItsFormerMacAddressBeforeAnotherStartsWithIt) {
  const auto with_mac = [](const std::string& name, int ip, int mac) {
    return manifest(name, fmt::format("vm: {{ip: 10.1.0.{}, image: mini.qcow2}}", ip),
                    fmt::format("    starting_mac_address: '52:54:00:00:00:0{}'\n", mac));
  };
  apply(with_mac("db", 1, 1));
  settle();
  apply(with_mac("db", 1, 2));
  apply(with_mac("heir", 2, 1));
  settle();
  EXPECT_TRUE(runs({"heir-vm-1"}));
  EXPECT_THAT(cluster_.provider(cluster_.host_of_vm(db_vm).value()).addresses(db_vm),
              testing::Contains("52:54:00:00:00:02"));
}

TEST_F(Collisions, AVmThatWasDeclaredBeforeItsRestoreDoesNotStartEmpty) {
  const std::uint64_t first = back_up(manifest("db", one_vm));
  purge();
  ask("POST", "/v1/maintenance", R"({"on":true})");
  apply(manifest("db", one_vm));
  const std::string id = begin_backup_job("/restore");
  ask("POST", "/v1/maintenance", "{}");
  pass(10s);
  EXPECT_FALSE(runs(db_vm));
  EXPECT_EQ(end_of(id).state(), api::JobState::succeeded);
  settle();
  EXPECT_EQ(data(db_vm).front(), first);
}

TEST_F(Collisions, ARestoreThatIsCanceledBetweenTwoVmsFailsAndStartsNone) {
  back_up(manifest("db", "vm: {ips: 10.1.0.1-2, image: mini.qcow2, stateful: true}",
                   "    disk_mode: local\n"));
  const InstanceName second{"db-vm-2"};
  const HostId host = cluster_.host_of_vm(second).value();
  ASSERT_NE(cluster_.host_of_vm(db_vm), host);
  const std::string id = begin_backup_job("/restore");
  await_state(id, jobs::SWITCHING);
  ask("POST", "/v1/maintenance", fmt::format(R"({{"on":true,"host":"node{}"}})", host.value));
  pass(1min);
  ask("POST", "/v1/jobs/" + id + "/cancel");
  EXPECT_EQ(end_of(id).state(), api::JobState::failed);
  EXPECT_THAT(job(id).message(), HasSubstr("only some VMs"));
  pass(20s);
  EXPECT_FALSE(runs(db_vm));
}

TEST_F(Collisions, ARecoveryRevivesNoRestoreOfARetainedDisk) {
  back_up(manifest("db", one_vm, "    disk_mode: local\n"));
  EXPECT_EQ(end_of(begin_backup_job("/restore")).state(), api::JobState::succeeded);
  settle();
  const std::string id = view_of<api::DisksView>(ask("GET", "/v1/disks")).disks(0).id();
  ask("POST", "/v1/disks/restore", fmt::format(R"({{"instance":"db-vm-1","id":"{}"}})", id));
  EXPECT_THAT(recover_after([] {}), HasSubstr("the restore of a disk of db-vm-1"));
}

class CollisionsAtLevel1 : public Collisions {
 protected:
  CollisionsAtLevel1() : Collisions(1) {}
};

// A host of the previous release may lead next, and its agentctl knows no `canceled`.
TEST_F(CollisionsAtLevel1, NothingNewIsStoredOrShownAndANewResourceIsStillHeld) {
  back_up(manifest("db", one_vm));
  purge();
  const std::string id = begin_backup_job("/restore");
  apply(manifest("db", one_vm));
  change_leader();
  pass(10s);
  EXPECT_FALSE(runs(db_vm));
  EXPECT_FALSE(leader()->jobs().records().at(id).has_claim());
  ask("POST", "/v1/jobs/" + id + "/cancel");
  EXPECT_EQ(end_of(id).state(), api::JobState::failed);
}

// Any change of the agents' timing moves the seeds that find a fault, so each search only begins
// at one that did. `tests/run clusters` shows that the seeds pass with the rules.
TEST(CollisionRuns, FindEachRuleThatIsSwitchedOffWithin500Seeds) {
  log::start(log::Level::error);
  const std::map<std::string, std::uint64_t> first_seeds{
      {"39-1", 14}, {"39-2", 34}, {"39-3", 3}, {"40", 43}};
  for (const auto& [rule, first] : first_seeds) {
    const auto finds_fault = [&](std::uint64_t seed) {
      CollisionRun schedule = collision_run_of(seed);
      schedule.cluster.mutations.set(static_cast<std::size_t>(*election::mutation_named(rule)));
      return std::ranges::any_of(run(schedule).failures, [&](const std::string& failure) {
        return failure.contains(rule == "40" ? "S2: " : "data: ");
      });
    };
    EXPECT_TRUE(std::ranges::any_of(std::views::iota(first, first + 500), finds_fault)) << rule;
  }
}

}  // namespace
}  // namespace cierzo::simulation::collisions_test
