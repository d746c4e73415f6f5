// Tests the snapshot jobs together with the planner, against one catalog and scripted hosts, in
// virtual time. There is a new leader before every step.
#include <gtest/gtest.h>

#include "agent/leader/snapshots/coordinator.hpp"
#include "agent/leader/snapshots/recovered.hpp"
#include "resources/desired/desired.hpp"
#include "resources/schema/type_parser.hpp"
#include "tests/support/virtual_executor.hpp"

namespace cierzo::snapshot_test {
namespace {

class SnapshotJobs : public ::testing::Test, PeerSender, CatalogWriter, EventSink, LeaderObserver {
 protected:
  SnapshotJobs() {
    const std::map<std::string, std::string> files = {
        {"type.yaml",
         "type: safe\nsummary: Data\nroles:\n  db: {count: 1.., stateful: true}\n"
         "  web: {count: 0..}\n"}};
    const Type type = read_type(files, "safe").type.value();
    resource_.name = {"shop"};
    resource_.type = "safe";
    resource_.type_digest = type.digest;
    resource_.roles[{"db"}].slots = {{"10.0.0.1", "a.qcow2", 1}};
    resource_.memory_kib = 1024;
    resource_.disk = Disk::replicated;
    catalog_.entries[type_key(type.digest)] = encode_type_files(files);
    for (std::uint32_t id = 1; id <= 2; ++id) {
      HostView& host = hosts_.emplace_back();
      host.id = {id};
      host.name = "node" + std::to_string(id);
      host.state = HostState::online;
      host.inventory_known = true;
      host.images["a.qcow2"] = "d";
      host.contents["a.qcow2"] = {};
      host.capabilities[Capability::replication] = "";
      host.capacity.memory_total_kib = host.capacity.memory_free_kib = 1 << 20;
      host.capacity.cpus_total = host.capacity.cpus_free = 8;
    }
    vm_.name = name_;
    vm_.host = {1};
    vm_.resource = resource_.name;
    vm_.presence = Presence::present;
    vm_.disk = Disk::replicated;
    vm_.incarnation = {{1, {1}}, 1};
    vm_.readiness = Readiness::ready;
    vm_.has_local_disk = true;
    vm_.primary.links = {{ReplicaLink::State::attached, 5}};
    Replica& replica = hosts_[1].replicas.emplace_back();
    replica.instance = name_;
    replica.resource = resource_.name;
    replica.generation = 5;
    replica.complete = true;
    DiskRecord record;
    record.instance = name_;
    record.resource = resource_.name;
    record.host = {1};
    record.incarnation = vm_.incarnation;
    record.local = true;
    record.replication = {ReplicationState::in_sync, 5, {2}, 0, 0, {{{2}, 5, true}}};
    change_leader();
    commit({store_disk_record(record)});
    declare();
    vm_.spec = desired_.list().at(0).instances.at(0).spec;
  }

  void declare() { commit({{resource_key(resource_.name), encode_record(resource_)}}); }
  ClusterState cluster() const {
    ClusterState state;
    state.desired = desired_.list();
    state.disk_records = desired_.disk_records();
    state.unreadable = desired_.unreadable();
    state.hosts = hosts_;
    state.observed = others_;
    state.observed.insert(state.observed.begin(), vm_);
    state.recovered = recovered_;
    state.action_failures = failures_;
    leader_->fill_cluster_state(state);
    return state;
  }
  void change_leader() {
    leader_.emplace(JobDependencies{executor_, *this, *this, *this, *this, desired_, "cluster",
                                    [] { return true; }, [this] { return cluster(); },
                                    [] { return std::int64_t{100'000'000}; },
                                    [] { return std::string("00000000"); }});
    commit({});
  }
  void commit(const std::vector<election::CatalogChange>& changes) {
    for (const auto& change : changes) {
      catalog_.entries.erase(change.key);
      if (change.value) catalog_.entries[change.key] = *change.value;
    }
    desired_.update(catalog_);
    leader_->catalog_changed(catalog_);
  }
  SnapshotHolder& holder(HostId host, std::uint64_t replica) {
    auto& holders = hosts_.at(host.value - 1).snapshot_holders;
    if (holders.empty()) holders.push_back({name_, replica, {}, false, "a.qcow2"});
    return holders.front();
  }

