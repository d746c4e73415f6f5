// Finds a gateway that is a VM and that its host cuts off from the other hosts. Pure.
#pragma once
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "resources/model/cluster_state.hpp"

namespace cierzo {

// Times each such fault, and remembers it while the VM restarts, because a stopped VM gives no
// evidence against its host.
class CutOffGateways {
 public:
  // Takes the hosts' newest reports. It ignores the marks of mark().
  void update(const std::vector<HostView>& hosts, const std::vector<NetworkConfig>& networks,
              Time now);
  // Gives that host a faulty network that has only the gateway's address, so only that VM leaves.
  // The host's other VMs follow once the gateway answers elsewhere. `hosts` may be newer than the
  // last update().
  void mark(std::vector<HostView>& hosts, const std::vector<NetworkConfig>& networks,
            Time now) const;

 private:
  struct Fault {
    HostId host;
    Time first_seen{}, last_seen{};
    bool is_outage = false;  // As NetworkState::is_outage().
  };

  [[nodiscard]] std::optional<Fault> find_fault(const std::vector<HostView>& hosts,
                                                const NetworkConfig& network, Time now) const;

  std::map<std::string, Fault> faults_;  // By the gateway's address.
};

// True when one of the instance's static addresses is marked on the host.
[[nodiscard]] bool is_cut_off_gateway(const HostView& host, const Instance& instance);

}  // namespace cierzo
