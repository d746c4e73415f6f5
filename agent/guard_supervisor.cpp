#include "agent/guard_supervisor.hpp"

#include "agent/runtime/log.hpp"

namespace cierzo {

void GuardSupervisor::run() {
  guard_.beat(executor_.now());
  check();
  executor_.after(Guard::beat_every, [this, due = executor_.now() + Guard::beat_every] {
    telemetry_.sample_timer(due);
    run();
  });
}

void GuardSupervisor::check() {
  election_.set_guarded(guard_.alive(executor_.now()) && guard_.knows_all_vms());
  const std::uint64_t changes = guard_.changes();
  const std::string current = guard_.error(executor_.now());
  if (changes == changes_ && current == error_) return;
  changes_ = changes;
  if (error_ != current) {
    if (!current.empty()) {
      log::error("this host cannot run VMs: " + current);
    } else if (error_) {
      log::info("the guard is running");
    }
    error_ = current;
  }
  worker_.guard_changed();
}

}  // namespace cierzo