  // Like the leader, it sends no command before the record of its instance is stored.
  void carry_out(const Plan& planned) {
    for (const DiskRecord& record : planned.disk_records) commit({store_disk_record(record)});
    if (!planned.disk_records.empty()) return;
    for (const Action& action : planned.actions) {
      if (!only_instance_.empty() && action.instance != name_) {
        EXPECT_FALSE(std::holds_alternative<StopVm>(action.work)) << action.reason;
        continue;
      }
      actions_.push_back(action_name(action.work));
      if (std::holds_alternative<StopVm>(action.work)) {
        vm_.presence = Presence::absent;
        vm_.primary = {};
      } else if (actions_.back() == "inspect-replica") {
        hosts_[1].replicas.at(0).samples[""] = {};
      } else if (const auto* deletion = std::get_if<DeleteSnapshot>(&action.work)) {
        holder(action.on, deletion->replica).snapshots.erase(deletion->id);
      } else if (const auto* rollback = std::get_if<RollBackDisk>(&action.work)) {
        EXPECT_EQ(replication().state, ReplicationState::degraded);
        EXPECT_EQ(replication().promoted, 0U);
        if (rollback_fails_) ++failures_[action_key(name_, action.on, action.work)].count;
        if (!rollback_fails_) holder(action.on, 0).rolled_back = rollback->rollback;
      }
    }
  }
  void step() {
    change_leader();
    leader_->tick();
    executor_.run_for(std::chrono::milliseconds(500));
    ClusterState state = cluster();
    state.now = executor_.now() + std::chrono::hours(1);  // No failure is backing off.
    carry_out(plan(state));
  }
  void settle() {
    for (int i = 0; i < 10; ++i) step();
  }
  std::string submit(jobs::Kind kind, const std::string& name) {
    jobs::Job job = leader_->make_job("0000000" + std::to_string(++ids_), kind);
    job.set_resource("shop");
    job.set_only_instance(only_instance_);
    job.set_user("alice");
    if (kind != jobs::SNAPSHOT)
      *job.mutable_snapshot()->mutable_target() = *leader_->snapshots().find("shop", name);
    if (kind != jobs::SNAPSHOT_DELETE)
      job.mutable_snapshot()->mutable_taken()->set_name(kind == jobs::SNAPSHOT ? name : "");
    commit({{job_key(job.id()), job.SerializeAsString()}});
    return job.id();
  }
  // Returns the job as soon as it has ended, or after 20 steps.
  jobs::Job run(jobs::Kind kind, const std::string& name) {
    const std::string id = submit(kind, name);
    for (int i = 0; i < 20 && !has_ended(leader_->records().at(id).state()); ++i) step();
    return leader_->records().at(id);
  }
  std::vector<std::string> names() const {
    std::vector<std::string> found;
    for (const jobs::Snapshot* snapshot : leader_->snapshots().list(""))
      found.push_back(snapshot->name());
    return found;
  }
  const ReplicationRecord& replication() const {
    return desired_.disk_records().at(name_).replication;
  }
  bool has_sent(const std::string& action) const {
    return std::ranges::count(actions_, action) > 0;
  }

  using Names = std::vector<std::string>;
  const InstanceName name_{"shop-db-1"};
  VirtualExecutor executor_;
  election::Catalog catalog_;
  Desired desired_;
  Resource resource_;
  std::vector<HostView> hosts_;
  Observed vm_;
  std::vector<Observed> others_;
  std::optional<Recovered> recovered_;
  std::map<ActionKey, Failure> failures_;
  std::optional<JobCoordinator> leader_;
  std::vector<std::string> actions_;
  std::string only_instance_;
  bool replica_fails_ = false, rollback_fails_ = false;

