#include "monitor/health/network_health.hpp"

#include <algorithm>
#include <utility>

namespace cierzo {
namespace {

using namespace std::chrono_literals;

// The caller asks after each poll of the host, which comes every 2 s.
constexpr Duration uplink_interval = 1500ms;
// ARP probes wake the guests, so they are frequent only for what fails. A silent switch port must
// still be suspect before the default health check of a role on another host is failing (10 s).
constexpr Duration arp_interval = 5s;
// How long a failure must last to be reported. That of the gateway exceeds arp_interval, so that
// every host has noticed the failure of a router before one reports it.
constexpr Duration uplink_timeout = 3s, address_timeout = 8s, gateway_timeout = 15s;
// A firewall may drop everything for a moment while it is reloaded.
constexpr Duration firewall_timeout = 3s;
// A VM is not restarted for a port that renegotiates, or a cable that is plugged in again.
constexpr Duration outage_timeout = 30s;
// The time for health checks to pass again after a fault, and for all ports of a switch to return.
constexpr Duration recovery_time = 20s;

}  // namespace

void NetworkHealth::History::add(const std::string& result, Time now) {
  if (fault.empty()) first_failure = now;
  fault = result;
  if (!fault.empty()) last_failure = now;
}

bool NetworkHealth::History::has_failed_for(Duration time) const {
  return !fault.empty() && *last_failure - first_failure >= time;
}

bool NetworkHealth::History::is_suspect(Time now) const {
  return !fault.empty() || (last_failure && now - *last_failure < recovery_time);
}

void NetworkHealth::set_vms(const std::vector<Vm>& vms, Time now) {
  std::map<InstanceName, Probed> before = std::exchange(vms_, {});
  for (const Vm& vm : vms) {
    const auto known = before.find(vm.target.instance);
    const bool is_same = known != before.end() && known->second.target.address == vm.target.address;
    Probed& probed = vms_[vm.target.instance] = is_same ? std::move(known->second) : Probed{};
    // What failed during the boot must not make the booted guest suspect.
    if (probed.booting && !vm.booting) probed = {};
    probed.booting = vm.booting;
    probed.target = vm.target;
    if (!vm.check_fails) {
      probed.check_fails_since.reset();
    } else if (!probed.check_fails_since) {
      probed.check_fails_since = now;
    }
  }
}

bool NetworkHealth::awaits_probe() const {
  return std::ranges::any_of(
      vms_, [&](const auto& vm) { return vm.second.check_fails_since > last_arp_taken_; });
}

void NetworkHealth::choose_broadcast_targets(Time now) {
  broadcast_credit_ += broadcasts_per_round;
  const auto last_turn = [](const auto& vm) { return vm.second.broadcast_at; };
  for (auto left = std::min(broadcast_credit_ / host_count_, vms_.size()); left > 0; --left)
    std::ranges::min_element(vms_, {}, last_turn)->second.broadcast_at = now;
  broadcast_credit_ %= host_count_;
}

std::optional<NetworkQuery> NetworkHealth::begin_probe(Time now) {
  if (!awaits_probe() && last_probe_ && now - *last_probe_ < uplink_interval) return std::nullopt;
  last_probe_ = now;
  const bool probes_all = !last_full_probe_ || now - *last_full_probe_ >= arp_interval;
  if (probes_all) {
    last_full_probe_ = now;
    choose_broadcast_targets(now);
  }
  NetworkQuery query{probes_all};
  for (auto& [name, vm] : vms_) {
    vm.is_awaited = probes_all || vm.check_fails_since > last_arp_taken_ ||
                    (!vm.history.fault.empty() && !vm.booting);
    if (!vm.is_awaited) continue;
    if (!vm.broadcast_at || vm.check_fails_since || vm.history.is_suspect(now))
      vm.broadcast_at = now;
    query.targets.emplace_back(vm.target).seeks_conflicts = vm.broadcast_at == now;
  }
  const auto misses_gateway = [](const auto& entry) {
    // A gateway that has never answered may not exist.
    const Network& network = entry.second;
    return !network.gateway.fault.empty() &&
           (network.gateway_has_answered || !network.gateway.has_failed_for(gateway_timeout));
  };
  sends_arp_ =
      probes_all || !query.targets.empty() || std::ranges::any_of(networks_, misses_gateway);
  query.sends_arp = sends_arp_;
  return query;
}

void NetworkHealth::take(const NetworkFindings& result, Time now) {
  if (sends_arp_) last_arp_taken_ = *last_probe_;
  if (result.networks.empty()) return;
  std::erase_if(networks_,
                [&](const auto& entry) { return !result.networks.contains(entry.first); });
  for (const auto& [cidr, found] : result.networks) {
    Network& network = networks_[cidr];
    network.name = found.name;
    if (found.gateway.empty() && !network.gateway_address.empty()) {
      // The gateway may be a VM of this host.
      network.gateway_probed = network.gateway_has_answered = false;
    } else if (std::exchange(network.gateway_address, found.gateway) != found.gateway) {
      // A mistyped gateway must not count as one that has stopped answering, which suspends
      // repairs.
      network.gateway = {};
      network.gateway_probed = network.gateway_has_answered = network.gateway_was_local = false;
    }
    network.uplink.add(found.uplink_fault, now);
    network.firewall.add(found.firewall.value_or(""), now);
    network.forwards = found.firewall == "";
    network.has_forwarded = network.has_forwarded || network.forwards;
    network.conntrack_was_full =
        found.conntrack_is_full || (network.conntrack_was_full && !network.forwards);
    network.gateway_was_local = network.gateway_was_local || found.gateway_is_local;
    if (!sends_arp_) continue;
    network.gateway_probed = found.gateway_answers.has_value();
    network.gateway_has_answered = network.gateway_has_answered || found.gateway_answers == true;
    network.gateway.add(found.gateway_answers == false ? "silent" : "", now);
  }
  if (!sends_arp_) return;
  for (auto& [name, vm] : vms_) {
    if (!std::exchange(vm.is_awaited, false)) continue;
    const auto found = result.targets.find(name);
    vm.history.add(found == result.targets.end() ? "" : found->second, now);
    vm.answer.reset();
    vm.was_left_out = found == result.targets.end();
    if (!vm.was_left_out)
      vm.answer = {!result.silent.contains(name), !vm.booting, *last_probe_, found->second.empty()};
  }
}

std::vector<NetworkState> NetworkHealth::networks(Time now) const {
  std::vector<NetworkState> states;
  for (const auto& [cidr, network] : networks_) {
    NetworkState& state = states.emplace_back(NetworkState{cidr});
    state.name = network.name;
    if (network.uplink.has_failed_for(uplink_timeout)) state.fault = network.uplink.fault;
    if (network.firewall.has_failed_for(firewall_timeout)) state.firewall = network.firewall.fault;
    // A firewall that is being reloaded forwards everything for a moment.
    state.forwards = network.forwards && !network.firewall.is_suspect(now);
    state.has_new_firewall =
        network.has_forwarded && network.firewall.has_failed_for(outage_timeout);
    state.conntrack_was_full = network.conntrack_was_full;
    // A gateway that has never answered may ignore this host's probes, and still serve its VMs.
    const bool gateway_takes_probes = network.gateway_has_answered || network.gateway_was_local;
    state.has_failed_long =
        network.uplink.has_failed_for(outage_timeout) ||
        (gateway_takes_probes && network.gateway.has_failed_for(outage_timeout));
    state.suspect = network.uplink.is_suspect(now) ||
                    (network.gateway_has_answered && network.gateway.is_suspect(now));
    // The other hosts need time to notice that a gateway on this host is back. (gateway_vm.hpp)
    if (network.gateway.is_suspect(now)) state.gateway = GatewayState::unconfirmed;
    if (!network.gateway_probed) continue;
    state.gateway = network.gateway.fault.empty()                     ? GatewayState::answers
                    : network.gateway.has_failed_for(gateway_timeout) ? GatewayState::silent
                                                                      : GatewayState::unconfirmed;
  }
  return states;
}

Reachability NetworkHealth::reachability(const InstanceName& name, Time now) const {
  const auto found = vms_.find(name);
  if (found == vms_.end()) return {};
  const Probed& vm = found->second;
  const std::string fault = vm.history.has_failed_for(address_timeout) ? vm.history.fault : "";
  if (vm.booting)
    return fault.empty() ? Reachability{} : Reachability{vm.target.address, fault, false, true};
  const bool needs_probe = vm.check_fails_since > last_arp_taken_;
  if (!needs_probe && !vm.history.is_suspect(now)) return {};
  return {vm.target.address, fault, true};
}

std::optional<NetworkHealth::Answer> NetworkHealth::last_answer(const InstanceName& name) const {
  const auto found = vms_.find(name);
  return found == vms_.end() ? std::nullopt : found->second.answer;
}

bool NetworkHealth::was_left_out(const InstanceName& name) const {
  const auto found = vms_.find(name);
  return found != vms_.end() && found->second.was_left_out;
}

}  // namespace cierzo
