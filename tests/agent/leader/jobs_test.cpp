// Tests the jobs of successive leaders against one catalog and a scripted host, in virtual time.
#include <gtest/gtest.h>

#include "agent/leader/drain_view.hpp"
#include "agent/leader/jobs/coordinator.hpp"
#include "agent/leader/planning/premises.hpp"
#include "agent/proto/codec.hpp"
#include "resources/schema/type_parser.hpp"
#include "tests/support/virtual_executor.hpp"

namespace cierzo::jobs_test {
namespace {

using namespace std::chrono_literals;

class Jobs : public ::testing::Test, PeerSender, CatalogWriter, EventSink, LeaderObserver {
 protected:
  Jobs() { change_leader(); }

  void declare(const std::string& name, bool temporary) {
    const std::map<std::string, std::string> files = {
        {"type.yaml", "type: one\nsummary: One VM\nroles:\n  vm: {count: 1}\n"}};
    Resource resource;
    resource.name = {name};
    resource.type = "one";
    resource.type_digest = read_type(files, "one").type.value().digest;
    resource.roles[{"vm"}].slots = {{"10.0.0.1", "a.qcow2", 1}};
    resource.temporary = temporary;
    commit({{type_key(resource.type_digest), encode_type_files(files)},
            {resource_key(resource.name), encode_record(resource)}});
  }
  ClusterState cluster() const {
    ClusterState state;
    state.desired = desired_.list();
    for (const std::uint32_t id : {1U, 2U}) {
      HostView& host = state.hosts.emplace_back();
      host.id = {id};
      host.name = "node" + std::to_string(id);
      host.state = HostState::online;
      host.inventory_known = has_reports_;
      host.capacity = capacity_;
    }
    state.observed = vms_;
    return state;
  }
  void change_leader() {
    leader_.emplace(JobDependencies{executor_, *this, *this, *this, *this, desired_, "cluster",
                                    [] { return true; }, [this] { return cluster(); },
                                    [this] { return 1000 + executor_.now() / 1s; },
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
  void run_for(Duration duration) {
    for (const Time end = executor_.now() + duration; executor_.now() < end;) {
      leader_->tick();
      executor_.run_for(500ms);
    }
  }
  void store(const jobs::Job& stored) {
    commit({{job_key(stored.id()), stored.SerializeAsString()}});
    run_for(2s);
  }
  void begin_build(const std::string& id) {
    jobs::Job build = leader_->make_job(id, jobs::BUILD);
    build.mutable_image()->set_name("new.qcow2");
    build.set_user("alice");
    build.set_resource("build-" + id);
    build.add_parts()->set_host(1);
    store(build);
    if (tasks_.contains(id + ".0")) declare("build-" + id, true);
  }
  // Stores a user's job that ends as soon as it may go on, which is when the hosts have reported.
  void begin_rebalance(const std::string& id) {
    jobs::Job moves = leader_->make_job(id, jobs::REBALANCE);
    moves.set_user("alice");
    moves.mutable_rebalance();
    store(moves);
  }
  void begin_selftest(const std::string& id) {
    capacity_.memory_free_kib = 1 << 20;
    capacity_.cpus_free = 4;
    jobs::Job test = leader_->make_job(id, jobs::SELFTEST);
    test.mutable_selftest();
    store(test);
    run_for(2s);
    if (tasks_.contains(id + ".0")) declare("selftest-" + id, true);
  }
  jobs::Job job(const std::string& id) const { return leader_->records().at(id); }
  Ensure ensure(const std::string& name) const {
    return desired_.resources().at({name}).resource->ensure;
  }
  void complete_deletion(const std::string& name) {
    commit({{resource_key({name}), std::nullopt}});
    run_for(1s);
  }

  VirtualExecutor executor_;
  election::Catalog catalog_;
  Desired desired_;
  std::vector<Observed> vms_;
  bool has_reports_ = true;
  HostCapacity capacity_;  // The capacity of each host.
  std::optional<JobCoordinator> leader_;
  std::map<std::string, jobs::Status> tasks_;  // Those of the host.
  std::set<std::string> canceled_;
  std::set<std::string> yielding_;
  int starts_ = 0, ids_ = 0;
  bool silent_ = false;

 private:
  bool send(HostId to, const PeerMessage& sent) override {
    jobs::Message message, reply;
    message.ParseFromString(std::get<JobMessage>(sent).bytes);
    if (message.has_cancel()) canceled_.insert(message.cancel());
    if (silent_ || message.has_cancel()) return true;
    const std::string id = message.has_start() ? message.start().id() : message.poll();
    if (message.has_start() && !tasks_.contains(id)) {
      tasks_[id].set_state(jobs::RUNNING);
      ++starts_;
    }
    yielding_.erase(id);
    if (message.yields()) yielding_.insert(id);
    jobs::Status& status = *reply.mutable_status();
    if (tasks_.contains(id)) status = tasks_[id];
    status.set_id(id);
    *status.mutable_output() = output_after(status.output(), message.output_after());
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
};

TEST_F(Jobs, ABuildSurvivesALeaderChangeAndEndsOnlyAfterItsVm) {
  begin_build("a");
  append_line(*tasks_["a.0"].mutable_output(), "one");
  run_for(1min);
  change_leader();
  append_line(*tasks_["a.0"].mutable_output(), "two");
  run_for(1min);
  EXPECT_EQ(starts_, 1);
  EXPECT_EQ(ensure("build-a"), Ensure::running);
  EXPECT_EQ(leader_->output(job("a")).lines_size(), 2);

  tasks_["a.0"].set_state(jobs::SUCCEEDED);
  run_for(5s);
  EXPECT_EQ(ensure("build-a"), Ensure::absent);
  EXPECT_FALSE(has_ended(job("a").state()));
  change_leader();
  complete_deletion("build-a");
  EXPECT_EQ(job("a").state(), jobs::SUCCEEDED);
}

TEST_F(Jobs, ABuildFailsAndLosesItsVmWhenTheLeaderRestartsOnItsHost) {
  begin_build("a");
  tasks_.clear();
  change_leader();
  run_for(2s);
  EXPECT_EQ(starts_, 1);
  EXPECT_EQ(ensure("build-a"), Ensure::absent);
  complete_deletion("build-a");
  EXPECT_EQ(job("a").state(), jobs::FAILED);
  EXPECT_EQ(job("a").message(), "the agent was restarted");
}

TEST_F(Jobs, ABuildOnASilentHostEndsEvenIfItsVmCannotBeDeleted) {
  begin_build("a");
  silent_ = true;
  run_for(3min);
  EXPECT_EQ(ensure("build-a"), Ensure::absent);
  EXPECT_EQ(job("a").message(), "no response for 20 s");
  EXPECT_EQ(job("a").state(), jobs::FAILED);
  EXPECT_EQ(job("a").warnings_size(), 1);
}

TEST_F(Jobs, ATaskIsNotSilentWhileTheLeaderRests) {
  begin_build("a");
  executor_.run_for(40s);
  run_for(2s);
  EXPECT_EQ(job("a").state(), jobs::RUNNING);
}

TEST_F(Jobs, ACanceledTaskThatStillSucceedsIsReportedAsSucceeded) {
  begin_build("a");
  jobs::Job canceled = job("a");
  canceled.set_canceled("it was canceled by alice");
  store(canceled);
  EXPECT_TRUE(canceled_.contains("a.0"));
  EXPECT_EQ(job("a").state(), jobs::RUNNING);
  tasks_["a.0"].set_state(jobs::SUCCEEDED);
  complete_deletion("build-a");
  EXPECT_EQ(job("a").state(), jobs::SUCCEEDED);
}

TEST_F(Jobs, TwoJobsOfOneImageRunInTurn) {
  begin_build("b");
  begin_build("a");
  EXPECT_EQ(leader_->progress(job("a")).message(), "waiting for the build job b");
  EXPECT_EQ(starts_, 1);
  tasks_["b.0"].set_state(jobs::FAILED);
  complete_deletion("build-b");
  run_for(1s);
  EXPECT_EQ(job("a").state(), jobs::RUNNING);
}

TEST_F(Jobs, TheResultOfALongJobOutlastsThoseThatEndedEarlier) {
  begin_build("long");
  for (int i = 0; i < 40; ++i) begin_rebalance(std::to_string(i));
  tasks_["long.0"].set_state(jobs::SUCCEEDED);
  complete_deletion("build-long");
  run_for(5min);
  EXPECT_TRUE(leader_->records().contains("long"));
  EXPECT_EQ(leader_->records().size(), 32U);
}

TEST_F(Jobs, ManyJobsThatEndAtOnceKeepTheirResultsForAMinute) {
  has_reports_ = false;
  for (int i = 10; i < 50; ++i) begin_rebalance(std::to_string(i));
  has_reports_ = true;
  run_for(50s);
  EXPECT_EQ(leader_->records().size(), 40U);
  run_for(20s);
  EXPECT_EQ(leader_->records().size(), 32U);
}

TEST_F(Jobs, OnlyATemporaryResourceIsDeletedWithoutAJob) {
  declare("shop", false);
  declare("build-old", true);
  run_for(1s);
  EXPECT_EQ(ensure("shop"), Ensure::running);
  EXPECT_EQ(ensure("build-old"), Ensure::absent);
}

TEST_F(Jobs, RebalanceFailsIfTheVmIsStillOnItsHostButNotBeforeTheHostsHaveReported) {
  declare("web", false);
  jobs::Job moves = leader_->make_job("a", jobs::REBALANCE);
  moves.mutable_rebalance()->set_moving("web-vm-1");
  moves.mutable_rebalance()->set_from(1);
  moves.mutable_rebalance()->set_to(2);
  has_reports_ = false;
  store(moves);
  EXPECT_FALSE(has_ended(job("a").state()));
  has_reports_ = true;
  Observed& vm = vms_.emplace_back();
  vm.name = {"web-vm-1"};
  vm.resource = {"web"};
  vm.host = {1};
  vm.presence = Presence::present;
  vm.incarnation = {{1, {1}}, 1};
  run_for(1s);
  EXPECT_TRUE(
      job("a").message().starts_with("web-vm-1 did not move to node2, and is still on node1"))
      << job("a").message();
}

TEST_F(Jobs, RebalanceFailsIfAnApprovedMoveIsNoLongerPlanned) {
  jobs::Job moves = leader_->make_job("a", jobs::REBALANCE);
  moves.mutable_rebalance()->add_approved("web-vm-1");
  store(moves);
  EXPECT_TRUE(job("a").message().starts_with("web-vm-1 was not moved")) << job("a").message();
  EXPECT_FALSE(catalog_.entries.contains(move_key));
}

TEST_F(Jobs, ADrainIsBlockedByTheVmAndTheOnlyCopyOfAnUnreadableResource) {
  ClusterState state = cluster();
  state.unreadable = {{"shop"}};
  state.hosts[1].drain = HostDrain::all;
  Observed& vm = state.observed.emplace_back();
  vm.name = {"shop-web-1"};
  vm.resource = {"shop"};
  vm.host = {2};
  vm.presence = Presence::present;
  DiskRecord& record = state.disk_records[{"shop-db-1"}];
  record.resource = {"shop"};
  record.host = {1};
  record.replication = {ReplicationState::in_sync, 5, {2}, 0, 0, {{{2}, 5, true}}};
  const api::DrainView view = drain_view(state, {}, {2});
  EXPECT_EQ(view.instances_size(), 2);
  for (const api::EvacuationRow& row : view.instances())
    EXPECT_EQ(row.state(), api::Evacuation::blocked) << row.instance();
}

TEST_F(Jobs, RebalanceDiscardsAPlanIfTheHostsHaveChangedMeanwhile) {
  executor_.call_takes = 3s;
  begin_rebalance("a");
  has_reports_ = false;
  run_for(10s);
  EXPECT_EQ(job("a").state(), jobs::WAITING);
  has_reports_ = true;
  run_for(10s);
  EXPECT_EQ(job("a").state(), jobs::SUCCEEDED);
}

TEST_F(Jobs, AnExceptionInAStepFailsOnlyThatJob) {
  begin_build("a");
  WorkScope::on_entry = [](const WorkScope& scope) {
    if (scope.kind() == WorkKind::planning && scope.subject() == "build-a")
      throw std::out_of_range("bug");
  };
  begin_build("b");
  WorkScope::on_entry = nullptr;
  EXPECT_EQ(job("a").message(), "internal error: exception: bug");
  EXPECT_TRUE(canceled_.contains("a.0"));
  EXPECT_EQ(job("b").state(), jobs::RUNNING);
}

TEST_F(Jobs, AFailedComputationEndsItsJob) {
  has_reports_ = false;
  begin_rebalance("a");
  const auto work = [](const ClusterState&) -> int { throw std::out_of_range("bug"); };
  EXPECT_FALSE(leader_->computation(job("a")).poll(std::make_shared<ClusterState>(), {}, work));
  run_for(1s);
  EXPECT_EQ(job("a").message(), "internal error: exception: bug; the remaining moves are canceled");
}

TEST(Computation, RepeatsFailingWorkOnlyAFewTimesADay) {
  VirtualExecutor executor;
  Computation computation(executor, [] {});
  int runs = 0;
  const auto work = [&](const ClusterState&) -> int { throw ++runs; };
  for (int minute = 0; minute < 24 * 60; ++minute) {
    EXPECT_FALSE(computation.poll(std::make_shared<ClusterState>(), std::to_string(minute), work));
    executor.run_for(1min);
  }
  EXPECT_EQ(runs, 7);
}

TEST(Computation, AResultSurvivesANewVmButNotAPausedOneOrAnotherDiskRecord) {
  ClusterState empty, running;
  running.observed.emplace_back().presence = Presence::present;
  ClusterState paused = running, recorded = running;
  paused.observed[0].run = RunState::paused;
  recorded.disk_records[{"db"}].host = {1};
  EXPECT_TRUE(is_computation_current(empty, running));
  EXPECT_TRUE(is_computation_current(running, running));
  for (const ClusterState& now : {empty, paused, recorded})
    EXPECT_FALSE(is_computation_current(running, now));
}

TEST(JobOutput, KeepsItsNumberingWhenLinesAreRepeatedOrLost) {
  jobs::Output task, leader;
  append_line(task, "\x1b[2Jfirst");
  merge_output(leader, task);
  merge_output(leader, task);
  ASSERT_EQ(leader.lines_size(), 1);
  EXPECT_EQ(leader.lines(0), "first");
  for (int i = 1; i < 1500; ++i) append_line(task, std::to_string(i));
  merge_output(leader, task);
  EXPECT_EQ(leader.lines(0), "500");
  EXPECT_EQ(output_after(leader, 1499).lines(0), "1499");
  EXPECT_TRUE(output_after(leader, 2000).lines().empty());
}

TEST(Operations, ListsOnlyTheWorkThatIsInProgress) {
  Plan plan;
  plan.leaving = {
      {.instance = {"live"},
       .host = {1},
       .state = Leaving::State::in_progress,
       .reason = "45 %",
       .live = true},
      {.instance = {"restarted"}, .host = {1}, .state = Leaving::State::in_progress},
      {.instance = {"waiting"}, .host = {1}, .state = Leaving::State::waiting, .live = true}};
  for (const auto state : {ReplicationState::syncing, ReplicationState::in_sync}) {
    DiskRedundancy& disk = plan.redundancy.emplace_back();
    disk.instance = {"db"};
    disk.state = state;
    if (state == ReplicationState::syncing) disk.target = {2};
  }
  ClusterState cluster;
  cluster.hosts.emplace_back().copies = {{"new.qcow2", {1}, 8, 2, true, {}},
                                         {"failed.qcow2", {1}, 8, 2, false, {}}};
  cluster.cloud.launches[{"web"}].cloud = "aws";
  std::string listed;
  for (const Operation& operation : find_operations(cluster, plan))
    listed += operation.kind + " " + operation.subject + "; ";
  EXPECT_EQ(listed, "migration live; replication db; launch web; copy new.qcow2; ");
}

class ScrubJobs : public Jobs {
 protected:
  // Adds a VM on host 1 with a replica on host 2.
  void add_disk(const std::string& resource, bool unverified = false) {
    declare(resource, false);
    const InstanceName name = desired_.resources().at({resource}).instances.at(0).name;
    DiskRecord record;
    record.instance = name;
    record.host = {1};
    record.local = true;
    record.replication = {.state = ReplicationState::in_sync,
                          .generation = 2,
                          .replica = {2},
                          .replicas = {{{2}, 2, true}}};
    commit({store_disk_record(record)});
    Observed& vm = vms_.emplace_back();
    vm.name = name;
    vm.host = {1};
    vm.resource = {resource};
    vm.presence = Presence::present;
    vm.primary.since = executor_.now();
    Replica& replica = replicas_.emplace_back();
    replica.instance = name;
    replica.generation = 2;
    replica.complete = true;
    replica.port = 7700;
    replica.unverified = unverified;
    DiskRedundancy& disk = plan_.redundancy.emplace_back();
    disk.instance = name;
    disk.primary = {1};
    disk.in_sync = {{2}};
    replan();
  }
  void replan() {
    ClusterState state = cluster();
    state.disk_records = desired_.disk_records();
    state.hosts[1].replicas = replicas_;
    leader_->after_plan(state, plan_);
    run_for(3s);
  }
  void succeed(const std::vector<std::string>& ids) {
    for (const std::string& id : ids) tasks_.at(id).set_state(jobs::SUCCEEDED);
    run_for(3s);
  }
  ScrubRecord last_scrub() const {
    ClusterState state;
    leader_->fill_cluster_state(state);
    return value_or(state.jobs.scrubs, vms_.front().name);
  }

  std::vector<Replica> replicas_;
  Plan plan_;
};

TEST_F(ScrubJobs, TakeTurnsOnAHostAndSurviveALeaderChange) {
  add_disk("a");
  add_disk("b");
  run_for(11min);
  EXPECT_EQ(leader_->records().size(), 1U);
  change_leader();
  run_for(3s);
  replan();
  EXPECT_EQ(starts_, 2);
  succeed({"1.0", "1.1"});
  tasks_.at("1.2").mutable_scrub()->set_unresolved_blocks(3);
  succeed({"1.2"});
  EXPECT_EQ(job("1").state(), jobs::FAILED);
  EXPECT_EQ(last_scrub().unresolved_blocks, 3U);
  EXPECT_EQ(job("2").scrub().instance(), vms_.back().name.value);
}

TEST_F(ScrubJobs, WaitForOtherSyncsAndEndWithTheirOwnReplica) {
  add_disk("a");
  run_for(11min);
  add_disk("b");
  plan_.redundancy.back().target = {3};
  replan();
  EXPECT_EQ(yielding_, (std::set<std::string>{"1.0", "1.1"}));
  DiskRecord record = desired_.disk_records().at(vms_.front().name);
  record.replication.replicas[0].generation = record.replication.generation = 4;
  commit({store_disk_record(record)});
  run_for(3s);
  EXPECT_TRUE(canceled_.contains("1.1"));
  EXPECT_EQ(last_scrub().error, "it gave way to a change of the disk's copies");
  EXPECT_EQ(last_scrub().finished_at, 0);
}

TEST_F(ScrubJobs, SuspectBlocksOutlastACleanScrubUntilTheyAreRestored) {
  add_disk("a");
  vms_.front().primary.findings = {2, 1, 1};
  replan();
  run_for(11min);
  succeed({"1.0", "1.1"});
  succeed({"1.2"});
  EXPECT_EQ(job("1").warnings_size(), 1);
  EXPECT_TRUE(last_scrub().resyncs.at(0).is_open());
  jobs::Job restore = leader_->make_job("9", jobs::SCRUB);
  restore.mutable_scrub()->set_instance(vms_.front().name.value);
  restore.mutable_scrub()->set_saved(jobs::Scrub::RESTORE_SUSPECT);
  commit({{job_key("9"), restore.SerializeAsString()}});
  run_for(3s);
  succeed({"9.0"});
  EXPECT_EQ(job("9").state(), jobs::SUCCEEDED);
  replan();
  EXPECT_FALSE(last_scrub().resyncs.at(0).is_open());
}

TEST_F(ScrubJobs, ConfirmAnUnverifiedReplicaOnItsHost) {
  add_disk("a", true);
  run_for(1min);
  succeed({"1.0", "1.1"});
  succeed({"1.2"});
  EXPECT_EQ(job("1").parts(3).host(), 2U);
  succeed({"1.3"});
  EXPECT_EQ(job("1").state(), jobs::SUCCEEDED);
  run_for(2h);
  EXPECT_EQ(leader_->records().size(), 1U);
}

TEST_F(Jobs, ASelftestThatItsHostHasForgottenFailsAndKeepsItsMarkerUntilAllIsRemoved) {
  begin_selftest("a");
  begin_selftest("b");
  change_leader();
  run_for(5s);
  EXPECT_EQ(starts_, 2) << "the test and its client, and nothing of the second job";
  EXPECT_EQ(ensure("selftest-a"), Ensure::running);
  tasks_.clear();
  change_leader();
  run_for(5s);
  EXPECT_FALSE(tasks_.contains("a.0"));
  EXPECT_EQ(ensure("selftest-a"), Ensure::absent);
  tasks_.at("a.cleanup-1").set_state(jobs::SUCCEEDED);
  run_for(5s);
  EXPECT_EQ(job("a").message(), "on node1: the agent was restarted");
  EXPECT_TRUE(catalog_.entries.contains("selftest/selftest-a"));
  tasks_.at("b.0").set_state(jobs::SUCCEEDED);
  run_for(5s);
  tasks_.at("b.cleanup-1").add_removed("selftest-a");
  tasks_.at("b.cleanup-1").set_state(jobs::SUCCEEDED);
  run_for(5s);
  EXPECT_FALSE(catalog_.entries.contains("selftest/selftest-a"));
}

}  // namespace
}  // namespace cierzo::jobs_test
