// What the leader knows of all hosts: their last reports, merged. It knows nothing at the start of
// a term, and says *unknown* for what it has not heard. (rules 15, 18)
#pragma once
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "monitor/inventory/report.hpp"
#include "resources/model/cluster_state.hpp"

namespace cierzo {

class Inventory {
 public:
  // A report replaces all that was known of its host. `now`: the receiver's clock, read after
  // receipt. One that is no inventory (not `surveyed`) says only why there is none yet.
  void take(const Report& report, Time now);

  // A host that was lost is back: what it said before does not count any more, whatever it is.
  void forget(HostId host);

  [[nodiscard]] const Report* of(HostId host) const;

  // Why the hypervisor of that host does not answer, as the host said last; empty: it answers, or
  // the host has said nothing.
  [[nodiscard]] PollError poll_error(HostId host) const;

  // The digest of the last report of that host; empty: none in this term.
  [[nodiscard]] std::string digest(HostId host) const;

  // What plan() sees. An instance of a host that is not alive, or whose hypervisor does not answer,
  // is unknown; that of a lost host too, since what it last reported decides what its loss proves
  // (rule 14); what a held host ran is listed from the catalog where it has not reported.
  // `room`: an earlier answer that is not needed any more; what it has allocated is used again.
  [[nodiscard]] std::vector<Observed> observed(const std::vector<HostFacts>& hosts,
                                               std::vector<Observed> room = {}) const;
  [[nodiscard]] std::vector<HostView> views(const std::vector<HostFacts>& hosts) const;

 private:
  struct Known {
    Report report;  // Its times are turned into the receiver's.
    std::string digest;
  };
  std::map<HostId, Known> known_;
  std::map<HostId, PollError> not_surveyed_;  // Hosts that have no inventory yet, and why.
};

}  // namespace cierzo
