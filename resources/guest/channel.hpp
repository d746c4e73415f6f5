// The interface for running commands in the guests of one host. The QEMU guest agent and SSH
// implement it. Calls block for a bounded time, may come from any thread, and do not throw.
#pragma once
#include "resources/common/ids.hpp"
#include "resources/common/outcome.hpp"
#include "resources/guest/command.hpp"

namespace cierzo {

class GuestChannel {
 public:
  GuestChannel() = default;
  GuestChannel(const GuestChannel&) = delete;
  GuestChannel& operator=(const GuestChannel&) = delete;
  virtual ~GuestChannel() = default;

  // Checks that the guest accepts commands, within about a second. A failure of another kind than
  // `unreachable` has a text for an administrator, such as a rejected login or a wrong host key.
  [[nodiscard]] virtual Outcome ping(const InstanceName& name) = 0;
  // Starts a command and does not wait for it. Its output goes to a file in the guest, so daemons
  // that it leaves behind do not delay its end.
  [[nodiscard]] virtual Outcome start_command(const InstanceName& name, const GuestCommand& command,
                                              GuestHandle& handle) = 0;
  [[nodiscard]] virtual GuestProgress command_progress(const InstanceName& name,
                                                       const GuestHandle& handle) = 0;
  // Sets the guest's clock, which stands still during a pause, to the host's time.
  [[nodiscard]] virtual Outcome set_clock(const InstanceName& name) = 0;
  // True from the beginning of a freeze by this host until the end of its thaw, which can take
  // minutes. The guest runs no commands meanwhile, and its services may stall. It does not block.
  [[nodiscard]] virtual bool is_freezing(const InstanceName& /*name*/) const { return false; }
};

}  // namespace cierzo
