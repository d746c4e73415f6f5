// Keeps the questions that the leader asks every host: about the sources of external disks, and
// about the requirements of domain templates. They come from the catalog's resources and from
// recent API requests. It also records since when a host cannot reach Ceph. Main loop only.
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

  // Asks the hosts about these sources and requirements for a minute, counted from the first call
  // that named each. Returns true while the caller should wait for the answers, which is until
  // 1.5 s after the newest of these questions was added.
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
  HostQuestions declared_;  // The questions of the catalog's resources.
  // The resources whose questions are left out, because they do not fit into the hosts' reports.
  std::set<ResourceName> oversized_resources_;
  // When a request first named each source and requirement.
  std::map<std::string, Time> probed_sources_;
  std::map<Requirement, Time> probed_requirements_;
  // The images, sources and requirements that the hosts must report on now. Each has the time until
  // which placement waits for the answers.
  std::map<std::string, Time> images_, sources_;
  std::map<Requirement, Time> requirements_;
  // The hosts that cannot reach Ceph while another host can, and since when.
  std::map<HostId, Time> cut_from_ceph_;
};

}  // namespace cierzo
