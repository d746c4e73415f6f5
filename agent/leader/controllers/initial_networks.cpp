// Stores the networks that `cluster init` has written to agentd.yaml, because that command may end
// before there is a catalog. (docs/design/NETWORKS.md, "Settings")
#include <algorithm>

#include "agent/cluster/networks.hpp"
#include "agent/leader/controllers/controllers.hpp"

namespace cierzo {
namespace {

class InitialNetworksController final : public Controller {
 public:
  explicit InitialNetworksController(const ControllerContext& context) : context_(context) {}

  void tick() override {
    const std::vector<NetworkConfig>& networks = context_.config.networks;
    if (std::ranges::any_of(networks, &NetworkConfig::of_cluster) &&
        !context_.catalog.is_writing() &&
        !context_.node.committed().entries.contains(networks_key)) {
      context_.catalog.write({{networks_key, encode_networks(networks)}}, {});
    }
  }

 private:
  const ControllerContext& context_;
};

}  // namespace

std::unique_ptr<Controller> make_initial_networks_controller(const ControllerContext& context) {
  return std::make_unique<InitialNetworksController>(context);
}

}  // namespace cierzo
