#include "agent/leader/controllers/controllers.hpp"
#include "agent/leader/leader.hpp"
#include "monitor/health/disk_health.hpp"

namespace cierzo {
namespace {

class PathFaultsController final : public Controller {
 public:
  PathFaultsController(const HostFaults& faults, Leader& leader)
      : faults_(faults), leader_(leader) {}

  void tick() override {
    std::map<HostId, HostFault::Kind> kinds;
    for (const auto& [host, fault] : faults_) kinds[host] = fault.kind;
    if (std::exchange(kinds_, kinds) != kinds) leader_.converge_soon();
  }

  void fill_cluster_state(ClusterState& cluster) const override {
    cluster.host_faults = find_disk_faults(cluster.hosts);
    cluster.host_faults.insert(faults_.begin(), faults_.end());
  }

 private:
  const HostFaults& faults_;
  Leader& leader_;
  std::map<HostId, HostFault::Kind> kinds_;  // At the last tick.
};

}  // namespace

std::unique_ptr<Controller> make_path_faults_controller(const HostFaults& faults, Leader& leader) {
  return std::make_unique<PathFaultsController>(faults, leader);
}

}  // namespace cierzo
