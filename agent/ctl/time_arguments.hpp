// Points in time as people write them. Pure.
#pragma once
#include <chrono>
#include <optional>
#include <string>

namespace cierzo::ctl {

// "90s", "10m", "2h", "3d": so long before `now`; "2024-05-01", "2024-05-01T10:00",
// "2024-05-01 10:00:30": by the clock of this machine, with a Z behind it in UTC, as events are
// printed. None: it is none of these.
[[nodiscard]] std::optional<std::chrono::sys_seconds> read_since(const std::string& text,
                                                                 std::chrono::sys_seconds now);

}  // namespace cierzo::ctl
