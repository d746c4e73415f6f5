// Decides how a live migration treats a guest that changes its memory faster than it is copied.
// QEMU slows such a guest down in steps, and would go on forever at the last one. Pure.
//
// At that step, a migration converges if its backlog shrinks from pass to pass. The backlog falls
// while QEMU sends, and jumps up at each sync of the dirty bitmap, so only its peaks are compared.
// A sync need not end a pass (pitfall L42: syncs within a pass), so passes are measured in bytes.
#pragma once
#include <chrono>
#include <cstdint>
#include <optional>

namespace cierzo {

// One object serves one migration.
class Convergence {
 public:
  // QEMU's figures about the guest's memory. All are 0 if libvirt has none.
  struct Sample {
    int throttle_percent = 0;  // The share of CPU time that QEMU withholds.
    std::uint64_t syncs = 0;
    std::uint64_t sent_bytes = 0, remaining_bytes = 0;
  };

  // Call it about once a second.
  void observe(const Sample& sample);

  // The longest pause at the switchover. QEMU switches once the rest of the copy fits into it.
  [[nodiscard]] std::chrono::milliseconds downtime() const;
  // True if the migration should be aborted, so that the guest gets its speed back.
  [[nodiscard]] bool cannot_converge() const;

 private:
  struct Pass {
    std::uint64_t peak_bytes = 0, copied_bytes = 0;
    std::uint64_t step_bytes = 0;  // The most that was copied between two samples.
    int samples = 0;
  };
  void finish_pass();

  int throttle_percent_ = 0;
  // The other members cover only the time at full throttle.
  std::optional<Sample> last_;
  Pass pass_;
  std::optional<std::uint64_t> lowest_peak_;
  std::uint64_t previous_peak_ = 0;
  int futile_passes_ = 0;  // Those since the lowest peak that did not shrink the backlog.
};

}  // namespace cierzo
