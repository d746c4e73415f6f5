// The leader's collection of the hosts' last reports. It is empty at the start of a term, and
// everything that has not been reported is unknown.
// (rule 15: inherited host leases; rule 18: unknown is not down)
#pragma once
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "monitor/inventory/report.hpp"
#include "resources/model/host.hpp"

namespace cierzo {

class Inventory {
 public:
  // Replaces the host's last report. `now` is the leader's clock, read after receipt. A report that
  // is not `polled` contributes only its error.
  void take(const Report& report, Time now);

  // Discards the report of a lost host that has returned.
  void forget(HostId host);

  // Notes that the host has newer reports that do not arrive. Until the next one, it counts like a
  // host whose hypervisor does not respond. (rule 18: unknown is not down)
  void mark_outdated(HostId host);

  [[nodiscard]] const Report* of(HostId host) const;

  // Returns why the host's hypervisor does not respond; empty if it does or there is no report.
  [[nodiscard]] PollError poll_error(HostId host) const;

  // Returns the digest of the host's last report; empty if there is none in this term.
  [[nodiscard]] std::string digest(HostId host) const;

  // Returns the input of plan(). VMs are unknown if their host is not online or its hypervisor does
  // not respond. A lost host's VMs stay listed, because their settings decide on fencing (rule 14:
  // lost and stopped hosts). The catalog supplies the instances of a stopped host.
  [[nodiscard]] std::vector<Observed> observed(const std::vector<HostFacts>& hosts) const;
  [[nodiscard]] std::vector<HostView> views(const std::vector<HostFacts>& hosts) const;

  // Returns the host's guest networks. A silent gateway is a fault if it answers an online host.
  [[nodiscard]] std::vector<NetworkState> network_states(HostId host,
                                                         const std::vector<HostFacts>& hosts) const;

 private:
  std::map<HostId, Report> known_;           // Their ages are converted to the leader's clock.
  std::map<HostId, PollError> poll_errors_;  // The errors of hosts without an inventory.
  std::set<HostId> outdated_;
};

}  // namespace cierzo
