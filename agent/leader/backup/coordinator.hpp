// The leader's part of backups: it creates the jobs that the policies call for, gives their tasks
// to hosts, and records the results. docs/design/BACKUPS.md has the rules. Main loop only.
//
// A job and its hosts are in the catalog before any task is sent, and tasks are named after their
// job. A new leader therefore finds the tasks of its predecessor by polling for them.
#pragma once
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "agent/cluster/backup_records.hpp"
#include "agent/cluster/catalog_view.hpp"
#include "agent/cluster/catalog_writer.hpp"
#include "agent/leader/controller.hpp"
#include "agent/leader/dependencies.hpp"
#include "agent/runtime/lifetime.hpp"

namespace cierzo {

// The references outlive the coordinator.
struct BackupDependencies {
  Executor& executor;
  PeerSender& peers;
  CatalogWriter& catalog;
  EventSink& events;
  LeaderObserver& observer;
  const Desired& desired;
  std::string cluster_id;
  std::function<bool()> may_act;  // (rule 10)
  std::function<ClusterState()> cluster;
  std::function<std::int64_t()> wall_seconds;
  std::function<std::string()> random_id;  // At least eight hexadecimal digits.
};

class BackupCoordinator final : public Controller {
 public:
  explicit BackupCoordinator(BackupDependencies dependencies) : deps_(std::move(dependencies)) {}

  void catalog_changed(const election::Catalog& catalog) override;
  void after_plan(const ClusterState& cluster, const Plan& plan) override;
  void tick() override;
  void received(HostId from, const BackupMessage& message);

  [[nodiscard]] const BackupRecords& records() const { return records_; }
  [[nodiscard]] const std::string& cluster_id() const { return deps_.cluster_id; }
  // Returns a job that waits to begin. The caller stores it under backup_job_key().
  [[nodiscard]] backup::Job make_job(const std::string& id, backup::Kind kind,
                                     const std::string& resource,
                                     const std::string& repository) const;
  // Returns the current step and the progress of a job that has not ended.
  [[nodiscard]] backup::Status progress(const backup::Job& job) const;
  // Makes the job fail soon, unless it has begun to switch disks.
  void cancel(const std::string& id, const std::string& reason);

  // Runs a task that belongs to no job, once for each ID. Returns null until it has ended, so the
  // caller asks again. The result is kept for a minute after the last call.
  [[nodiscard]] const backup::Status* query(HostId host, backup::Task task);

 private:
  // What this leader knows of a task.
  struct Tracked {
    HostId host;
    backup::Status status{};
    Time answered{}, wanted{};
    bool has_answered = false;
  };
  // What this leader knows of a job, besides its record.
  struct Live {
    std::string note{};  // What it waits for.
    std::optional<Time> waiting_since{};
    std::string canceled{};
  };
  struct Round;

  void advance_soon();
  void advance();
  void end_lineages(Round& round);
  void follow_clock(Round& round);
  void schedule(Round& round);
  void begin(Round& round, backup::Job job);
  void follow(Round& round, backup::Job job);
  void switch_disks(Round& round, backup::Job job);
  void await_switch(Round& round, backup::Job job);
  void finish(Round& round, backup::Job job, const std::string& error,
              const backup::Status& result = {});
  void set_ensure(Round& round, const backup::Job& job, Ensure ensure) const;
  void collect_garbage(Round& round) const;
  // Notes what the job waits for. Returns true once it has waited for longer than `limit`.
  bool record_wait(const std::string& id, const std::string& wait_reason, Duration limit);
  const backup::Status& track(const std::string& id, HostId host,
                              const std::function<backup::Task()>& make_task,
                              std::uint64_t free_memory_kib = 0);
  [[nodiscard]] backup::Task task_of(Round& round, const backup::Job& job, int part) const;

  const BackupDependencies deps_;
  BackupRecords records_;
  election::Catalog catalog_;  // For the revisions of a restore. It is empty without one.
  std::map<std::string, Tracked> tasks_;
  std::map<std::string, Live> live_;
  std::set<InstanceName> without_capacity_;  // The instances that lacked capacity in the last plan.
  std::set<std::string> emptied_;  // The resources whose next backup begins a new lineage.
  std::optional<std::int64_t> clock_offset_;  // The wall clock minus the monotonic one, in seconds.
  bool has_policies_ = false, advance_pending_ = false;
  Lifetime lifetime_;
};

}  // namespace cierzo
