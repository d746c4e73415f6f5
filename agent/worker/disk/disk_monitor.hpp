// Follows the health of the file system that has this host's disks, and fences VMs while it hangs
// (rule 37). Main loop only.
#pragma once
#include <functional>
#include <optional>

#include "agent/runtime/lifetime.hpp"
#include "agent/runtime/log_sink.hpp"
#include "agent/worker/report_trigger.hpp"
#include "monitor/health/disk_health.hpp"
#include "resources/common/executor.hpp"
#include "resources/providers/disk_watch.hpp"

namespace cierzo {

class DiskMonitor {
 public:
  // Without a driver, the disk always counts as healthy.
  DiskMonitor(Executor& executor, DiskWatch* driver, Duration hung_timeout, ReportTrigger& trigger,
              LogSink& log);

  void start();  // Further calls have no effect.
  [[nodiscard]] const DiskHealth& health() const { return health_; }
  // True if a write has taken a second since then, whether the disk is faulty or only busy.
  [[nodiscard]] bool has_stalled_since(Time time) const { return delayed_until_ > time; }
  // Records whether the last poll has failed to list the disks.
  void note_unreadable(bool is_unreadable) { is_unreadable_ = is_unreadable; }
  // Performs FenceVm. `vm` is none if the instance's VM is known to have ended.
  void fence(const InstanceName& name, const std::optional<PolledVm>& vm,
             const std::function<void(Outcome)>& done);

 private:
  void read();

  Executor& executor_;
  DiskWatch* const driver_;
  ReportTrigger& trigger_;
  LogSink& log_;
  DiskJudge judge_;
  DiskHealth health_;
  std::optional<Time> delayed_until_;
  int missed_readings_ = 0;
  bool is_started_ = false, is_unreadable_ = false;
  Lifetime lifetime_;
};

}  // namespace cierzo
