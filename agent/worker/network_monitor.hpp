// Runs the probes of this host's guest networks. monitor/health/network_health.hpp has the rules.
// Main loop only.
#pragma once
#include <optional>
#include <vector>

#include "agent/runtime/lifetime.hpp"
#include "agent/worker/instance_state.hpp"
#include "agent/worker/report_trigger.hpp"
#include "monitor/health/network_health.hpp"
#include "resources/common/executor.hpp"

namespace cierzo {

class NetworkMonitor {
 public:
  // Without a `probe` nothing is ever reported.
  NetworkMonitor(Executor& executor, NetworkProbe* probe, ReportTrigger& trigger)
      : executor_(executor), probe_(probe), trigger_(trigger) {}

  // Takes the host's instances, and starts a probe if one is due. Call it before each report.
  void update(const std::vector<const LocalInstance*>& instances);
  // Sets the size of the cluster, whose hosts share a budget of ARP broadcasts.
  void set_host_count(std::size_t count) { health_.set_host_count(count); }

  // True unless it is known that no probe will reach the address of the VM, which must exist.
  [[nodiscard]] bool can_probe(const LocalInstance& local) const;
  [[nodiscard]] const NetworkHealth& health() const { return health_; }

 private:
  Executor& executor_;
  NetworkProbe* const probe_;
  ReportTrigger& trigger_;
  NetworkHealth health_;
  bool probing_ = false;
  Lifetime lifetime_;
};

}  // namespace cierzo
