// Collects the signs of each guest's boot, and passes them to the VM's BootWatch, which decides
// whether the guest has come up (monitor/health/boot_watch.hpp). Main loop only.
#pragma once
#include <functional>
#include <set>
#include <utility>

#include "agent/runtime/lifetime.hpp"
#include "agent/worker/instance_state.hpp"
#include "agent/worker/network_monitor.hpp"
#include "agent/worker/report_trigger.hpp"
#include "resources/common/executor.hpp"
#include "resources/providers/console.hpp"

namespace cierzo {

class BootMonitor {
 public:
  // Returns the state of an instance, or null if it has none any more.
  using Find = std::function<LocalInstance*(const InstanceName&)>;

  // `console` is null if the compute driver has none.
  BootMonitor(Executor& executor, Console* console, const NetworkMonitor& network,
              ReportTrigger& trigger, Find find)
      : executor_(executor),
        console_(console),
        network_(network),
        trigger_(trigger),
        find_(std::move(find)) {}

  // Updates LocalInstance::boot, and reads the console of a guest that is awaited. Call it before
  // each report.
  void update(LocalInstance& local);

 private:
  [[nodiscard]] BootWatch::Address judge_address(const LocalInstance& local) const;
  void read_console(const PolledVm& vm);

  Executor& executor_;
  Console* const console_;
  const NetworkMonitor& network_;
  ReportTrigger& trigger_;
  const Find find_;
  std::set<InstanceName> reading_;  // A read is in progress, or has ended recently.
  Lifetime lifetime_;
};

}  // namespace cierzo
