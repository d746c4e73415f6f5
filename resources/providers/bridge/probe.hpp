// Checks guest networks on Linux bridges. Of an Open vSwitch bridge it checks only that it is up.
#pragma once
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "resources/providers/bridge/firewall_probe.hpp"
#include "resources/providers/bridge/neighbors.hpp"
#include "resources/providers/host_networks.hpp"
#include "resources/providers/network_probe.hpp"

namespace cierzo::bridge {

class BridgeProbe final : public NetworkProbe {
 public:
  // With a `state_directory`, the probe also notices that an uplink has disappeared since an
  // earlier run of the agent.
  explicit BridgeProbe(HostNetworks networks, std::string state_directory = {})
      : networks_(std::move(networks)), state_directory_(std::move(state_directory)) {}

  NetworkFindings probe(const NetworkQuery& request) override;

 private:
  [[nodiscard]] std::string check_uplinks(const std::string& bridge);

  const HostNetworks networks_;
  const std::string state_directory_;
  // The physical uplinks that each bridge last had. A bridge that has never had one is routed.
  std::map<std::string, std::string> last_uplinks_;
  FirewallProbe firewall_;
  NeighborProbe neighbors_;
  NeighborReplies last_replies_;
};

}  // namespace cierzo::bridge
