// Tracks the sources of external disks and the requirements that hosts must report on: those that
// the catalog declares, and those that a recent request has named. It also times how long hosts
// are without Ceph. Main loop only.
#pragma once
#include <map>
#include <string>
#include <vector>

#include "agent/cluster/catalog_view.hpp"
#include "agent/leader/controller.hpp"
#include "agent/proto/messages.hpp"
#include "monitor/inventory/report.hpp"
#include "resources/common/executor.hpp"
#include "resources/storage/conflicts.hpp"

namespace cierzo {

class StorageController final : public Controller {
 public:
  StorageController(const Desired& desired, const Executor& executor)
      : desired_(desired), executor_(executor) {}

  void catalog_changed(const election::Catalog& catalog) override;
  void before_plan() override;
  void fill_cluster_state(ClusterState& cluster) const override;
  void after_plan(const ClusterState& cluster, const Plan& plan) override;

  // Makes the hosts report on these sources and requirements for a minute. Returns true while their
  // answers are worth waiting for, which is 1.5 s after one of them was first added.
  bool add_temporary_questions(const HostQuestions& questions);
  // Returns the part of a report request that asks the hosts about storage and requirements.
  [[nodiscard]] ReportRequest make_request() const;
  // Returns whether the report answers exactly the current questions.
  [[nodiscard]] bool is_answered_by(const Report& report) const;
  // Returns the absolute paths of the declared images.
  [[nodiscard]] const std::set<std::string>& image_paths() const { return declared_.images; }

 private:
  void refresh_questions();

  const Desired& desired_;
  const Executor& executor_;
  HostQuestions declared_;
  std::set<ResourceName> unasked_;  // ClusterState::unasked
  // When a request first named each source and requirement.
  std::map<std::string, Time> probed_sources_;
  std::map<Requirement, Time> probed_requirements_;
  // The sources and requirements that the hosts must report on now, with the times that
  // fill_cluster_state() copies to ClusterState.
  std::map<std::string, Time> sources_;
  std::map<Requirement, Time> requirements_;
  std::map<HostId, Time> cut_from_ceph_;  // ClusterState::cut_from_ceph
};

}  // namespace cierzo
