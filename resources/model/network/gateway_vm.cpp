#include "resources/model/network/gateway_vm.hpp"

#include <algorithm>

#include "resources/common/lookup.hpp"

namespace cierzo {
namespace {

constexpr const char* cut_off_gateway_fault = "the gateway answers no other host";

// The gateway's own host does not probe it, and all others must have lost it. A former host has not
// heard it since the move, so a dead switch moves the VM only once.
HostView* find_host_that_cuts_off(std::vector<HostView>& hosts, const std::string& cidr) {
  HostView* own = nullptr;
  int evidence = 0;
  for (HostView& host : hosts) {
    const NetworkState* state = find_by(host.network_states, &NetworkState::cidr, cidr);
    if (!state || host.state != HostState::online) continue;
    if (state->gateway == GatewayState::not_probed && !own) {
      own = &host;
      if (!state->fault.empty()) ++evidence;
    } else if (state->fault.empty()) {
      if (state->gateway != GatewayState::silent || !state->suspect) return nullptr;
      ++evidence;
    }
  }
  return evidence >= 2 ? own : nullptr;  // A single other host may have the dead port itself.
}

}  // namespace

void mark_cut_off_gateways(std::vector<HostView>& hosts,
                           const std::vector<NetworkConfig>& networks) {
  for (const NetworkConfig& network : networks) {
    if (network.gateway.empty()) continue;
    const char* length = network.gateway.find(':') == std::string::npos ? "/32" : "/128";
    HostView* host = find_host_that_cuts_off(hosts, network.key());
    if (!host) continue;
    // Only an outage that the host sees by itself outlasts the VM. After any other, the VM would
    // restart where it was.
    const bool is_outage =
        find_by(host->network_states, &NetworkState::cidr, network.key())->is_outage();
    host->network_states.push_back({.cidr = network.gateway + length,
                                    .fault = cut_off_gateway_fault,
                                    .has_failed_long = is_outage});
  }
}

bool is_cut_off_gateway(const HostView& host, const Instance& instance) {
  return std::ranges::any_of(host.network_states, [&](const NetworkState& state) {
    return state.fault == cut_off_gateway_fault &&
           !state_of_network({state}, instance.address, instance.interfaces).fault.empty();
  });
}

}  // namespace cierzo
