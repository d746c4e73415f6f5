// Tests the jobs that clone a resource, rehearse a change and delete an image together with the
// planner, against scripted hosts in virtual time. There is a new leader before every step.
#include <gtest/gtest.h>

#include "agent/leader/backup/coordinator.hpp"
#include "agent/leader/jobs/conflicts.hpp"
#include "agent/leader/rehearsal/assignment.hpp"
#include "agent/leader/snapshots/coordinator.hpp"
#include "resources/desired/desired.hpp"
#include "resources/schema/type_parser.hpp"
#include "tests/support/virtual_executor.hpp"

namespace cierzo::clone_jobs_test {
namespace {

class CloneJobs : public ::testing::Test, PeerSender, CatalogWriter, EventSink, LeaderObserver {
 protected:
  CloneJobs() {
    const std::map<std::string, std::string> files = {
        {"type.yaml", "type: safe\nsummary: Data\nroles:\n  db: {stateful: true}\n"}};
    digest_ = read_type(files, "safe").type.value().digest;
    catalog_.entries[type_key(digest_)] = encode_type_files(files);
    for (std::uint32_t id = 1; id <= 2; ++id) {
      HostView& host = hosts_.emplace_back();
      host.id = {id};
      host.name = "node" + std::to_string(id);
      host.state = HostState::online;
      host.inventory_known = true;
      host.images = {{"a.qcow2", "d"}, {"old.iso", "e"}};
      host.capacity.memory_total_kib = host.capacity.memory_free_kib = 1 << 20;
      host.capacity.cpus_total = host.capacity.cpus_free = 8;
    }
    change_leader();
    declare("shop", Ensure::stopped);
    declare("copy", Ensure::stopped);
    add_disk({"shop-db-1"}, {2});
    job_ = leader_->make_job("0000000a", jobs::CLONE);
    job_.set_resource("copy");
    job_.mutable_clone()->set_source("shop");
    job_.mutable_clone()->set_start(true);
    job_.mutable_clone()->set_since(to_string(Incarnation{}));
    backup::Part& part = *job_.add_parts();
    part.set_source("shop-db-1");
    part.set_instance("copy-db-1");
    part.set_disk_id("0000000d");
  }

