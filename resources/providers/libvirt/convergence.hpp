// Decides how a live migration treats a guest that changes its memory faster than it is copied.
// QEMU slows such a guest down in steps, and would go on forever at the last one. Pure.
#pragma once
#include <chrono>
#include <cstdint>
#include <optional>

namespace cierzo {

// One object serves one migration.
class Convergence {
 public:
  // Takes the share of CPU time that QEMU withholds, and its count of passes over the memory.
  void observe(int throttle_percent, std::uint64_t pass);

  // The longest pause at the switchover. QEMU switches once the rest of the copy fits into it.
  [[nodiscard]] std::chrono::milliseconds downtime() const;
  // True if the migration should be aborted, so that the guest gets its speed back.
  [[nodiscard]] bool cannot_converge() const;

 private:
  int throttle_percent_ = 0;
  std::uint64_t pass_ = 0;
  std::optional<std::uint64_t> first_slowest_pass_;
};

}  // namespace cierzo
