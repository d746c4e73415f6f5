#include "agent/leader/local_time.hpp"

#include <cctz/civil_time.h>
#include <cctz/time_zone.h>

#include <algorithm>

#include "resources/autoscale/time_window.hpp"

namespace cierzo {
namespace {

std::optional<cctz::time_zone> load_zone(const std::string& name) {
  cctz::time_zone zone;
  // cctz would also open a path.
  const bool is_name = !name.starts_with('/') && name.find_first_of(".:") == name.npos;
  return is_name && cctz::load_time_zone(name, &zone) ? std::optional(zone) : std::nullopt;
}

cctz::civil_second to_local(const cctz::time_zone& zone, std::int64_t seconds) {
  return cctz::convert(cctz::time_point<cctz::seconds>(cctz::seconds(seconds)), zone);
}

int days_since_monday(cctz::civil_day day) { return static_cast<int>(cctz::get_weekday(day)); }

}  // namespace

std::optional<int> minute_of_week(const std::string& time_zone, std::int64_t seconds) {
  const auto zone = load_zone(time_zone);
  if (!zone) return std::nullopt;
  const cctz::civil_second local = to_local(*zone, seconds);
  return days_since_monday(cctz::civil_day(local)) * minutes_per_day + local.hour() * 60 +
         local.minute();
}

std::optional<std::int64_t> latest_weekly_time(const std::string& time_zone,
                                               const std::set<int>& minutes, std::int64_t now) {
  const auto zone = load_zone(time_zone);
  if (!zone) return std::nullopt;
  const cctz::civil_day today(to_local(*zone, now));
  const cctz::civil_minute monday(today - days_since_monday(today));
  std::int64_t latest = 0;
  for (const int minute : minutes) {
    for (const int week : {-minutes_per_week, 0}) {
      // cctz converts a skipped or repeated time as the header describes.
      const std::int64_t time = cctz::convert(cctz::civil_second(monday + week + minute), *zone)
                                    .time_since_epoch()
                                    .count();
      if (time <= now) latest = std::max(latest, time);
    }
  }
  return latest;
}

}  // namespace cierzo