  void declare(const std::string& name, Ensure ensure, Incarnation since = {}) {
    Resource resource;
    resource.name = {name};
    resource.type = "safe";
    resource.type_digest = digest_;
    resource.ensure = ensure;
    resource.memory_kib = 1024;
    resource.roles[{"db"}].slots = {
        {.address = name == "shop" ? "10.0.0.1" : "10.0.0.2", .image = "a.qcow2", .since = since}};
    commit({{resource_key(resource.name), encode_record(resource)}});
  }
  void add_disk(const InstanceName& name, HostId host) {
    Observed& disk = observed_.emplace_back();
    disk.name = name;
    disk.host = host;
    disk.presence = Presence::absent;
    disk.incarnation = {{1, {1}}, observed_.size()};
    disk.has_local_disk = true;
  }
  ClusterState cluster() const {
    ClusterState state;
    state.desired = desired_.list();
    state.disk_records = desired_.disk_records();
    state.hosts = hosts_;
    state.observed = observed_;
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
  // Stores `job_`, and updates it after ten steps.
  void run() {
    commit({{job_key(job_.id()), job_.SerializeAsString()}});
    for (int i = 0; i < 10; ++i) {
      change_leader();
      leader_->tick();
      executor_.run_for(std::chrono::milliseconds(500));
      const Plan planned = plan(cluster());
      for (const DiskRecord& record : planned.disk_records) commit({store_disk_record(record)});
      for (const Action& action : planned.actions) {
        if (std::holds_alternative<StartVm>(action.work)) started_on_ = action.on;
        if (!std::holds_alternative<RestoreDisk>(action.work)) continue;
        hosts_.at(action.on.value - 1).retained.clear();
        add_disk(action.instance, action.on);
      }
    }
    job_ = leader_->records().at(job_.id());
  }
  Ensure state_of_copy() const { return desired_.find({"copy"})->resource->ensure; }
  void make_image_deletion() {
    job_ = leader_->make_job("0000000a", jobs::IMAGE_DELETE);
    job_.mutable_image()->set_name("old.iso");
    for (const HostView& host : hosts_) job_.add_parts()->set_host(host.id.value);
  }

  VirtualExecutor executor_;
  election::Catalog catalog_;
  Desired desired_;
  std::string digest_;
  std::vector<HostView> hosts_;
  std::vector<Observed> observed_;
  std::optional<JobCoordinator> leader_;
  jobs::Job job_;
  std::map<std::string, jobs::State> outcomes_;  // By task. The others succeed.
  std::optional<HostId> started_on_;
  std::uint64_t granted_kib_ = 0;  // The most memory that a poll has allowed.

 private:
  void perform(HostView& host, const jobs::Task& task) {
    tasks_.insert(task.id());
    if (task.kind() == jobs::REHEARSAL) return;
    if (task.kind() == jobs::IMAGE_DELETE) {
      if (!task.dry_run()) host.images.erase(task.image());
    } else if (task.discards()) {
      host.retained.clear();
    } else {
      RetainedDisk& disk = host.retained.emplace_back();
      disk.id = task.part().disk_id();
      disk.instance = {task.part().instance()};
      disk.image = "a.qcow2";
    }
  }
  bool send(HostId to, const PeerMessage& sent) override {
    jobs::Message message, reply;
    message.ParseFromString(std::get<JobMessage>(sent).bytes);
    granted_kib_ = std::max(granted_kib_, message.free_memory_kib());
    if (message.has_cancel()) {
      outcomes_[message.cancel()] = jobs::FAILED;
      return true;
    }
    const std::string id = message.has_start() ? message.start().id() : message.poll();
    if (message.has_start() && !tasks_.contains(id))
      perform(hosts_.at(to.value - 1), message.start());
    reply.mutable_status()->set_id(id);
    if (tasks_.contains(id))
      reply.mutable_status()->set_state(value_or(outcomes_, id, jobs::SUCCEEDED));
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

  std::set<std::string> tasks_;
};

TEST_F(CloneJobs, TheCopyStartsOnItsCopiedDisk) {
  run();
  EXPECT_EQ(job_.message(), "shop was cloned to copy");
  EXPECT_EQ(started_on_, HostId{2});
}

TEST_F(CloneJobs, AnEarlyStartWaitsAndACancellationLeavesNothing) {
  outcomes_["0000000a.0"] = jobs::RUNNING;
  declare("copy", Ensure::running);
  run();
  ASSERT_EQ(hosts_[1].retained.size(), 1U);
  job_.set_canceled("it was canceled");
  run();
  EXPECT_EQ(job_.state(), jobs::FAILED);
  EXPECT_FALSE(started_on_);
  EXPECT_EQ(state_of_copy(), Ensure::absent);
  EXPECT_TRUE(hosts_[1].retained.empty());
}

TEST_F(CloneJobs, ALaterResourceOfTheSameNameIsLeftAlone) {
  declare("copy", Ensure::stopped, {{2, {1}}, 1});
  run();
  EXPECT_EQ(job_.message(), "cloning shop to copy failed: copy was deleted");
  EXPECT_EQ(state_of_copy(), Ensure::stopped);
}

TEST_F(CloneJobs, ARecoveredClusterKeepsTheCopy) {
  job_.set_cluster("former");
  run();
  EXPECT_EQ(job_.state(), jobs::FAILED);
  EXPECT_EQ(state_of_copy(), Ensure::stopped);
}

TEST_F(CloneJobs, TheReplicaSuppliesASnapshotIfTheHostOfTheDiskIsFull) {
  jobs::Snapshot snapshot;
  snapshot.set_id("00000005");
  snapshot.set_resource("shop");
  snapshot.add_instances("shop-db-1");
  catalog_.entries[snapshot_key(snapshot.id())] = snapshot.SerializeAsString();
  job_.mutable_clone()->set_snapshot("00000005");
  for (HostView& host : hosts_) {
    host.snapshot_holders.push_back({{"shop-db-1"}, host.id.value == 1 ? 7U : 0U});
    host.snapshot_holders[0].snapshots["00000005"].volumes.insert("");
  }
  hosts_[1].capacity.memory_free_kib = 0;
  run();
  EXPECT_EQ(started_on_, HostId{1}) << job_.message();
}

TEST_F(CloneJobs, ABackupOfTheSourceTakesTurnsWithIt) {
  const jobs::Job backup = leader_->backups().make_job("b", jobs::BACKUP, "shop", "nas");
  const auto waits_for = [](const jobs::Job& job, jobs::Job other) {
    other.set_state(jobs::RUNNING);
    return find_awaited_job(job, {{other.id(), other}}) != nullptr;
  };
  EXPECT_TRUE(waits_for(job_, backup));
  EXPECT_TRUE(waits_for(backup, job_));
  job_.mutable_clone()->set_source("bank");
  EXPECT_FALSE(waits_for(job_, backup));
}

using ImageDeletionJobs = CloneJobs;

TEST_F(ImageDeletionJobs, AllHostsDeleteTheImage) {
  make_image_deletion();
  run();
  EXPECT_EQ(job_.message(), "old.iso was deleted");
  for (const HostView& host : hosts_) EXPECT_FALSE(host.images.contains("old.iso"));
}

TEST_F(ImageDeletionJobs, AnImageStaysIfAManifestHasNamedItSinceTheRequest) {
  make_image_deletion();
  job_.mutable_image()->set_name("a.qcow2");
  run();
  EXPECT_EQ(job_.message(), "a.qcow2 cannot be deleted: the manifest of copy names it");
  EXPECT_TRUE(hosts_[0].images.contains("a.qcow2"));
}

TEST_F(ImageDeletionJobs, AnUnmountedStorageClassMayHideADiskThatNeedsTheImage) {
  make_image_deletion();
  hosts_[1].capacity.classes.emplace_back().problem = "it is not mounted";
  run();
  EXPECT_EQ(job_.state(), jobs::FAILED);
  EXPECT_TRUE(hosts_[1].images.contains("old.iso"));
}

TEST_F(ImageDeletionJobs, TheRefusalOfOneHostKeepsAllCopies) {
  make_image_deletion();
  outcomes_["0000000a.1-check"] = jobs::RUNNING;
  run();
  EXPECT_FALSE(cluster().hosts[0].images.contains("old.iso")) << "a new VM could use it";
  outcomes_["0000000a.1-check"] = jobs::FAILED;
  run();
  EXPECT_EQ(job_.state(), jobs::FAILED);
  EXPECT_TRUE(cluster().hosts[0].images.contains("old.iso"));
}

// node2 has the disk of shop, and the change gives its VM 600 of a host's 1,024 MiB.
class RehearsalJobs : public CloneJobs {
 protected:
  RehearsalJobs() {
    changed_.memory_kib = 600 << 10;
    outcomes_["0000000a.1"] = jobs::RUNNING;  // A provider runs until it is canceled.
  }
  DesiredResource expanded() const {
    return make_desired(std::make_shared<const Resource>(changed_), desired_.type(digest_));
  }
  void rehearse(jobs::State outcome) {
    job_ = leader_->make_job("0000000a", jobs::REHEARSAL);
    job_.set_resource("shop");
    *job_.mutable_rehearsal() = make_rehearsal(cluster(), expanded());
    outcomes_["0000000a.0"] = outcome;
    run();
  }
  // Declares a stateless VM of 600 MiB, which needs the other host for its failover.
  void declare_large_neighbor() {
    const std::map<std::string, std::string> files = {
        {"type.yaml", "type: bare\nsummary: No data\nroles:\n  db: {count: 1}\n"}};
    Resource other = *desired_.find({"copy"})->resource;
    other.type = "bare";
    other.type_digest = read_type(files, "bare").type.value().digest;
    other.ensure = Ensure::running;
    other.memory_kib = 600 << 10;
    commit({{type_key(other.type_digest), encode_type_files(files)},
            {resource_key(other.name), encode_record(other)}});
  }
  void expect_failure(const std::string& part) {
    EXPECT_EQ(job_.state(), jobs::FAILED);
    EXPECT_NE(job_.message().find(part), std::string::npos) << job_.message();
  }

  Resource changed_ = *desired_.find({"shop"})->resource;
};

TEST_F(RehearsalJobs, PassesBesideTheDataAndLeavesNoTaskOrSecret) {
  rehearse(jobs::SUCCEEDED);
  EXPECT_EQ(job_.state(), jobs::SUCCEEDED) << job_.message();
  ASSERT_EQ(job_.parts_size(), 2);
  EXPECT_EQ(job_.parts(0).host(), 2U);
  EXPECT_EQ(outcomes_["0000000a.1"], jobs::FAILED) << "it was canceled";
  EXPECT_FALSE(job_.rehearsal().has_declaration());
}

TEST_F(RehearsalJobs, AFullHostSendsItsDataAndItsImageToAnother) {
  hosts_[1].capacity.memory_free_kib = 0;
  hosts_[0].images.clear();
  outcomes_["0000000a.2"] = jobs::RUNNING;
  rehearse(jobs::RUNNING);
  ASSERT_EQ(job_.parts_size(), 3) << job_.message();
  EXPECT_EQ(job_.parts(0).host(), 1U);
  EXPECT_EQ(job_.parts(1).source(), "shop-db-1");
  EXPECT_EQ(job_.parts(2).images(0), "a.qcow2");
}

TEST_F(RehearsalJobs, TakesNoCapacityThatAFailoverNeeds) {
  declare_large_neighbor();
  rehearse(jobs::SUCCEEDED);
  expect_failure("node2 needs that capacity for a failover");
}

TEST_F(RehearsalJobs, YieldsToAVmThatIsDeclaredMeanwhile) {
  rehearse(jobs::RUNNING);
  EXPECT_EQ(std::exchange(granted_kib_, 0), changed_.memory_kib);
  declare_large_neighbor();
  run();
  EXPECT_EQ(granted_kib_, 0U) << "the test VM must not boot";
  hosts_[1].capacity.memory_free_kib -= changed_.memory_kib;  // It had booted just before.
  run();
  expect_failure("lacks failover capacity");
}

TEST_F(RehearsalJobs, FailsOnceTheResourceHasChanged) {
  rehearse(jobs::RUNNING);
  ++changed_.revision;
  commit({{resource_key(changed_.name), encode_record(changed_)}});
  run();
  expect_failure("has changed meanwhile");
  EXPECT_EQ(outcomes_["0000000a.0"], jobs::FAILED) << "it was canceled";
}

TEST_F(RehearsalJobs, DoesNotPassWithoutTheData) {
  observed_.clear();
  rehearse(jobs::SUCCEEDED);
  expect_failure("shop-db-1 has no complete disk to copy");
}

TEST_F(RehearsalJobs, RefusesAReturnToARetainedDisk) {
  RetainedDisk& disk = hosts_[1].retained.emplace_back();
  disk.instance = {"shop-db-1"};
  disk.image = changed_.roles[{"db"}].slots[0].image = "former.qcow2";
  rehearse(jobs::SUCCEEDED);
  expect_failure("would get a former disk back");
}

TEST_F(RehearsalJobs, RefusesANewImageThatDiffersBetweenHosts) {
  changed_.roles[{"db"}].slots[0].image = "b.qcow2";
  for (HostView& host : hosts_) {
    host.images["b.qcow2"] = host.name;
    host.contents["b.qcow2"].files = {{ImagePart::disk, 1, host.name}};
  }
  rehearse(jobs::SUCCEEDED);
  expect_failure("b.qcow2 on node2 differs from the one on node1");
}

TEST_F(RehearsalJobs, YieldsWhenItsHostIsOvercommitted) {
  rehearse(jobs::RUNNING);
  hosts_[1].capacity.memory_reserved_kib = 512 << 10;
  hosts_[1].capacity.memory_free_kib = 0;
  run();
  expect_failure("lacks failover capacity");
}

TEST_F(RehearsalJobs, DoesNotDelayARestore) {
  rehearse(jobs::RUNNING);
  jobs::Job restore = leader_->make_job("0000000b", jobs::RESTORE);
  restore.set_resource("shop");
  restore.mutable_backup();
  commit({{job_key(restore.id()), restore.SerializeAsString()}});
  run();
  expect_failure("it gave way to the restore job 0000000b");
}

TEST_F(RehearsalJobs, NamesWhatCannotBeCopiedOrIsolated) {
  DesiredResource desired = expanded();
  EXPECT_EQ(find_rehearsal_obstacle(desired), "");
  Instance& vm = desired.instances.edit().front();
  vm.requirements.push_back({Requirement::Kind::pci_device, "0000:03:00.0"});
  EXPECT_EQ(find_rehearsal_obstacle(desired),
            "shop-db-1 uses the host's device 0000:03:00.0, which cannot be isolated");
  vm.external_disks.push_back({"/dev/sdb"});
  EXPECT_EQ(find_rehearsal_obstacle(desired),
            "shop-db-1 has the external disk /dev/sdb, which cannot be copied");
}

TEST_F(RehearsalJobs, OfALimitedTokenYieldToATestThatHasWaitedTooLong) {
  rehearse(jobs::RUNNING);
  jobs::Job waiting = leader_->make_job("0000000b", jobs::REHEARSAL);
  waiting.set_resource("shop");
  *waiting.mutable_rehearsal() = make_rehearsal(cluster(), expanded());
  const auto state_after = [&](int seconds, bool is_limited) {
    waiting.set_created_at(job_.created_at() - seconds);
    commit({{job_key(waiting.id()), waiting.SerializeAsString()}});
    job_.set_started_at(waiting.created_at());
    job_.set_is_by_limited_token(is_limited);
    run();
    return job_.state();
  };
  EXPECT_EQ(state_after(600, false), jobs::RUNNING);
  EXPECT_EQ(state_after(599, true), jobs::RUNNING);
  state_after(600, true);
  expect_failure("has waited too long");
}

}  // namespace
}  // namespace cierzo::clone_jobs_test
