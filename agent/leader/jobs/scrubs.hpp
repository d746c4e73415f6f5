// The leader's part of scrubs: it schedules their jobs, takes them through their steps, and keeps
// the last result for each disk. Main loop only. (docs/design/STORAGE.md, "Scrub")
#pragma once
#include <map>
#include <set>
#include <string>

#include "agent/leader/jobs/coordinator.hpp"

namespace cierzo {

class Scrubs final : public JobKind {
 public:
  using JobKind::JobKind;

  void catalog_changed(const election::Catalog& catalog) override;
  void fill_cluster_state(ClusterState& cluster) const override;
  void after_plan(const ClusterState& cluster, const Plan& plan) override;
  void advance(JobRound& round, jobs::Job job) override;
  void end_round(JobRound& round) override;
  void announce_end(const jobs::Job& job) const override;
  void describe(const jobs::Job& job, api::JobRow& row) const override;

  // Returns why the disk cannot be scrubbed, as of the last plan; empty if it can, or soon can.
  [[nodiscard]] std::string obstacle(const jobs::Scrub& request) const;

 private:
  // A replicated disk, as of the last plan.
  struct Candidate {
    jobs::Scrub scrub{};  // The instance and its copies.
    std::string obstacle{};
    bool is_ready = false;  // Its replicas are confirmed too.
    Duration interval{};
    Time stable_since{};
    SavedResync reported{};  // By its primary.
  };

  [[nodiscard]] bool has_busy_host(const jobs::Scrub& scrub) const;
  void create_due_jobs(JobRound& round) const;
  void begin_job(JobRound& round, jobs::Job job) const;
  void poll_tasks(JobRound& round, jobs::Job job) const;
  void finish_saved_blocks_job(JobRound& round, jobs::Job job, const std::string& error) const;
  void record_findings(JobRound& round) const;
  void finish_job(JobRound& round, jobs::Job job, const std::string& error) const;

  std::map<InstanceName, ScrubRecord> records_;
  std::map<InstanceName, Candidate> candidates_;
  std::set<HostId> busy_hosts_;  // They sync a disk, or start or migrate a VM.
};

}  // namespace cierzo
