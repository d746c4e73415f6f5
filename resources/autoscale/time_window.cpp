#include "resources/autoscale/time_window.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <array>

#include "manifests/number.hpp"

namespace cierzo {
namespace {

constexpr std::array<std::string_view, 7> day_names = {"mon", "tue", "wed", "thu",
                                                       "fri", "sat", "sun"};
constexpr int every_day = 0x7f;

std::optional<int> parse_day(std::string_view text) {
  const auto found = std::ranges::find(day_names, text);
  if (found == day_names.end()) return std::nullopt;
  return static_cast<int>(found - day_names.begin());
}

// Parses "mon-wed,fri". A range may wrap around, as in "sat-mon".
std::optional<int> parse_days(std::string_view text) {
  const std::size_t comma = text.find(',');
  const std::string_view range = text.substr(0, comma);
  const std::size_t dash = range.find('-');
  const auto first = parse_day(range.substr(0, dash));
  const auto last = dash == range.npos ? first : parse_day(range.substr(dash + 1));
  const auto rest = comma == text.npos ? 0 : parse_days(text.substr(comma + 1));
  if (!first || !last || !rest) return std::nullopt;
  int days = *rest | 1 << *last;
  for (int day = *first; day != *last; day = (day + 1) % 7) days |= 1 << day;
  return days;
}

// Parses "08:30" or "8:30", up to "24:00".
std::optional<int> parse_time_of_day(std::string_view text) {
  const std::size_t colon = text.find(':');
  if (colon > 2 || text.size() != colon + 3) return std::nullopt;
  const auto hour = manifests::parse_integer(text.substr(0, colon), 10, false);
  const auto minute = manifests::parse_integer(text.substr(colon + 1), 10, false);
  if (!hour || !minute || *minute > 59 || *hour * 60 + *minute > minutes_per_day) return {};
  return static_cast<int>(*hour * 60 + *minute);
}

bool opens_on(const TimeWindow& window, int day) { return (window.days >> day & 1) != 0; }

}  // namespace

std::optional<TimeWindow> parse_time_window(std::string_view text) {
  const std::size_t space = text.find(' ');
  const bool has_times = space != text.npos || text.contains(':');
  const bool has_days = space != text.npos || !has_times;
  const auto days = has_days ? parse_days(text.substr(0, space)) : every_day;
  if (!days) return std::nullopt;
  if (!has_times) return TimeWindow{.days = *days, .end = minutes_per_day};
  const std::string_view hours = has_days ? text.substr(space + 1) : text;
  const std::size_t dash = hours.find('-');
  if (dash == hours.npos) return std::nullopt;
  const auto begin = parse_time_of_day(hours.substr(0, dash));
  const auto end = parse_time_of_day(hours.substr(dash + 1));
  if (!begin || !end || *begin == *end || *begin == minutes_per_day) return std::nullopt;
  return TimeWindow{.days = *days, .begin = *begin, .end = *end};
}

std::set<int> parse_weekly_time(std::string_view text) {
  const std::size_t space = text.find(' ');
  const auto days = space == text.npos ? every_day : parse_days(text.substr(0, space));
  const auto minute = parse_time_of_day(text.substr(space == text.npos ? 0 : space + 1));
  std::set<int> minutes;
  if (!days || !minute || *minute == minutes_per_day) return minutes;
  for (int day = 0; day < 7; ++day) {
    if ((*days >> day & 1) != 0) minutes.insert(day * minutes_per_day + *minute);
  }
  return minutes;
}

std::string to_string(const TimeWindow& window) {
  std::string days;
  for (int first = 0; first < 7; ++first) {
    if (!opens_on(window, first)) continue;
    int last = first;
    while (last < 6 && opens_on(window, last + 1)) ++last;
    days += days.empty() ? "" : ",";
    days += day_names.at(static_cast<std::size_t>(first));
    if (last > first) days.append("-").append(day_names.at(static_cast<std::size_t>(last)));
    first = last;
  }
  return fmt::format("{} {:02}:{:02}-{:02}:{:02} {}", days, window.begin / 60, window.begin % 60,
                     window.end / 60, window.end % 60, window.time_zone);
}

bool is_open(const TimeWindow& window, int minute) {
  const int day = minute / minutes_per_day, of_day = minute % minutes_per_day;
  const bool has_begun = opens_on(window, day) && of_day >= window.begin;
  if (window.begin < window.end) return has_begun && of_day < window.end;
  return has_begun || (opens_on(window, (day + 6) % 7) && of_day < window.end);
}

}  // namespace cierzo
