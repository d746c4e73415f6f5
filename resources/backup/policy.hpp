// The backup policy of a resource: where, how often, and for how long. Pure.
#pragma once
#include <array>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "resources/model/cluster_state.hpp"

namespace cierzo {

// The rules of `keep`. Each keeps the newest backup of that many periods that have a backup.
enum class KeepRule { last, hourly, daily, weekly, monthly, yearly };
inline constexpr std::array<const char*, 6> keep_rule_names = {"last",   "hourly",  "daily",
                                                               "weekly", "monthly", "yearly"};
using KeepCounts = std::array<int, keep_rule_names.size()>;  // By KeepRule.

struct BackupPolicy {
  std::string repository;
  std::int64_t every = 0;      // Seconds. 0 means that backups are made only by hand.
  std::int64_t verify = 0;     // Likewise.
  KeepCounts keep{};           // If all are 0, every backup is kept.
  std::set<RoleName> roles{};  // Empty selects the stateful roles.
  bool operator==(const BackupPolicy&) const = default;
};

// Parses "90s", "15m", "1h", "2d", "1w", "hourly", "daily", "weekly" or "monthly" (30 days) into
// seconds, and "never" into 0.
[[nodiscard]] std::optional<std::int64_t> parse_backup_interval(const std::string& text);

// "to offsite, every 1h, verify 1w, hourly 24". It is the stored form, Resource::backup.
[[nodiscard]] std::string print_backup_policy(const BackupPolicy& policy);
// Returns none for the empty text. It ignores what a later version may have added.
[[nodiscard]] std::optional<BackupPolicy> parse_backup_policy(const std::string& text);

// True for a name of at most 40 letters, digits, hyphens and underscores.
[[nodiscard]] bool is_repository_name(const std::string& name);
// Converts a directory, an SFTP or an S3 address to restic's form, or sets `error`.
[[nodiscard]] std::string normalize_repository_url(const std::string& url, std::string& error);

// True when a backup has the instance's disks.
[[nodiscard]] bool is_backed_up(const Instance& instance, const std::set<RoleName>& roles);
// Returns the first roles of the stateful instances that no schedule covers.
[[nodiscard]] std::set<RoleName> unprotected_roles(const DesiredResource& desired);

// The past runs of a scheduled job. The times are seconds since 1970, or 0.
struct ScheduleState {
  std::int64_t scheduled_at = 0, failed_at = 0;
  unsigned failures = 0;  // In a row.
};
// True when the next run is due. After a failure that is `first_retry` seconds later, and twice as
// late after each further one, but never later than the next regular run.
[[nodiscard]] bool is_run_due(std::int64_t every, std::int64_t first_retry,
                              const ScheduleState& state, std::int64_t now);

}  // namespace cierzo
