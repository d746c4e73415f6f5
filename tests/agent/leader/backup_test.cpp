// Tests the backup jobs of successive leaders against one catalog and scripted hosts, in virtual
// time.
#include <gtest/gtest.h>

#include "agent/leader/backup/assignment.hpp"
#include "agent/leader/backup/coordinator.hpp"
#include "resources/schema/type_parser.hpp"
#include "tests/support/virtual_executor.hpp"

namespace cierzo::backup_test {
namespace {

using namespace std::chrono_literals;

const std::map<std::string, std::string> vault_files = {
    {"type.yaml", "type: vault\nsummary: Data\nroles:\n  db: {count: 1.., stateful: true}\n"}};

class BackupJobs : public ::testing::Test, PeerSender, CatalogWriter, EventSink, LeaderObserver {
 protected:
  BackupJobs() {
    const Type type = read_type(vault_files, "vault").type.value();
    resource_.name = {"shop"};
    resource_.type = "vault";
    resource_.type_digest = type.digest;
    resource_.roles[{"db"}].slots = {{"10.0.0.1", "a.qcow2", 1}};
    resource_.memory_kib = 1024;
    resource_.backup = BackupPolicy{"nas", 3600};
    catalog_.entries[type_key(type.digest)] = encode_type_files(vault_files);
    backup::Repository repository;
    repository.set_name("nas");
    catalog_.entries[repository_key("nas")] = repository.SerializeAsString();
    host_.id = {1};
    host_.name = "node1";
    host_.state = HostState::online;
    host_.inventory_known = true;
    host_.images["a.qcow2"] = "d";
    host_.capacity.memory_total_kib = host_.capacity.memory_free_kib = 1 << 20;
    host_.capacity.cpus_total = host_.capacity.cpus_free = 8;
    add_vm("shop-db-1");
    declare();
  }

