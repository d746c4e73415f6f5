// What the agent tells systemd (Type=notify, WatchdogSec=): a datagram to the socket that systemd
// named, as sd_notify(3) describes it. By hand, as the log is: libsystemd would be one more library
// in every agent for one line. Without systemd nothing happens. Main loop only; never waits.
#pragma once
#include <optional>
#include <string_view>

#include "resources/common/ids.hpp"

namespace cierzo::systemd {

// "READY=1", "STOPPING=1", "WATCHDOG=1"
void notify(std::string_view state);

// How often to say WATCHDOG=1, half of what is allowed; none: nobody waits for it.
[[nodiscard]] std::optional<Duration> watchdog_every();

}  // namespace cierzo::systemd
