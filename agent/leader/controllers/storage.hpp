// Tracks the sources of external disks that the hosts must identify in their reports: those that
// the catalog declares, and those that a recent request has named. It also times how long hosts
// are without Ceph. Main loop only.
#pragma once
#include <map>
#include <string>
#include <vector>

#include "agent/cluster/catalog_view.hpp"
#include "agent/leader/controller.hpp"
#include "monitor/inventory/report.hpp"
#include "resources/common/executor.hpp"

namespace cierzo {

class StorageController final : public Controller {
 public:
  StorageController(const Desired& desired, const Executor& executor)
      : desired_(desired), executor_(executor) {}

  void catalog_changed(const election::Catalog& catalog) override;
  void before_plan() override;
  void observe(ClusterState& cluster) const override;
  void after_plan(const ClusterState& cluster, const Plan& plan) override;

  // Adds the sources for a minute. Returns true for 1.5 s after one of them was first added.
  bool probe(const std::vector<std::string>& sources);

  // These return ReportRequest::storage and ReportRequest::marked.
  [[nodiscard]] const std::vector<std::string>& wanted() const { return wanted_; }
  [[nodiscard]] const std::vector<std::string>& marked() const { return marked_; }
  // Returns whether the report identifies exactly the wanted sources.
  [[nodiscard]] bool is_covered_by(const Report& report) const;

 private:
  void update_wanted();

  const Desired& desired_;
  const Executor& executor_;
  std::vector<std::string> declared_, marked_, wanted_;  // Sorted.
  std::map<std::string, Time> awaited_;                  // ClusterState::storage_awaited
  std::map<std::string, Time> probed_;                   // When a request first named each source.
  std::map<HostId, Time> cut_from_ceph_;                 // ClusterState::cut_from_ceph
};

}  // namespace cierzo
