// Judges from outside whether a guest has come up: by the answers of its agent and its address, and
// by its serial console. A guest that runs commands knows better (guest_monitor.hpp). Pure; times
// are on the host's clock.
#pragma once
#include <optional>
#include <string>
#include <string_view>

#include "resources/guest/cloud_init_result.hpp"
#include "resources/model/guest_boot.hpp"
#include "resources/model/observed.hpp"

namespace cierzo {

class BootWatch {
 public:
  // What the last probe of the guest's address has shown.
  enum class Address { cannot_be_probed, not_probed_yet, silent, answers };
  struct Signs {
    // None if the VM was found running, after a live migration or a restart of the agent.
    std::optional<Time> boot_began{};
    Readiness readiness = Readiness::booting;
    Address address = Address::cannot_be_probed;
    bool has_channel = true;  // The manifest names the guest agent or SSH.
    bool uses_cloud_init = false;
  };

  // Records the end of the console's log, which may be any bytes.
  void take_console(std::string_view log);

  // A guest that has come up stays so for this boot, even if it is paused or falls silent.
  [[nodiscard]] GuestBoot observe(const Signs& signs, Time now);

 private:
  [[nodiscard]] GuestBoot::Stage judge_stage(const Signs& signs, Time now) const;

  std::optional<Time> boot_began_;
  std::optional<Time> first_answer_;  // In this boot, from the agent, a check or the address.
  bool has_come_up_ = false;
  std::string last_lines_;
  CloudInitResult cloud_init_;
};

}  // namespace cierzo