 private:
  bool send(HostId to, const PeerMessage& sent) override {
    jobs::Message message, reply;
    message.ParseFromString(std::get<JobMessage>(sent).bytes);
    if (message.has_cancel()) return true;
    const std::string id = message.has_start() ? message.start().id() : message.poll();
    if (message.has_start()) {
      const jobs::Task& task = message.start();
      const bool fails = replica_fails_ && task.part().replica() != 0;
      EXPECT_TRUE(tasks_.emplace(id, fails ? jobs::FAILED : jobs::SUCCEEDED).second);
      if (!fails) holder(to, task.part().replica()).snapshots[task.snapshot()].volumes.insert("");
    }
    reply.mutable_status()->set_id(id);
    reply.mutable_status()->set_state(value_or(tasks_, id, jobs::STATE_UNSPECIFIED));
    executor_.post([this, to, reply] { leader_->received(to, {reply.SerializeAsString()}); });
    return true;
  }
  void write(std::vector<election::CatalogChange> changes, WriteDone done) override {
    commit(changes);
    done(WriteOutcome::committed, "");
  }
  void change_members(std::vector<election::Member>, HostId, WriteDone) override {}
  void confirm_lost(const std::vector<HostId>&, bool, WriteDone) override {}
  bool is_writing() const override { return false; }
  void add(const std::string&, const std::string&, const std::string&) override {}

