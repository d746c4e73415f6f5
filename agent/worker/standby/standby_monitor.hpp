// Prepares the guests of this host's standbys for a takeover, and judges whether each is ready for
// one. Main loop only. (docs/design/STANDBY.md)
#pragma once
#include <map>
#include <memory>
#include <vector>

#include "agent/runtime/lifetime.hpp"
#include "agent/worker/report_trigger.hpp"
#include "monitor/health/guest_monitor.hpp"
#include "resources/providers/compute.hpp"

namespace cierzo {

class StandbyMonitor {
 public:
  // All arguments must outlive this object.
  StandbyMonitor(Executor& executor, GuestChannel& guests, ReportTrigger& owner)
      : executor_(executor), guests_(guests), owner_(owner) {}
  StandbyMonitor(const StandbyMonitor&) = delete;
  StandbyMonitor& operator=(const StandbyMonitor&) = delete;

  // Updates each standby's state from a successful poll, and fails one that has missed a time
  // limit. `unfinished` has the commands whose effects no earlier poll has shown.
  void update(const HostPoll& poll, const std::map<Stamp, Action>& unfinished);
  void handle_vm_event(const VmEvent& event);

  [[nodiscard]] bool is_ready(const InstanceName& name) const;
  [[nodiscard]] std::vector<Standby> report() const;  // HostInventory::standbys

 private:
  struct Watched {
    Watched() = default;
    Watched(const Watched&) = delete;
    Watched& operator=(const Watched&) = delete;
    ~Watched();
    void fail(std::string why);

    Standby standby;
    GuestDisks disks;
    std::shared_ptr<GuestMonitor> guest;  // Null once it has failed.
    Time ready_by{};
    bool was_ready = false, is_preparing = false;
    Lifetime lifetime;
  };

  void start_guest_monitor(Watched& one, const VmMetadata& vm, Duration boot_limit);
  void update_readiness(Watched& one);
  void run_standby_script(Watched& one);

  Executor& executor_;
  GuestChannel& guests_;
  ReportTrigger& owner_;
  std::map<InstanceName, Watched> watched_;
};

}  // namespace cierzo
