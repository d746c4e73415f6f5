// Checks rule 19 (mass-failure protection). While every leader must know that more than half of the
// hosts are without power, no VM of those hosts may be restarted, unless its host is confirmed
// lost.
#pragma once
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "agent/proto/messages.hpp"
#include "tests/simulation/cluster/timeline.hpp"
#include "tests/support/drivers/provider.hpp"

namespace cierzo::simulation {

class MassFailureWatch {
 public:
  using Fail = std::function<void(const std::string&)>;
  // `known_after` is the time after a power cut by which every leader counts the host as failed.
  MassFailureWatch(std::size_t hosts, Duration known_after, Fail fail)
      : known_after_(known_after), fail_(std::move(fail)), hosts_(hosts) {}

  void loses_power(Time now, HostIndex host, const FakeProvider& hypervisor);
  void boots(HostIndex host) { hosts_[host] = {}; }
  // The host may be recorded as stopped, and then does not count.
  void is_stopped(HostIndex host) { hosts_[host].excused = true; }
  void confirmed(HostIndex host) { hosts_[host].excused = true; }
  void undeclared(const std::set<InstanceName>& names);
  // Checks a command that a leader sends or resends.
  void ordered(Time now, const Command& command);

 private:
  struct Host {
    std::optional<Time> away_since;
    bool excused = false;
  };
  [[nodiscard]] bool counts(Time now, const Host& host) const {
    return host.away_since && !host.excused && now - *host.away_since >= known_after_;
  }

  const Duration known_after_;
  const Fail fail_;
  std::vector<Host> hosts_;
  std::map<InstanceName, HostIndex> ran_on_;  // At the time of that host's power cut.
  std::set<Stamp> judged_;
};

}  // namespace cierzo::simulation
