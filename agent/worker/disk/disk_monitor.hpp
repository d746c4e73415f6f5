// Monitors the file systems that hold this host's VM disks, one for each storage class. A class is
// stalled while it completes no write, and hung once that has lasted for the hung-disk timeout. The
// monitor also kills VMs on the leader's order while a class hangs. Main loop only.
// (rule 37: hung disks)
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
  // Changes recovery.hung_disk_timeout, also for a stall that has begun.
  void set_hung_timeout(Duration timeout) {
    hung_timeout_ = timeout;
    for (auto& [name, watched] : watched_) watched.judge.set_hung_timeout(timeout);
  }
  [[nodiscard]] const DiskHealth& health() const { return health_; }
  [[nodiscard]] bool is_stalled(const std::string& storage_class) const;
  [[nodiscard]] bool is_hung(const std::string& storage_class) const;
  [[nodiscard]] bool is_failing(const std::string& storage_class) const;
  // True if the probe has seen a write take a second or more, at any moment from one second before
  // `time` until now. The disk may be faulty or only busy.
  [[nodiscard]] bool has_stalled_since(Time time) const { return delayed_until_ > time; }
  // Records whether the last poll has failed to list the disks.
  void note_unreadable(bool is_unreadable) { is_unreadable_ = is_unreadable; }
  // Records the storage classes of the last poll. A class that the poll reports as unavailable is
  // left out of health().
  void note_classes(const ClassUsages& classes) { classes_ = classes; }
  // Records that a poll has failed. The suspended classes then count in health() again, because
  // they may be the reason why the hypervisor hangs.
  void note_failed_poll();
  // Suspends the hung storage classes: the drivers treat them as unavailable, so that the VMs in
  // the other classes can still be managed. A class is newly suspended only if another class works
  // and `may_suspend` is true. The suspension of a class that works again ends in any case.
  // (rule 37.7: suspended storage classes)
  void suspend_hung_classes(bool may_suspend);
  [[nodiscard]] bool is_suspended(const std::optional<DiskUse>& disk) const {
    return disk && suspended_.contains(disk->storage_class);
  }
  [[nodiscard]] const std::set<std::string>& suspended_classes() const { return suspended_; }
  // Performs FenceVm: kills the VM, unless the disk has recovered. `vm` is none if the instance's
  // VM is known to have ended.
  void fence(const InstanceName& name, const std::optional<PolledVm>& vm,
             const std::function<void(Outcome)>& done);

 private:
  struct Watched {
    DiskJudge judge;
    DiskHealth health{};
    int missed_readings = 0;
  };

  void poll_disk_probes();
  void update_class_health(Watched& watched, std::vector<DiskReading> readings,
                           bool counts_in_health);

  Executor& executor_;
  DiskWatch* const driver_;
  ReportTrigger& trigger_;
  LogSink& log_;
  Duration hung_timeout_;
  std::map<std::string, Watched> watched_;  // By storage class.
  ClassUsages classes_;
  std::set<std::string> suspended_;
  DiskHealth health_;
  std::optional<Time> delayed_until_;  // One second after the probe last saw a slow write.
  bool is_started_ = false, is_unreadable_ = false;
  Lifetime lifetime_;
};

}  // namespace cierzo
