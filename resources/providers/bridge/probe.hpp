// Checks guest networks on Linux bridges. Of an Open vSwitch bridge it checks only that it is up.
#pragma once
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "resources/providers/bridge/neighbors.hpp"
#include "resources/providers/host_networks.hpp"
#include "resources/providers/network_probe.hpp"

namespace cierzo::bridge {

class BridgeProbe final : public NetworkProbe {
 public:
  explicit BridgeProbe(HostNetworks networks) : networks_(std::move(networks)) {}

  NetworkFindings probe(const NetworkQuery& request) override;

 private:
  [[nodiscard]] std::string check_uplinks(const std::string& bridge);

  const HostNetworks networks_;
  // The physical uplinks that each bridge last had. A bridge that has never had one is routed.
  std::map<std::string, std::set<std::string>> last_uplinks_;
  NeighborProbe neighbors_;
  NeighborReplies last_replies_;
};

}  // namespace cierzo::bridge
