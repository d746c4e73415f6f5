// Marks the hosts that cut off a gateway VM. A new leader times such a fault again from zero.
#include "agent/cluster/networks.hpp"
#include "agent/leader/controllers/controllers.hpp"
#include "resources/model/network/gateway_vm.hpp"

namespace cierzo {
namespace {

class GatewayVmsController final : public Controller {
 public:
  void catalog_changed(const election::Catalog& catalog) override {
    networks_ = stored_networks(catalog).value_or(std::vector<NetworkConfig>{});
  }

  void fill_cluster_state(ClusterState& cluster) const override {
    gateways_.mark(cluster.hosts, networks_, cluster.now);
  }

  void before_dispatch(const ClusterState& cluster, const Plan& /*plan*/) override {
    gateways_.update(cluster.hosts, networks_, cluster.now);
  }

 private:
  std::vector<NetworkConfig> networks_;
  CutOffGateways gateways_;
};

}  // namespace

std::unique_ptr<Controller> make_gateway_vms_controller() {
  return std::make_unique<GatewayVmsController>();
}

}  // namespace cierzo
