#include "resources/model/network/gateway_vm.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

#include "resources/common/lookup.hpp"

namespace cierzo {
namespace {

constexpr const char* cut_off_gateway_fault = "the gateway answers no other host";
// The other hosts have missed the gateway for 15 s already. The sum exceeds the 50 s for which STP
// may block all ports of a switch.
constexpr Duration outage_timeout = std::chrono::seconds(45);
// The time for the VM to shut down and to boot on another host.
constexpr Duration restart_time = std::chrono::minutes(10);

// The gateway's own host does not probe it, and all others must have lost it. A former host has not
// heard it since the move, so a dead switch moves the VM only once.
const HostView* find_host_that_cuts_off(const std::vector<HostView>& hosts,
                                        const std::string& cidr) {
  const HostView* own = nullptr;
  int evidence = 0;
  for (const HostView& host : hosts) {
    const NetworkState* state = find_by(host.network_states, &NetworkState::cidr, cidr);
    if (!state || host.state != HostState::online) continue;
    if (state->gateway == GatewayState::not_probed && !own) {
      own = &host;
      if (!state->fault.empty() && state->fault != state->firewall) ++evidence;
    } else if (state->fault.empty()) {
      if (state->gateway != GatewayState::silent || !state->suspect) return nullptr;
      ++evidence;
    }
  }
  return evidence >= 2 ? own : nullptr;  // A single other host may have the dead port itself.
}

// True when the gateway answers a host other than `former`.
bool answers_elsewhere(const std::vector<HostView>& hosts, const std::string& cidr, HostId former) {
  return std::ranges::any_of(hosts, [&](const HostView& host) {
    const NetworkState* state = find_by(host.network_states, &NetworkState::cidr, cidr);
    return state && host.id != former && host.state == HostState::online &&
           state->gateway == GatewayState::answers;
  });
}

}  // namespace

std::optional<CutOffGateways::Fault> CutOffGateways::find_fault(const std::vector<HostView>& hosts,
                                                                const NetworkConfig& network,
                                                                Time now) const {
  if (network.gateway.empty()) return std::nullopt;
  const Fault* known = find_value(faults_, network.gateway);
  if (const HostView* host = find_host_that_cuts_off(hosts, network.key())) {
    const Time first_seen = known && known->host == host->id ? known->first_seen : now;
    const bool is_outage =
        now - first_seen >= outage_timeout ||
        find_by(host->network_states, &NetworkState::cidr, network.key())->is_outage();
    return Fault{host->id, first_seen, now, is_outage};
  }
  const bool may_be_restarting = known && known->is_outage &&
                                 now - known->last_seen < restart_time &&
                                 !answers_elsewhere(hosts, network.key(), known->host);
  return may_be_restarting ? std::optional(*known) : std::nullopt;
}

void CutOffGateways::update(const std::vector<HostView>& hosts,
                            const std::vector<NetworkConfig>& networks, Time now) {
  std::map<std::string, Fault> found;
  for (const NetworkConfig& network : networks) {
    if (const auto fault = find_fault(hosts, network, now)) found.emplace(network.gateway, *fault);
  }
  faults_ = std::move(found);
}

void CutOffGateways::mark(std::vector<HostView>& hosts, const std::vector<NetworkConfig>& networks,
                          Time now) const {
  for (const NetworkConfig& network : networks) {
    const auto fault = find_fault(hosts, network, now);
    const auto host = fault ? std::ranges::find(hosts, fault->host, &HostView::id) : hosts.end();
    if (host == hosts.end()) continue;
    const char* length = !network.gateway.contains(':') ? "/32" : "/128";
    host->network_states.push_back({.cidr = network.gateway + length,
                                    .fault = cut_off_gateway_fault,
                                    .has_failed_long = fault->is_outage});
  }
}

bool is_cut_off_gateway(const HostView& host, const Instance& instance) {
  return std::ranges::any_of(host.network_states, [&](const NetworkState& state) {
    return state.fault == cut_off_gateway_fault &&
           !state_of_network({state}, instance.address, instance.interfaces).fault.empty();
  });
}

}  // namespace cierzo
