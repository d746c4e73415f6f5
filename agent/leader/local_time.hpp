// Local time in the zones of the IANA database. Times are seconds since 1970, and minutes count
// from Monday 00:00. The functions return none if this host lacks the zone. The first call for a
// zone reads its file.
#pragma once
#include <cstdint>
#include <optional>
#include <set>
#include <string>

namespace cierzo {

[[nodiscard]] std::optional<int> minute_of_week(const std::string& time_zone, std::int64_t seconds);

// Returns the last time up to `now` at which one of the minutes began, or 0 without minutes. When
// the clocks change, a minute that they skip begins with the change, and one that they repeat
// counts only the first time.
[[nodiscard]] std::optional<std::int64_t> latest_weekly_time(const std::string& time_zone,
                                                             const std::set<int>& minutes,
                                                             std::int64_t now);

}  // namespace cierzo
