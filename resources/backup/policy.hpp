// What a backup policy covers and when it is due, and the addresses of repositories. Pure.
#pragma once
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "resources/model/cluster_state.hpp"

namespace cierzo {

// The format level for `backup.exclude`, for backups that lack a VM, and for repeated backups.
inline constexpr std::uint32_t incomplete_backups_level = 2;

// True for a name of at most 40 letters, digits, hyphens and underscores.
[[nodiscard]] bool is_repository_name(const std::string& name);
// Converts a directory, an SFTP or an S3 address to restic's form, or sets `error`.
[[nodiscard]] std::string normalize_repository_url(const std::string& url, std::string& error);

// True for a repository on a server of restic's REST protocol, which can be append-only.
[[nodiscard]] inline bool is_rest_url(const std::string& url) { return url.starts_with("rest:"); }
// The credentials of such a server. They have the names that later versions of restic read.
inline constexpr const char* rest_user_key = "RESTIC_REST_USERNAME";
inline constexpr const char* rest_password_key = "RESTIC_REST_PASSWORD";

// True when a backup has the instance's disks.
[[nodiscard]] bool is_backed_up(const Instance& instance, const std::set<RoleName>& roles);
// Returns the writable disks of the instance's template that the policy does not exclude. No backup
// has them.
[[nodiscard]] std::set<std::string> find_unsaved_disks(const Instance& instance,
                                                       const BackupPolicy& policy);
// Returns the first role of each stateful instance that no scheduled backup covers.
[[nodiscard]] std::set<RoleName> roles_without_scheduled_backup(const DesiredResource& desired);

// Returns the policy's times of day as minutes since Monday 00:00 in its time zone.
[[nodiscard]] std::set<int> backup_minutes(const BackupPolicy& policy);

// The past runs of a scheduled job. The times are seconds since 1970, or 0.
struct ScheduleState {
  std::int64_t scheduled_at = 0, failed_at = 0;
  unsigned failures = 0;  // In a row.
};
// True when the next run is due. After a failure that is `first_retry` seconds later, and twice as
// late after each further one, but never later than the next regular run.
[[nodiscard]] bool is_run_due(std::int64_t every, std::int64_t first_retry,
                              const ScheduleState& state, std::int64_t now);
// Like is_run_due(), for a schedule by time of day. `latest` is its last time that is not after
// `now`, or 0.
[[nodiscard]] bool is_timed_run_due(std::int64_t latest, std::int64_t first_retry,
                                    const ScheduleState& state, std::int64_t now);

}  // namespace cierzo
