// Tells a guest that shows no sign of life from one that is only busy with something else. One
// object lasts as long as the VM's process on this host. Pure; times are on the host's clock.
//
// The signs of life are an answer of the guest's agent (or its sshd), an answer of its address, a
// packet that it sends, and a disk request, as during a crash dump or a file system check. Anything
// that the host cannot find out counts as a sign of life too, so that it restarts the timer. CPU
// time is none, because a kernel spins after a panic.
//
// A guest that a backup has left frozen still answers its address and reads its disks. Its only
// sign of life is a write, and after one it is judged like any other guest.
#pragma once
#include <cstdint>
#include <optional>
#include <utility>

#include "monitor/health/network_health.hpp"
#include "resources/model/silence.hpp"
#include "resources/providers/compute.hpp"

namespace cierzo {

class HangDetector {
 public:
  // What the host knows without asking the hypervisor.
  struct Signs {
    bool agent_answers = false;  // A refusal is an answer too.
    std::optional<Time> agent_answered_at{};
    std::optional<NetworkHealth::Answer> address{};  // The last probe.
    // The VM is paused or migrating, or the host's network or storage has a fault.
    bool is_excused = false;
    bool uses_ssh = false;  // The VM has no guest agent, whose channel would show a shutdown.
    std::optional<std::uint64_t> writes_when_left_frozen{};  // As in PolledVm.
  };

  // The VM was found running, after a live migration or a restart of the agent.
  explicit HangDetector(Time now = {}) : boot_began_(now) {}

  // The VM was started or reset, or its guest has rebooted.
  void note_boot(Time now);
  // A guest that still answers was asked to shut down.
  void note_shutdown_request() { asked_to_stop_ = true; }

  // Records the signs of life. Returns true if there are none, and the caller must pass the guest's
  // disk and network activity to take(). Call it every few seconds.
  [[nodiscard]] bool observe(const Signs& signs);
  // Records the guest's disk and network counters. None means that they could not be read.
  void take(const std::optional<GuestActivity>& activity, Time now);

  [[nodiscard]] const Silence& silence() const { return silence_; }
  // These functions are about the current boot. Its beginning is unknown in a VM found running.
  [[nodiscard]] std::optional<Time> boot_began() const {
    return boot_was_seen_ ? std::optional(boot_began_) : std::nullopt;
  }
  [[nodiscard]] bool agent_has_answered() const { return agent_answered_at_.has_value(); }
  [[nodiscard]] bool address_has_answered() const { return address_has_answered_; }

 private:
  void end_silence();

  Time boot_began_;
  bool boot_was_seen_ = false;
  bool earlier_boot_answered_ = false;
  std::optional<Time> agent_answered_at_;  // The last time in this boot.
  bool address_has_answered_ = false;
  // The first unanswered probe of an address that the guest should have had by then.
  std::optional<Time> address_missed_at_;
  bool asked_to_stop_ = false, uses_ssh_ = false;
  bool is_suspected_ = false;  // The last signs showed no life.
  bool was_excused_ = false;   // The next activity that is taken ends an excuse.
  Time excuse_ended_{};        // A boot or a shutdown gets its whole time again from then.
  // The counters at the last activity.
  std::optional<std::pair<std::uint64_t, std::uint64_t>> counters_;
  std::optional<std::uint64_t> frozen_writes_;  // From the last signs; none during an excuse.
  Time last_activity_{};
  std::uint32_t silences_ = 0;
  Silence silence_;
};

}  // namespace cierzo