  std::map<std::string, jobs::State> tasks_;
  int ids_ = 0;
};

TEST_F(SnapshotJobs, TheDiskAndItsReplicaGetASnapshotThatThePlannerKeeps) {
  const jobs::Job job = run(jobs::SNAPSHOT, "a");
  EXPECT_EQ(job.message(), "snapshot a of shop is complete");
  EXPECT_TRUE(job.warnings().empty());
  settle();
  EXPECT_EQ(names(), Names{"a"});
  EXPECT_TRUE(holder({1}, 0).snapshots.contains(job.id()));
  EXPECT_TRUE(holder({2}, 5).snapshots.contains(job.id()));
  EXPECT_EQ(run(jobs::SNAPSHOT, "a").message(),
            "snapshot a of shop failed: shop already has a snapshot a");
}

TEST_F(SnapshotJobs, ASnapshotThatAReplicaHasMissedIsDeletedFromTheDisk) {
  resource_.ensure = Ensure::stopped;
  declare();
  settle();
  replica_fails_ = true;
  EXPECT_EQ(run(jobs::SNAPSHOT, "a").state(), jobs::FAILED);
  settle();
  EXPECT_TRUE(names().empty());
  EXPECT_TRUE(has_sent("delete-snapshot"));
  EXPECT_TRUE(holder({1}, 0).snapshots.empty());
}

TEST_F(SnapshotJobs, AnOfflineHostDeletesItsCopyLaterAndANewSnapshotOfThatNameIsAnother) {
  resource_.ensure = Ensure::stopped;
  declare();
  settle();
  const std::string first = run(jobs::SNAPSHOT, "a").id();
  hosts_[1].state = HostState::lost;
  const jobs::Job deletion = run(jobs::SNAPSHOT_DELETE, "a");
  ASSERT_EQ(deletion.warnings_size(), 1);
  EXPECT_EQ(deletion.warnings(0),
            "its copy for shop-db-1 on node2 is deleted later: that host is offline");
  const jobs::Job second = run(jobs::SNAPSHOT, "a");
  ASSERT_EQ(second.warnings_size(), 1);
  EXPECT_EQ(second.warnings(0),
            "shop-db-1: it is only on node1, so it does not survive a failover or a live migration "
            "to node2");
  EXPECT_TRUE(holder({2}, 5).snapshots.contains(first));
  hosts_[1].state = HostState::online;
  settle();
  EXPECT_TRUE(holder({2}, 5).snapshots.empty());
  EXPECT_TRUE(holder({1}, 0).snapshots.contains(second.id()));
}

TEST_F(SnapshotJobs, ARecoveredClusterDeletesNoSnapshotThatItDoesNotKnow) {
  resource_.ensure = Ensure::stopped;
  declare();
  settle();
  holder({1}, 0).snapshots["0000000f"].volumes.insert("");
  recovered_ = Recovered{{9, {1}}, {}};
  settle();
  EXPECT_FALSE(has_sent("delete-snapshot"));
}

TEST_F(SnapshotJobs, AHostThatWasMissingAtTheApplyAfterARecoveryKeepsItsSnapshots) {
  resource_.ensure = Ensure::stopped;
  declare();
  settle();
  recovered_ = Recovered{{0, {1}}, {}};
  hosts_[0].inventory_known = false;
  commit(adopt_recovered_snapshots(desired_.list().at(0), cluster(), 0));
  recovered_->settled.insert(resource_.name);
  hosts_[0].inventory_known = true;
  holder({1}, 0).snapshots["0000000f"].volumes.insert("");
  settle();
  EXPECT_FALSE(has_sent("delete-snapshot"));
  leader_->after_plan(cluster(), {});
  leader_->tick();
  executor_.run_for(std::chrono::milliseconds(500));
  ASSERT_EQ(names(), Names{"recovered-0000000f"});
  EXPECT_TRUE(read_unsearched_hosts(catalog_).empty());
  run(jobs::SNAPSHOT_DELETE, "recovered-0000000f");
  EXPECT_TRUE(holder({1}, 0).snapshots.empty());
}

TEST_F(SnapshotJobs, AHostIsNotSearchedForSnapshotsBeforeItsHypervisorAnswers) {
  recovered_ = Recovered{{0, {1}}, {}};
  hosts_[0].inventory_known = false;
  commit(adopt_recovered_snapshots(desired_.list().at(0), cluster(), 0));
  recovered_->settled.insert(resource_.name);
  const auto search = [this] {
    leader_->after_plan(cluster(), {});
    leader_->tick();
    executor_.run_for(std::chrono::milliseconds(500));
  };
  // The first report after a boot has the disks, but no snapshots.
  hosts_[0].inventory_known = true;
  hosts_[0].hypervisor_answers = false;
  search();
  EXPECT_FALSE(read_unsearched_hosts(catalog_).empty());
  hosts_[0].hypervisor_answers = true;
  holder({1}, 0).snapshots["0000000f"].volumes.insert("");
  search();
  ASSERT_EQ(names(), Names{"recovered-0000000f"});
}

TEST_F(SnapshotJobs, ARollbackKeepsAnUndoSnapshotAndStartsNoVmBeforeItHasFinished) {
  run(jobs::SNAPSHOT, "a");
  actions_.clear();
  const jobs::Job job = run(jobs::SNAPSHOT_ROLLBACK, "a");
  EXPECT_EQ(job.message(),
            "rollback of shop to snapshot a is complete; to undo it, run: agentctl snapshot "
            "rollback shop undo-1");
  EXPECT_EQ(names(), (Names{"a", "undo-1"}));
  EXPECT_TRUE(holder({2}, 5).snapshots.contains(job.id()));
  settle();
  EXPECT_TRUE(has_sent("start"));
  EXPECT_LT(std::ranges::find(actions_, "roll-back-disk"), std::ranges::find(actions_, "start"));
}

TEST_F(SnapshotJobs, ARollbackWaitsForALostHostAndPromotesNoReplicaFromBeforeIt) {
  run(jobs::SNAPSHOT, "a");
  const std::string id = submit(jobs::SNAPSHOT_ROLLBACK, "a");
  for (int i = 0; i < 20 && !has_sent("roll-back-disk"); ++i) step();
  holder({1}, 0).rolled_back.clear();
  hosts_[0].state = HostState::lost;
  settle();
  EXPECT_EQ(leader_->records().at(id).state(), jobs::SWITCHING);
  EXPECT_FALSE(has_sent("promote-replica"));
  EXPECT_FALSE(has_sent("start"));
  hosts_[0].state = HostState::online;
  settle();
  EXPECT_EQ(leader_->records().at(id).state(), jobs::SUCCEEDED);
}

TEST_F(SnapshotJobs, ARollbackOfDisksWaitsWhileItsResourceIsUnreadable) {
  run(jobs::SNAPSHOT, "a");
  const std::string id = submit(jobs::SNAPSHOT_ROLLBACK, "a");
  for (int i = 0; i < 20 && leader_->records().at(id).state() != jobs::SWITCHING; ++i) step();
  commit({{resource_key(resource_.name), "damaged"}});
  settle();
  EXPECT_EQ(leader_->records().at(id).state(), jobs::SWITCHING);
  EXPECT_EQ(names(), (Names{"a", "undo-1"}));
  declare();
  settle();
  EXPECT_EQ(leader_->records().at(id).state(), jobs::SUCCEEDED);
}

TEST_F(SnapshotJobs, ARollbackThatFailsLeavesTheResourceStopped) {
  run(jobs::SNAPSHOT, "a");
  rollback_fails_ = true;
  EXPECT_EQ(run(jobs::SNAPSHOT_ROLLBACK, "a").state(), jobs::FAILED);
  settle();
  EXPECT_EQ(desired_.resources().at({"shop"}).resource->ensure, Ensure::stopped);
  EXPECT_FALSE(has_sent("start"));
}

TEST_F(SnapshotJobs, TheRollbackOfOneInstanceStopsNoOtherEvenIfItFails) {
  run(jobs::SNAPSHOT, "a");
  resource_.roles[{"web"}].slots = {{"10.0.0.2", "a.qcow2", 1}};
  declare();
  Observed& web = others_.emplace_back(vm_);
  web.name = {"shop-web-1"};
  web.spec = find_instance(desired_.list().at(0), web.name.value)->spec;
  only_instance_ = name_.value;
  EXPECT_EQ(run(jobs::SNAPSHOT_ROLLBACK, "a").message(),
            "rollback of shop-db-1 to snapshot a is complete; to undo it, run: agentctl snapshot "
            "rollback shop-db-1 undo-1");
  EXPECT_EQ(leader_->snapshots().find("shop", "undo-1")->only_instance(), name_.value);
  rollback_fails_ = true;
  EXPECT_EQ(run(jobs::SNAPSHOT_ROLLBACK, "a").state(), jobs::FAILED);
  EXPECT_EQ(desired_.resources().at({"shop"}).resource->ensure, Ensure::running);
  EXPECT_TRUE(desired_.stopped_instances().contains(name_));
}

TEST_F(SnapshotJobs, AStatelessDiskThatIsHalfRolledBackFailsTheRollback) {
  const std::string snapshot = run(jobs::SNAPSHOT, "a").id();
  const std::string id = submit(jobs::SNAPSHOT_ROLLBACK, "a");
  for (int i = 0; i < 20 && !has_sent("roll-back-disk"); ++i) step();

  const InstanceName web{"shop-web-1"};
  resource_.roles[{"web"}].slots = {{"10.0.0.2", "a.qcow2", 1}};
  declare();
  others_.emplace_back(vm_).name = web;
  SnapshotHolder half = holder({1}, 0);
  half.instance = web;
  half.rolled_back.clear();
  half.is_rolling_back = true;
  hosts_[0].snapshot_holders.push_back(half);
  failures_[action_key(web, {1}, RollBackDisk{id, snapshot})].count = 3;
  jobs::Job job = leader_->records().at(id);
  job.add_parts()->set_instance(web.value);
  commit({{job_key(id), job.SerializeAsString()}});
  step();
  EXPECT_EQ(leader_->records().at(id).state(), jobs::FAILED);
  EXPECT_NE(leader_->records().at(id).message().find("shop-web-1 was not rolled back: on node1"),
            std::string::npos);
}

TEST_F(SnapshotJobs, ARollbackWithoutItsUndoSnapshotChangesNothing) {
  run(jobs::SNAPSHOT, "a");
  replica_fails_ = true;
  const jobs::Job job = run(jobs::SNAPSHOT_ROLLBACK, "a");
  EXPECT_TRUE(job.message().ends_with("No disk was rolled back")) << job.message();
  settle();
  EXPECT_FALSE(has_sent("roll-back-disk"));
  EXPECT_TRUE(has_sent("start"));
}

TEST_F(SnapshotJobs, ARollbackPromotesTheReplicaIfOnlyThatHasTheSnapshot) {
  run(jobs::SNAPSHOT, "a");
  holder({1}, 0).snapshots.clear();
  run(jobs::SNAPSHOT_ROLLBACK, "a");
  EXPECT_EQ(replication().state, ReplicationState::promoting);
  EXPECT_TRUE(has_sent("promote-replica"));
  EXPECT_FALSE(has_sent("roll-back-disk"));
}

TEST_F(SnapshotJobs, AChangedImageIsRefusedBeforeAnyVmStops) {
  run(jobs::SNAPSHOT, "a");
  holder({1}, 0).image = holder({2}, 5).image = "old.qcow2";
  const jobs::Job job = run(jobs::SNAPSHOT_ROLLBACK, "a");
  EXPECT_TRUE(job.hint().ends_with("agentctl rollback shop --revision 0")) << job.hint();
  EXPECT_FALSE(has_sent("stop"));
}

TEST_F(SnapshotJobs, SnapshotsGoWithTheirResource) {
  run(jobs::SNAPSHOT, "a");
  resource_.ensure = Ensure::absent;
  declare();
  step();
  EXPECT_TRUE(names().empty());
}

}  // namespace
}  // namespace cierzo::snapshot_test
