// The measurements of `agentctl doctor` on a real host. They change no setting and leave no file.
#pragma once
#include "agent/config/config.hpp"
#include "agent/doctor/network_probes.hpp"
#include "agent/doctor/service.hpp"

namespace cierzo::doctor {

// `data_address` is where replicas and live migrations listen: an IP address, or empty for all.
[[nodiscard]] HostProbes make_host_probes(const Config& config, const HostNetworks& networks,
                                          const std::string& data_address, const Resolver& resolve,
                                          const FirewallSearch& find_firewalls);

// Returns this host's recent logs and its network settings, as text for a bug report. It blocks
// for up to 5 s, and needs no agent.
[[nodiscard]] std::string read_host_logs();

}  // namespace cierzo::doctor
