// Times the instances that are not in their declared state. A new leader starts again from zero.
#include "monitor/status/overdue.hpp"

#include "agent/leader/controllers/controllers.hpp"

namespace cierzo {
namespace {

class OverdueController final : public Controller {
 public:
  void fill_cluster_state(ClusterState& cluster) const override {
    cluster.overdue = overdue_.at(cluster.now);
  }

  void after_status(const ClusterState& cluster, const Plan& /*plan*/,
                    const std::vector<ResourceStatus>& status) override {
    overdue_.update(cluster, status);
  }

 private:
  OverdueInstances overdue_;
};

}  // namespace

std::unique_ptr<Controller> make_overdue_controller() {
  return std::make_unique<OverdueController>();
}

}  // namespace cierzo
