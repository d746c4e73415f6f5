#include "resources/lab/expiry.hpp"

#include <chrono>

#include "manifests/ascii.hpp"
#include "resources/lab/seats.hpp"

namespace cierzo {
namespace {

// Removes a prefix that matches the pattern, in which '0' stands for a digit. Returns its digits as
// one number.
std::optional<int> take_digits(std::string_view& text, std::string_view pattern) {
  if (text.size() < pattern.size()) return std::nullopt;
  int number = 0;
  for (std::size_t i = 0; i < pattern.size(); ++i) {
    if (pattern[i] == '0' ? !manifests::is_digit(text[i]) : pattern[i] != text[i]) {
      return std::nullopt;
    }
    if (pattern[i] == '0') number = number * 10 + (text[i] - '0');
  }
  text.remove_prefix(pattern.size());
  return number;
}

// Returns the seconds of a time such as 1830.
std::optional<int> seconds_of_day(std::optional<int> time) {
  if (!time || *time / 100 > 23 || *time % 100 > 59) return std::nullopt;
  return *time / 100 * 3600 + *time % 100 * 60;
}

std::optional<int> parse_utc_offset(std::string_view text) {
  if (text == "Z" || text == "UTC") return 0;
  if (!text.starts_with('+') && !text.starts_with('-')) return std::nullopt;
  const int sign = text.front() == '-' ? -1 : 1;
  text.remove_prefix(1);
  const auto offset = seconds_of_day(take_digits(text, text.size() == 4 ? "0000" : "00:00"));
  return offset && text.empty() ? std::optional(sign * *offset) : std::nullopt;
}

}  // namespace

std::optional<std::int64_t> parse_expiry(std::string_view text) {
  const auto date = take_digits(text, "0000-00-00");
  const auto time = seconds_of_day(take_digits(text, text.starts_with('T') ? "T00:00" : " 00:00"));
  const int second = take_digits(text, ":00").value_or(0);
  if (text.starts_with(' ')) text.remove_prefix(1);
  const auto offset = parse_utc_offset(text);
  if (!date || !time || second > 59 || !offset) return std::nullopt;
  const std::chrono::year_month_day day{
      std::chrono::year(*date / 10000),
      std::chrono::month(static_cast<unsigned>(*date / 100 % 100)),
      std::chrono::day(static_cast<unsigned>(*date % 100))};
  if (!day.ok()) return std::nullopt;
  const std::int64_t days = std::chrono::sys_days(day).time_since_epoch().count();
  return days * 86400 + *time + second - *offset;
}

std::string describe_expiry(const Resource& resource, std::int64_t now) {
  if (!is_lab(resource)) return {};
  const std::string text = lab_attribute(resource, "expires");
  const auto end = parse_expiry(text);
  return end && *end <= now ? "expired at " + text : "";
}

}  // namespace cierzo
