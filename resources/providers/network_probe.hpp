// The interface to the checks of one host's guest networks. drivers.hpp has the rules for threads.
#pragma once
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "resources/common/ids.hpp"
#include "resources/model/network/network.hpp"

namespace cierzo {

// A VM that should answer at an address.
struct ProbeTarget {
  InstanceName instance;
  std::string address;
  std::vector<BridgePort> ports{};
  bool may_be_booting = false;          // The VM has no guest agent that would show a reboot.
  std::optional<Interface> declared{};  // The interface with the address; none for the short form.
  // Whether to broadcast the request even if the VM answered the last one. Only a broadcast finds
  // another system with the address.
  bool seeks_conflicts = true;
};

struct NetworkQuery {
  bool sends_arp = false;  // Without it only the uplinks are checked, and there are no targets.
  std::vector<ProbeTarget> targets{};
};

// The result of a single probe, which a lost packet can make wrong.
struct NetworkFindings {
  struct Network {
    std::string uplink_fault{};             // As NetworkState::fault.
    std::optional<bool> gateway_answers{};  // None if it was not probed.
    std::string name{}, gateway{};
    std::optional<std::string> firewall{};  // As NetworkState::firewall; none if it was not probed.
    bool conntrack_is_full = false;         // That may drop the packets in place of the firewall.
    bool gateway_is_local = false;  // A VM of this host has answered, so `gateway` is empty.
  };
  std::map<std::string, Network> networks{};  // By NetworkConfig::key().
  // As Reachability::fault. A target that could not be probed has no entry.
  std::map<InstanceName, std::string> targets{};
  std::set<InstanceName> silent{};  // The targets whose fault is that nothing has answered.
};

class NetworkProbe {
 public:
  virtual ~NetworkProbe() = default;

  // Checks all configured networks. It blocks for about a second at most, and only one thread may
  // call it at a time.
  [[nodiscard]] virtual NetworkFindings probe(const NetworkQuery& request) = 0;
};

}  // namespace cierzo
