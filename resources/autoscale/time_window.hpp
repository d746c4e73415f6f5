// Weekly time windows, which raise the minimum of an autoscaled role, and the weekly times at which
// backups begin. Pure.
#pragma once
#include <optional>
#include <set>
#include <string>
#include <string_view>

namespace cierzo {

inline constexpr int minutes_per_day = 24 * 60;
inline constexpr int minutes_per_week = 7 * minutes_per_day;

struct TimeWindow {
  int min = 0;   // The minimum number of instances while the window is open.
  int days = 0;  // The days on which it opens. Bit 0 is Monday.
  // Minutes since local midnight. If `end` is not after `begin`, it closes on the next day.
  int begin = 0, end = 0;
  std::string time_zone = "UTC";  // A name of the IANA database.
  bool operator==(const TimeWindow&) const = default;
};

// Parses "mon-fri 08:30-18:00", "sat,sun 22:00-02:00", "08:00-20:00" (daily) or "sat" (all day).
// Only the days and times of the result are set.
[[nodiscard]] std::optional<TimeWindow> parse_time_window(std::string_view text);

// Parses "02:00" (daily) or "mon-fri 22:30" into minutes since Monday 00:00. Empty after an error.
[[nodiscard]] std::set<int> parse_weekly_time(std::string_view text);

// Returns "mon-fri 08:30-18:00 Europe/Madrid".
[[nodiscard]] std::string to_string(const TimeWindow& window);

// `minute` counts from Monday 00:00 in the window's time zone, and is below minutes_per_week.
[[nodiscard]] bool is_open(const TimeWindow& window, int minute);

}  // namespace cierzo
