#include "agent/ctl/time_arguments.hpp"

#include <algorithm>
#include <charconv>
#include <ctime>

namespace cierzo::ctl {
namespace {

std::optional<std::chrono::seconds> unit(const std::string& text) {
  using namespace std::chrono_literals;
  if (text == "s" || text.empty()) return 1s;
  if (text == "m") return 1min;
  if (text == "h") return 1h;
  if (text == "d") return 24h;
  return std::nullopt;
}

}  // namespace

std::optional<std::chrono::sys_seconds> read_since(const std::string& text,
                                                   std::chrono::sys_seconds now) {
  const char* const end = text.data() + text.size();
  std::uint32_t count = 0;
  const auto read = std::from_chars(text.data(), end, count);
  if (read.ec == std::errc{}) {
    if (const auto length = unit(std::string(read.ptr, end))) return now - count * *length;
  }
  for (const char* format :
       {"%Y-%m-%dT%H:%M:%S", "%Y-%m-%d %H:%M:%S", "%Y-%m-%dT%H:%M", "%Y-%m-%d %H:%M", "%Y-%m-%d"}) {
    tm parts{};
    parts.tm_isdst = -1;
    const char* rest = ::strptime(text.c_str(), format, &parts);
    if (rest == nullptr) continue;
    std::string zone = rest;
    if (zone.starts_with('.'))
      zone.erase(0, std::min(zone.find_first_not_of(".0123456789"), zone.size()));
    if (!zone.empty() && zone != "Z") continue;
    const time_t at = zone.empty() ? ::mktime(&parts) : ::timegm(&parts);
    return std::chrono::sys_seconds(std::chrono::seconds(at));
  }
  return std::nullopt;
}

}  // namespace cierzo::ctl
