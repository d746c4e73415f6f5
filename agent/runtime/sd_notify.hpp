// The sd_notify(3) protocol for Type=notify and WatchdogSec=, without a dependency on libsystemd.
// Does nothing outside systemd. Main loop only; never blocks.
#pragma once
#include <optional>
#include <string_view>

#include "resources/common/ids.hpp"

namespace cierzo::systemd {

// Sends a state such as "READY=1", "STOPPING=1" or "WATCHDOG=1".
void notify(std::string_view state);

// Returns how often to send WATCHDOG=1 (half of the timeout), or nothing without a watchdog.
[[nodiscard]] std::optional<Duration> watchdog_every();

}  // namespace cierzo::systemd
