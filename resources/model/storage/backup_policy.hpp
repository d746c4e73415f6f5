// The backup policy of a resource: where, how often, and for how long. Pure.
#pragma once
#include <array>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "resources/common/ids.hpp"

namespace cierzo {

// The rules of `keep`. Each keeps the newest backup of that many periods that have a backup.
enum class KeepRule { last, hourly, daily, weekly, monthly, yearly };
inline constexpr std::array<const char*, 6> keep_rule_names = {"last",   "hourly",  "daily",
                                                               "weekly", "monthly", "yearly"};
using KeepCounts = std::array<int, keep_rule_names.size()>;  // By KeepRule.

struct BackupPolicy {
  std::string repository;
  std::int64_t every = 0;  // Seconds. 0 means that backups are made only by hand.
  // The interval of verifications, in seconds. 0 means that they are made only by hand.
  std::int64_t verify = 0;
  KeepCounts keep{};           // If all are 0, every backup is kept.
  std::set<RoleName> roles{};  // Empty selects the stateful roles.
  // Times of day for parse_weekly_time(). With them, `every` is the longest time between two.
  std::vector<std::string> at{};
  std::string time_zone{};  // The time zone of `at`, as a name of the IANA database.
  // Shell patterns for the disks of domain templates that the backups are meant to lack.
  std::vector<std::string> exclude{};
  bool operator==(const BackupPolicy&) const = default;
};

// Returns "90s" or "1w", or "off" for 0, as a manifest has it.
[[nodiscard]] std::string print_backup_interval(std::int64_t seconds);
// Parses those, "hourly", "daily", "weekly" or "monthly" (30 days) into whole seconds.
[[nodiscard]] std::optional<std::int64_t> parse_backup_interval(const std::string& text);

// Returns "02:00 and sat 14:00 Europe/Madrid", or an empty string without times of day.
[[nodiscard]] std::string print_backup_times(const BackupPolicy& policy);

// Returns "to offsite, every 1h, verify 1w, hourly 24".
[[nodiscard]] std::string to_string(const BackupPolicy& policy);

}  // namespace cierzo