  void add_vm(const std::string& name) {
    Observed& vm = vms_.emplace_back();
    vm.name = {name};
    vm.host = host_.id;
    vm.presence = Presence::present;
    vm.incarnation = {{1, {1}}, 1};
    vm.readiness = Readiness::ready;
    vm.has_local_disk = true;
  }
  // Declares a second VM, in a cluster that may make incomplete backups.
  void declare_two_vms() {
    catalog_.entries[election::format_level_key] = "2";
    resource_.roles[{"db"}].slots.push_back({"10.0.0.2", "a.qcow2", 2});
    add_vm("shop-db-2");
    declare();
  }
  void declare() {
    catalog_.entries[resource_key(resource_.name)] = encode_record(resource_);
    change_leader();
  }
  ClusterState cluster() const {
    ClusterState state;
    state.desired = desired_.list();
    state.disk_records = desired_.disk_records();
    state.unreadable = desired_.unreadable();
    state.hosts = {host_};
    state.observed = vms_;
    state.now = executor_.now();
    return state;
  }
  void change_leader() {
    leader_.emplace(JobDependencies{executor_, *this, *this, *this, *this, desired_, "cluster",
                                    [] { return true; }, [this] { return cluster(); },
                                    [this] { return epoch_ + executor_.now() / 1s; },
                                    [this] { return std::to_string(++ids_); }});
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
  // With `churn`, there is a new leader before every tick.
  void run_for(Duration duration, bool churn = false) {
    const Duration step = duration > 10min ? 5s : 500ms;
    for (const Time end = executor_.now() + duration; executor_.now() < end;) {
      if (churn) change_leader();
      leader_->tick();
      executor_.run_for(step);
    }
  }
  int started(jobs::Kind kind) const {
    return static_cast<int>(std::ranges::count(started_, kind, &jobs::Task::kind));
  }
  backup::History history() const { return leader_->backups().records().histories.at("shop"); }

  void run_by_hand(jobs::Kind kind, const std::string& repository, const std::string& id = {}) {
    jobs::Job job =
        leader_->backups().make_job("hand" + std::to_string(++ids_), kind, "shop", repository);
    job.set_user("alice");
    if (!id.empty()) job.mutable_backup()->set_id(id);
    commit({{job_key(job.id()), job.SerializeAsString()}});
    run_for(task_takes_ + 2s);
  }
  void request_restore() {
    resource_.backup.reset();
    declare();
    jobs::Job job = leader_->backups().make_job("restore", jobs::RESTORE, "shop", "nas");
    job.set_user("alice");
    for (const Observed& vm : vms_) {
      job.add_parts()->set_instance(vm.name.value);
      job.mutable_parts()->rbegin()->set_disk_id("id-" + vm.name.value);
    }
    commit({{job_key(job.id()), job.SerializeAsString()}});
  }
  void report_fetched(const std::string& instance) {
    RetainedDisk& disk = host_.retained.emplace_back();
    disk.id = "id-" + instance;
    disk.instance = {instance};
    disk.image = "a.qcow2";
  }
  void end_switchover() {
    for (const Observed& vm : vms_) commit({{"disk/" + vm.name.value, std::nullopt}});
    run_for(2s);
  }
  jobs::Job restore_job() const { return leader_->records().at("restore"); }
  Ensure ensure() const { return desired_.resources().at({"shop"}).resource->ensure; }

  VirtualExecutor executor_;
  election::Catalog catalog_;
  Desired desired_;
  Resource resource_;
  HostView host_;
  std::vector<Observed> vms_;
  std::optional<JobCoordinator> leader_;
  std::int64_t epoch_ = 100'000'000;  // The wall clock when the test begins.
  // The host.
  std::map<std::string, Time> tasks_;  // When each one ends.
  std::vector<jobs::Task> started_;
  std::vector<std::string> canceled_, hooks_;
  std::map<std::string, std::string> errors_;  // These tasks fail at once.
  Duration task_takes_ = 20s, cleanup_takes_ = 0s;
  std::uint64_t free_memory_kib_ = 0;
  bool fails_ = false, silent_ = false, damaged_ = false;

 private:
  bool send(HostId to, const PeerMessage& sent) override {
    jobs::Message message, reply;
    message.ParseFromString(std::get<JobMessage>(sent).bytes);
    if (message.has_cancel() && !std::ranges::contains(canceled_, message.cancel())) {
      canceled_.push_back(message.cancel());
      if (tasks_.contains(message.cancel()))
        tasks_[message.cancel()] = executor_.now() + cleanup_takes_;
    }
    free_memory_kib_ = message.free_memory_kib();
    if (silent_ || message.has_cancel()) return true;
    const std::string id = message.has_start() ? message.start().id() : message.poll();
    if (message.has_start() && tasks_.emplace(id, executor_.now() + task_takes_).second)
      started_.push_back(message.start());
    jobs::Status& status = *reply.mutable_status();
    status.set_id(id);
    if (tasks_.contains(id)) {
      status.set_state(executor_.now() < tasks_[id] ? jobs::RUNNING
                       : fails_                     ? jobs::FAILED
                                                    : jobs::SUCCEEDED);
      status.add_backups()->set_time(7);
      status.mutable_backups(0)->set_verification_failed(damaged_);
      for (const jobs::Task& task : started_) {
        if (task.id() != id) continue;
        status.mutable_backups(0)->set_id(task.backup());
        *status.mutable_missing() = task.missing();
      }
      if (errors_.contains(id)) {
        status.set_state(jobs::FAILED);
        status.set_message(errors_[id]);
      }
    }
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
  void backup_failed(const std::string&, const std::string& text) override {
    hooks_.push_back(text);
  }

  int ids_ = 0;
};

TEST_F(BackupJobs, LeaderChangesNeitherSkipNorDoubleARun) {
  run_for(3h + 30min, true);
  EXPECT_EQ(started(jobs::BACKUP), 4);
  EXPECT_EQ(started(jobs::PRUNE), 4);
  EXPECT_TRUE(hooks_.empty());
}

TEST_F(BackupJobs, EveryLeaderTellsTheHostOfAGuestThatStayedFrozen) {
  run_for(1min);
  EXPECT_FALSE(started_.at(0).part().stayed_frozen());
  commit({{stayed_frozen_key({"shop-db-1"}), ""}});
  change_leader();
  started_.clear();
  run_by_hand(jobs::BACKUP, "nas");
  const auto task = std::ranges::find(started_, jobs::BACKUP, &jobs::Task::kind);
  ASSERT_NE(task, started_.end());
  EXPECT_TRUE(task->part().stayed_frozen());
}

TEST_F(BackupJobs, TheBackupOfOneInstanceIsNotTheLastBackupOfItsResource) {
  resource_.roles[{"db"}].slots.push_back({"10.0.0.2", "a.qcow2", 2});
  add_vm("shop-db-2");
  declare();
  run_for(2min);
  const std::string whole = history().last_id();
  ASSERT_NE(whole, "");
  started_.clear();
  vms_.front().run = RunState::paused;  // It does not hold the other one up.
  jobs::Job job = leader_->backups().make_job("partial", jobs::BACKUP, "shop", "nas");
  job.set_user("alice");
  job.set_only_instance("shop-db-2");
  commit({{job_key(job.id()), job.SerializeAsString()}});
  run_for(1min, true);
  EXPECT_EQ(leader_->records().at(job.id()).state(), jobs::SUCCEEDED);
  ASSERT_EQ(started_.size(), 1U);
  EXPECT_EQ(started_.front().part().instance(), "shop-db-2");
  EXPECT_EQ(started_.front().only_instance(), "shop-db-2");
  EXPECT_EQ(history().last_id(), whole);
  ASSERT_EQ(history().saved_size(), 2);
  EXPECT_EQ(history().saved(0).at(), history().last_at());
  EXPECT_GT(history().saved(1).at(), history().last_at());
}

TEST_F(BackupJobs, RunsThatWereMissedWithoutALeaderAreMadeUpOnce) {
  run_for(1min);
  executor_.run_for(5h);
  run_for(5min, true);
  EXPECT_EQ(started(jobs::BACKUP), 2);
}

TEST_F(BackupJobs, ATimeOfDayIsKeptThroughLeaderChangesAndMadeUpOnce) {
  const std::int64_t one_in_madrid = 1767571200;
  epoch_ = one_in_madrid - executor_.now() / 1s;
  resource_.backup = BackupPolicy{"nas", 86400, 0, {}, {}, {"02:00"}, "Europe/Madrid"};
  declare();
  run_for(59min, true);
  EXPECT_EQ(started(jobs::BACKUP), 0);
  run_for(20min, true);
  ASSERT_EQ(started(jobs::BACKUP), 1);
  EXPECT_NEAR(static_cast<double>(started_.front().time() - one_in_madrid), 3600, 15);
  executor_.run_for(3 * 24h + 5h);
  run_for(5min, true);
  EXPECT_EQ(started(jobs::BACKUP), 2);

  resource_.backup->at = {"07:24"};  // It has passed since that backup, but was not missed.
  run_for(3min);
  declare();
  run_for(2min);
  EXPECT_EQ(started(jobs::BACKUP), 2);
}

TEST_F(BackupJobs, OneFullBackupFollowsAFailedVerification) {
  run_for(1min);
  fails_ = damaged_ = true;
  run_by_hand(jobs::VERIFY, "nas");
  fails_ = damaged_ = false;
  run_by_hand(jobs::BACKUP, "nas");
  EXPECT_NE(started_.back().full_reason(), "");
  run_by_hand(jobs::BACKUP, "nas");
  EXPECT_EQ(started_.back().full_reason(), "");
}

TEST_F(BackupJobs, ALineageEndsWithTheDataOfItsResource) {
  const auto lineage_after = [this](Duration duration) {
    run_for(duration);
    EXPECT_EQ(started_.back().kind(), jobs::PRUNE);
    return started_.back().lineage();
  };
  const std::string first = lineage_after(2min);
  EXPECT_EQ(lineage_after(1h), first);
  DiskRecord record;
  record.instance = {"shop-db-1"};
  record.resource = {"shop"};
  record.abandoned = true;
  commit({store_disk_record(record)});
  commit({{"disk/shop-db-1", std::nullopt}});
  const std::string second = lineage_after(1h);
  EXPECT_NE(second, first);
  for (const Ensure wanted : {Ensure::absent, Ensure::running}) {
    resource_.ensure = wanted;
    commit({{resource_key(resource_.name), encode_record(resource_)}});
  }
  EXPECT_NE(lineage_after(1h), second);
}

TEST_F(BackupJobs, AVerificationReceivesTheCurrentFreeMemory) {
  resource_.backup->verify = 7 * 86400;
  declare();
  run_for(50s);
  const std::uint64_t before = free_memory_kib_;
  host_.capacity.memory_total_kib = host_.capacity.memory_free_kib = 4096;
  run_for(1s);
  EXPECT_LT(free_memory_kib_, before);
}

TEST_F(BackupJobs, AFailureIsReportedAndRetriedAndNeverCounts) {
  fails_ = true;
  run_for(40s);
  EXPECT_EQ(hooks_.size(), 1U);
  EXPECT_EQ(history().last_at(), 0);
  EXPECT_EQ(started(jobs::PRUNE), 0);
  fails_ = false;
  run_for(1min);
  EXPECT_EQ(started(jobs::BACKUP), 2);
  EXPECT_EQ(history().backup_error(), "");
}

TEST_F(BackupJobs, ACanceledJobEndsOnlyOnceItsHostHasCleanedUp) {
  cleanup_takes_ = 10s;
  run_for(5s);
  const std::string id = leader_->ordered_ids().back();
  leader_->cancel(leader_->records().at(id), "it was canceled");
  run_for(8s);
  EXPECT_EQ(leader_->progress(leader_->records().at(id)).message(),
            "waiting: node1 is still cleaning up");
  run_for(4s);
  EXPECT_EQ(leader_->records().at(id).state(), jobs::FAILED);
}

TEST_F(BackupJobs, TheHostOfAFailedJobRemovesItsStaleLocksOnceFromLevel2On) {
  run_for(5s);
  tasks_.clear();
  run_for(10s);
  EXPECT_EQ(started(jobs::UNLOCK), 0) << "an older host would remove all locks";
  commit({{election::format_level_key, "2"}});
  run_for(5min);
  ASSERT_EQ(started(jobs::UNLOCK), 1);
  EXPECT_TRUE(std::ranges::find(started_, jobs::UNLOCK, &jobs::Task::kind)->keeps_live_locks());
}

TEST_F(BackupJobs, AJobFailsWhenItsHostForgetsItOrFallsSilent) {
  run_for(5s);
  tasks_.clear();
  run_for(35s);
  silent_ = true;
  run_for(25s);
  ASSERT_EQ(hooks_.size(), 2U);
  EXPECT_TRUE(hooks_[0].ends_with("on node1: the agent was restarted")) << hooks_[0];
  EXPECT_TRUE(hooks_[1].ends_with("no response for 20 s")) << hooks_[1];
}

TEST_F(BackupJobs, ABackupWaitsWhileTheReplicaIsCopied) {
  vms_[0].primary.links = {{ReplicaLink::State::copying, 1}};
  run_for(1min);
  EXPECT_EQ(started(jobs::BACKUP), 0);
  vms_[0].primary.links = {{ReplicaLink::State::attached, 1}};
  run_for(2s);
  EXPECT_EQ(started(jobs::BACKUP), 1);
}

TEST_F(BackupJobs, AVerificationFollowsTheFirstBackupAndIsCanceledForAVm) {
  resource_.backup->verify = 7 * 86400;
  declare();
  run_for(50s);
  ASSERT_EQ(started(jobs::VERIFY), 1);
  Plan plan;
  plan.blocked.push_back({{"other-vm-1"}, false, {ReasonCode::insufficient_capacity, "no memory"}});
  leader_->after_plan(cluster(), plan);
  run_for(1s);
  EXPECT_EQ(canceled_.size(), 1U);
  EXPECT_EQ(history().verified_at(), 0);
  run_for(2h);
  EXPECT_EQ(started(jobs::VERIFY), 2);
  EXPECT_EQ(history().verified_at(), 7);
}

TEST_F(BackupJobs, NoDiskIsSwitchedUntilAllAreFetchedAndThenWithAllVmsStopped) {
  resource_.roles[{"db"}].slots.push_back({"10.0.0.2", "a.qcow2", 2});
  add_vm("shop-db-2");
  request_restore();
  report_fetched("shop-db-1");
  run_for(40s, true);
  EXPECT_TRUE(desired_.disk_records().empty());
  EXPECT_EQ(ensure(), Ensure::running);
  report_fetched("shop-db-2");
  run_for(2s, true);
  EXPECT_EQ(desired_.disk_records().at({"shop-db-2"}).restore, "id-shop-db-2");
  EXPECT_EQ(ensure(), Ensure::stopped);
  host_.retained.clear();
  end_switchover();
  EXPECT_EQ(restore_job().state(), jobs::SUCCEEDED);
  EXPECT_EQ(ensure(), Ensure::running);
  EXPECT_EQ(started(jobs::RESTORE), 2);
}

TEST_F(BackupJobs, ARestoreThatThePlannerCancelsHasFailed) {
  request_restore();
  report_fetched("shop-db-1");
  run_for(30s);
  ASSERT_EQ(restore_job().state(), jobs::SWITCHING);
  end_switchover();
  EXPECT_EQ(restore_job().state(), jobs::FAILED);
}

TEST_F(BackupJobs, ARestoreWhoseDriveIsNoLongerMountedHasFailed) {
  request_restore();
  report_fetched("shop-db-1");
  run_for(30s);
  host_.retained.clear();
  host_.capacity.classes.emplace_back().problem = "it is not mounted";
  end_switchover();
  EXPECT_EQ(restore_job().state(), jobs::FAILED);
  EXPECT_NE(restore_job().message().find("it is not mounted"), std::string::npos);
}

TEST_F(BackupJobs, ARestoreSucceedsAlthoughAnotherDriveIsNotMounted) {
  request_restore();
  report_fetched("shop-db-1");
  run_for(30s);
  host_.retained.clear();
  host_.capacity.classes.push_back({"archive"});
  host_.capacity.classes.back().problem = "it is not mounted";
  end_switchover();
  EXPECT_EQ(restore_job().state(), jobs::SUCCEEDED);
}

TEST_F(BackupJobs, VolumesAreNotFetchedToAHostWithoutTheirRootDisk) {
  ClusterState state = cluster();
  state.hosts.emplace_back(host_).id = {2};
  state.hosts[0].maintenance = true;
  jobs::Job job = leader_->backups().make_job("job", jobs::RESTORE, "shop", "nas");
  job.add_parts()->set_instance("shop-db-1");
  job.mutable_parts(0)->set_volumes_only(true);
  const Assignment assignment = assign_job(state, job);
  EXPECT_TRUE(assignment.permanent);
  EXPECT_TRUE(
      assignment.wait_reason.ends_with("end the maintenance first: agentctl maintenance off"))
      << assignment.wait_reason;
}

TEST_F(BackupJobs, ANewLeaderTakesAVeryLateBackupForAJumpOfTheClock) {
  run_for(1min);
  const auto before = history().clock_epoch();
  epoch_ += 20 * 86400;
  change_leader();
  run_for(1min);
  EXPECT_NE(history().clock_epoch(), before);
}

TEST_F(BackupJobs, AFailedRestoreStartsTheResourceThatItHasStopped) {
  resource_.roles[{"db"}].slots.push_back({"10.0.0.2", "a.qcow2", 2});
  add_vm("shop-db-2");
  request_restore();
  report_fetched("shop-db-1");
  report_fetched("shop-db-2");
  run_for(40s);
  ASSERT_EQ(ensure(), Ensure::stopped);
  host_.retained.pop_back();
  end_switchover();
  EXPECT_EQ(restore_job().state(), jobs::FAILED);
  EXPECT_NE(restore_job().message().find("only some of its VMs"), std::string::npos);
  EXPECT_EQ(ensure(), Ensure::running);
}

TEST_F(BackupJobs, ALabIsBackedUpFourSeatsAtATime) {
  resource_.roles.clear();
  vms_.clear();
  for (int i = 1; i <= 6; ++i) {
    const std::string number = std::to_string(i);
    resource_.roles[{"db"}].slots.push_back({"10.0.0." + number, "a.qcow2", i, "user" + number});
    add_vm("shop-db-user" + number);
  }
  declare();
  run_for(10s);
  EXPECT_EQ(started(jobs::BACKUP), 4);
  run_for(1min, true);
  EXPECT_EQ(started(jobs::BACKUP), 6);
  EXPECT_NE(history().last_at(), 0);
}

TEST_F(BackupJobs, AVerificationPrefersAHostThatCanRunTheTemplate) {
  ClusterState state = cluster();
  HostView& larger = state.hosts.emplace_back(host_);
  larger.id = {2};
  larger.capacity.memory_total_kib = larger.capacity.memory_free_kib = 1 << 22;
  const Requirement iso{Requirement::Kind::file, "/a.iso"};
  larger.requirements[iso] = {RequirementAnswer::Verdict::unmet, "lacks the file /a.iso"};
  const jobs::Job job = leader_->backups().make_job("verify", jobs::VERIFY, "shop", "nas");
  EXPECT_EQ(assign_job(state, job).parts.at(0).host(), 2U);
  state.desired[0].instances.edit()[0].requirements.push_back(iso);
  EXPECT_EQ(assign_job(state, job).parts.at(0).host(), 1U);
}

TEST_F(BackupJobs, ABackupRunsDuringTheMoveOfAReplica) {
  using State = ReplicaLink::State;
  const jobs::Job job = leader_->backups().make_job("manual", jobs::BACKUP, "shop", "nas");
  const auto begins = [&](State sync, bool is_move) {
    ClusterState state = cluster();
    std::vector<ReplicaLink>& links = state.observed.at(0).primary.links;
    state.observed.at(0).primary.layout.used_bytes = 1ULL << 40;
    if (is_move) links.push_back(ReplicaLink{State::attached, 1});
    links.push_back(ReplicaLink{sync, 2});
    return assign_job(state, job).wait_reason.empty();
  };
  EXPECT_TRUE(begins(State::hashing, true));
  EXPECT_TRUE(begins(State::copying, true));
  EXPECT_FALSE(begins(State::copied, true)) << "the attachment is due";
  EXPECT_FALSE(begins(State::copying, false)) << "a mirror job may have the disk";
}

TEST_F(BackupJobs, ABackupWaitsOnlyTwoMinutesForTheSyncOfTheOnlyReplica) {
  vms_.at(0).primary.links = {ReplicaLink{ReplicaLink::State::hashing, 2}};
  run_for(110s);
  EXPECT_EQ(started(jobs::BACKUP), 0);
  run_for(20s);
  EXPECT_EQ(started(jobs::BACKUP), 1);
}

TEST_F(BackupJobs, ABackupRunsBesideACatchUpButNotBesideAMirror) {
  using State = ReplicaLink::State;
  const jobs::Job job = leader_->backups().make_job("manual", jobs::BACKUP, "shop", "nas");
  const auto begins = [&](SyncMethod method, std::optional<State> link) {
    ClusterState state = cluster();
    HostView& target = state.hosts.emplace_back(host_);
    target.id = {2};
    Replica& replica = target.replicas.emplace_back();
    replica.instance = {"shop-db-1"};
    replica.generation = 2;
    replica.method = method;
    DiskRecord& record = state.disk_records[replica.instance];
    record.instance = replica.instance;
    record.resource = replica.resource = {"shop"};
    record.replication = {ReplicationState::syncing, 2, target.id};
    record.replication.replicas = {{target.id, 2}};
    if (link) state.observed.at(0).primary.links = {ReplicaLink{*link, 2}};
    EXPECT_FALSE(assign_job(state, job).wait_reason.empty()) << "the sync may be short";
    return assign_job(state, job, 2min).wait_reason.empty();
  };
  EXPECT_TRUE(begins(SyncMethod::bitmap, State::copying));
  EXPECT_TRUE(begins(SyncMethod::comparison, State::copying));
  EXPECT_TRUE(begins(SyncMethod::full, std::nullopt)) << "the sync is queued";
  EXPECT_FALSE(begins(SyncMethod::full, State::copying)) << "QEMU would refuse the job";
  EXPECT_FALSE(begins(SyncMethod::bitmap, State::copied)) << "the attachment is due";
  EXPECT_FALSE(begins(SyncMethod::bitmap, State::failed)) << "the detachment is due";
}

TEST_F(BackupJobs, AStoredPolicyThatLacksADiskAndAnImageMakesIncompleteBackups) {
  resource_.domain_template =
      "<domain><devices><disk type='file' device='disk'><target dev='vda'/></disk><disk "
      "type='block' device='disk'><source dev='/dev/sdb'/></disk></devices></domain>";
  host_.images.clear();
  declare();
  run_for(50min);
  EXPECT_EQ(started(jobs::BACKUP), 1) << "a retry would lack the same";
  EXPECT_EQ(started(jobs::PRUNE), 1);
  ASSERT_EQ(hooks_.size(), 1U);
  EXPECT_TRUE(hooks_[0].contains("is incomplete: it lacks the disk /dev/sdb, the image a.qcow2"))
      << hooks_[0];
  EXPECT_EQ(history().backup_error(), hooks_[0]);
  EXPECT_NE(history().last_id(), "");
  EXPECT_TRUE(history().missing().empty()) << "format level 1 lacks the field";
  resource_.backup->exclude = {"/dev/sdb"};
  host_.images["a.qcow2"] = "d";
  declare();
  run_for(15min);
  EXPECT_EQ(history().backup_error(), "");
}

TEST_F(BackupJobs, AVmThatIsDownIsLeftOutAndBackedUpWhenItIsBack) {
  declare_two_vms();
  run_for(59min);
  vms_.pop_back();
  started_.clear();
  run_for(30min);
  ASSERT_EQ(started(jobs::BACKUP), 1);
  EXPECT_EQ(started_[0].part().instance(), "shop-db-1");
  EXPECT_EQ(history().missing().at(0), "VM shop-db-2");
  EXPECT_EQ(history().saved_size(), 2) << "the VM still has its earlier backup";
  add_vm("shop-db-2");
  run_for(1min, true);
  EXPECT_EQ(started(jobs::BACKUP), 3);
  EXPECT_TRUE(history().missing().empty());
  EXPECT_EQ(history().backup_error(), "");
}

TEST_F(BackupJobs, AVmThatNeverStartsOnlyDelaysTheFirstBackup) {
  declare_two_vms();
  vms_.pop_back();
  vms_[0].since = executor_.now();
  run_for(9min);
  EXPECT_EQ(started(jobs::BACKUP), 0);
  run_for(3min);
  EXPECT_EQ(started(jobs::BACKUP), 1);
}

TEST_F(BackupJobs, AVmIsLeftOutAfterTenMinutesOfAFullCopyButNotAtLevel1) {
  declare_two_vms();
  commit({{election::format_level_key, "1"}});
  vms_[1].primary.links = {{ReplicaLink::State::copying, 1}};
  run_for(11min);
  EXPECT_EQ(started(jobs::BACKUP), 0);
  commit({{election::format_level_key, "2"}});
  run_for(8min);
  EXPECT_EQ(started(jobs::BACKUP), 0);
  run_for(3min);
  EXPECT_EQ(started(jobs::BACKUP), 1);
}

TEST_F(BackupJobs, AUsersBackupIsRepeatedAfterTheSyncThatHasCanceledIt) {
  resource_.backup.reset();
  declare_two_vms();
  jobs::Job job = leader_->backups().make_job("manual", jobs::BACKUP, "shop", "nas");
  job.set_user("alice");
  commit({{job_key(job.id()), job.SerializeAsString()}});
  run_for(5s);
  errors_["manual.1"] = "the backup was canceled because of a change of the replica of shop-db-2";
  for (Observed& vm : vms_) vm.primary.links = {{ReplicaLink::State::copying, 1}};
  run_for(3h);
  EXPECT_TRUE(std::ranges::contains(canceled_, "manual.0"));
  for (Observed& vm : vms_) vm.primary.links.clear();
  run_for(1min, true);
  job = leader_->records().at("manual");
  EXPECT_EQ(job.state(), jobs::SUCCEEDED) << job.message();
  ASSERT_EQ(started(jobs::BACKUP), 4);
  EXPECT_NE(job.backup().id(), started_.front().backup());
  EXPECT_EQ(job.backup().id(),
            std::ranges::find_last(started_, jobs::BACKUP, &jobs::Task::kind).front().backup());
  EXPECT_TRUE(hooks_.empty());
}

TEST_F(BackupJobs, ABackupThatAlwaysGivesWayFailsInTheEnd) {
  commit({{election::format_level_key, "2"}});
  for (int polls = 0; polls < 100 && hooks_.empty(); ++polls) {
    run_for(1s);
    errors_[started_.back().id()] = "the backup was canceled because of the live migration of db";
  }
  EXPECT_EQ(started(jobs::BACKUP), 7);
  EXPECT_EQ(hooks_.size(), 1U);
}

TEST_F(BackupJobs, BackupsFromBeforeARollingUpdateAreNotDisplacedByLaterOnes) {
  vms_[0].spec = cluster().desired[0].instances[0].spec;
  resource_.roles[{"db"}].slots[0].image = "b.qcow2";
  declare();
  run_for(2min);
  const std::string of_old_disk = started_.front().lineage();
  run_for(1h, true);
  EXPECT_EQ(started_.back().lineage(), of_old_disk) << "a stalled update is pruned as usual";
  vms_[0].spec = cluster().desired[0].instances[0].spec;
  run_for(1h, true);
  const std::string of_new_disk = started_.back().lineage();
  EXPECT_NE(of_new_disk, of_old_disk);
  run_for(1h, true);
  EXPECT_EQ(started_.back().lineage(), of_new_disk);
}

TEST_F(BackupJobs, ALineageEndsWhenThePlannerStartsAVmOnANewDisk) {
  run_for(2min);
  const std::string first = started_.back().lineage();
  for (const bool new_disk : {false, true}) {
    Plan plan;
    plan.actions.push_back(
        {{"shop-db-1"}, host_.id, StartVm{cluster().desired[0].instances[0], {}, new_disk}, ""});
    leader_->after_plan(cluster(), plan);
    run_for(1h);
    EXPECT_EQ(started_.back().lineage() != first, new_disk);
  }
}

TEST_F(BackupJobs, ABackupThatFailsALaterVerificationIsNoLongerVerified) {
  run_for(1min);
  const std::string first = history().last_id();
  run_by_hand(jobs::VERIFY, "nas", first);
  run_by_hand(jobs::BACKUP, "nas");
  fails_ = true;
  run_by_hand(jobs::VERIFY, "nas", first);
  EXPECT_NE(history().verify_error(), "");
  EXPECT_EQ(history().verified_at(), 7) << "the fault was the host's";
  damaged_ = true;
  run_by_hand(jobs::VERIFY, "nas", first);
  EXPECT_EQ(history().verified_at(), 0);
}

TEST_F(BackupJobs, ABackupToAnotherRepositoryDoesNotHideAFailingSchedule) {
  commit({{repository_key("usb"), backup::Repository().SerializeAsString()}});
  task_takes_ = 1s;
  run_for(30s);
  const std::string last = history().last_id();
  fails_ = true;
  run_for(1h + 10min);
  fails_ = false;
  run_by_hand(jobs::BACKUP, "usb");
  EXPECT_NE(history().backup_error(), "");
  EXPECT_EQ(history().last_id(), last);
  run_for(20min);
  EXPECT_EQ(history().backup_error(), "") << "the retries continue";
  EXPECT_EQ(history().repository(), "nas");
}

TEST_F(BackupJobs, PruningDoesNotDependOnTheFirstHost) {
  ClusterState state = cluster();
  state.hosts.emplace_back(host_).id = state.observed[0].host = {2};
  jobs::Job job = leader_->backups().make_job("prune", jobs::PRUNE, "shop", "nas");
  const auto hosts_of_two_jobs = [&] {
    std::set<std::uint32_t> hosts;
    for (const unsigned number : {1U, 2U}) {
      job.set_number(number);
      hosts.insert(assign_job(state, job).parts.at(0).host());
    }
    return hosts;
  };
  EXPECT_EQ(hosts_of_two_jobs(), std::set<std::uint32_t>({2}));
  state.observed.clear();
  EXPECT_EQ(hosts_of_two_jobs(), std::set<std::uint32_t>({1, 2}));
}

TEST_F(BackupJobs, ABackupIsRemovedByItsIdOnlyWhileItsResourceIsNotDeclared) {
  resource_.backup.reset();
  declare();
  run_by_hand(jobs::PRUNE, "nas", "05016a91");
  EXPECT_EQ(started(jobs::PRUNE), 0);
  commit({{resource_key(resource_.name), std::nullopt}});
  run_by_hand(jobs::PRUNE, "nas", "05016a91");
  ASSERT_EQ(started(jobs::PRUNE), 1);
  EXPECT_EQ(started_.back().backup(), "05016a91");
}

TEST_F(BackupJobs, AnUnreadableResourceDoesNotCountAsDeletedForPruning) {
  commit({{resource_key(resource_.name), "damaged"}});
  run_by_hand(jobs::PRUNE, "nas", "05016a91");
  EXPECT_EQ(started(jobs::PRUNE), 0);
}

TEST_F(BackupJobs, ASwitchoverWaitsWhileItsResourceIsUnreadable) {
  request_restore();
  report_fetched("shop-db-1");
  run_for(30s);
  commit({{resource_key(resource_.name), "damaged"}});
  run_for(1h);
  EXPECT_EQ(restore_job().state(), jobs::SWITCHING);
  declare();
  host_.retained.clear();
  end_switchover();
  EXPECT_EQ(restore_job().state(), jobs::SUCCEEDED);
}

TEST_F(BackupJobs, TheImagesOfUnusedAddressesAreStoredAndRestored) {
  resource_.roles[{"db"}].slots.push_back({"10.0.0.2", "b.qcow2", 2});
  resource_.roles[{"db"}].count = 1;
  host_.images["b.qcow2"] = "e";
  declare();
  const auto images = [&](jobs::Kind kind) {
    jobs::Job job = leader_->backups().make_job("job", kind, "shop", "nas");
    job.add_parts()->set_instance("shop-db-1");
    const backup::Part part = assign_job(cluster(), job).parts.at(0);
    return std::vector<std::string>(part.images().begin(), part.images().end());
  };
  const std::vector<std::string> both{"a.qcow2", "b.qcow2"};
  EXPECT_EQ(images(jobs::BACKUP), both);
  host_.images.clear();
  EXPECT_EQ(images(jobs::RESTORE), both);
}

TEST_F(BackupJobs, JumpsOfTheClockChangeNeitherTheScheduleNorTheOrder) {
  constexpr std::int64_t day = 86400;
  run_for(1min);
  for (const std::int64_t jump : {365 * day, -367 * day}) {
    const jobs::Task before = started_.front();
    started_.clear();
    epoch_ += jump;
    run_for(58min);
    EXPECT_EQ(started(jobs::BACKUP), 0);
    run_for(2min);
    ASSERT_EQ(started(jobs::BACKUP), 1);
    EXPECT_GT(started_.front().sequence(), before.sequence());
    EXPECT_NE(started_.front().clock_epoch(), before.clock_epoch());
  }
}

}  // namespace
}  // namespace cierzo::backup_test
