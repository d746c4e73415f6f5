// Recognizes failovers in the leader's plans. Pure.
#pragma once
#include <map>
#include <set>

#include "monitor/notifications/tracker.hpp"
#include "resources/reconciler/plan.hpp"

namespace cierzo::notify {

// An instance fails over if it is started or promoted elsewhere, because its host is lost or its
// storage has failed there. A drain, a shutdown, a rollback, an update and a move on request are
// not failovers.
class FailoverDetector {
 public:
  // Takes every plan of a term from some point on, and returns each failover once. The first one
  // from a lost host comes with all instances of that host, also those that must wait.
  [[nodiscard]] Failovers take(const ClusterState& cluster, const Plan& plan);
  // Notes failovers that an earlier leader has found, so that take() does not return them again
  // when this leader starts the rest of their VMs. Call it before take().
  void inherit(const Failovers& failovers);

 private:
  void update_last_hosts(const ClusterState& cluster);

  // The host on which each instance last ran. Zero means that it has not run under this leader, so
  // it was on a host that has not reported, such as that of the last leader.
  std::map<InstanceName, HostId> homes_;
  std::set<InstanceName> inherited_;  // Since the last take().
  std::set<InstanceName> shut_down_;  // On purpose, and they have not run since.
  bool is_first_ = true;
};

}  // namespace cierzo::notify
