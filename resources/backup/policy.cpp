#include "resources/backup/policy.hpp"

#include <fmt/core.h>
#include <fnmatch.h>

#include <algorithm>

#include "manifests/ascii.hpp"
#include "resources/autoscale/time_window.hpp"
#include "resources/common/backoff.hpp"

namespace cierzo {
namespace {

// Seconds. A run that is further in the future was noted by a leader with a wrong clock.
constexpr std::int64_t timed_run_lead_max = 3600;

bool is_retry_due(std::int64_t first_retry, const ScheduleState& state, std::int64_t now) {
  if (state.failures == 0) return false;
  const std::chrono::seconds first(first_retry);
  const Backoff retries{first, first * 65536};
  return now >= state.failed_at + retries.after(state.failures) / std::chrono::seconds(1);
}

}  // namespace

bool is_repository_name(const std::string& name) {
  return manifests::is_alnum_or(name, "-_") && name.size() <= 40 && name[0] != '-';
}

std::string normalize_repository_url(const std::string& url, std::string& error) {
  std::string text = url;
  for (const std::string_view prefix : {"file://", "local:"}) {
    if (text.starts_with(prefix)) text.erase(0, prefix.size());
  }
  while (text.size() > 1 && text.back() == '/') text.pop_back();
  // In s3://NAME/PATH, other tools take NAME for a bucket and restic for a server.
  if (text.starts_with("s3://")) {
    const std::string first = text.substr(5, text.find('/', 5) - 5);
    const bool is_server = first.find_first_of(".:") != first.npos;
    text = "s3:" + std::string(is_server ? "" : "s3.amazonaws.com/") + text.substr(5);
  }
  const bool is_remote = text.starts_with("s3:") || text.starts_with("sftp:") ||
                         text.starts_with("rest:http://") || text.starts_with("rest:https://");
  const std::size_t slashes = text.find("://");
  const std::size_t begin = slashes == text.npos ? text.find(':') + 1 : slashes + 3;
  const std::string authority = text.substr(begin, text.find('/', begin) - begin);
  const std::size_t at = authority.rfind('@');
  if ((!is_remote && !text.starts_with('/')) || std::ranges::any_of(text, manifests::is_control) ||
      (is_remote && (authority.empty() || authority[0] == '-' || authority.contains("@-") ||
                     authority.contains("[-")))) {
    error =
        "a repository must be an absolute path, sftp:USER@HOST:/PATH, "
        "s3:https://SERVER/BUCKET or rest:https://SERVER/PATH";
  } else if (is_rest_url(text) && (at != authority.npos || text.find_first_of("?#") != text.npos)) {
    error = fmt::format("the address of a REST server must have no login or query; set {} and {}",
                        rest_user_key, rest_password_key);
  } else if (is_remote && at != authority.npos && authority.find(':') < at) {
    error = "the address of a repository must not contain a password";
  }
  return error.empty() ? text : "";
}

bool is_backed_up(const Instance& instance, const std::set<RoleName>& roles) {
  // A shared disk has no image from which a restore could make an empty one.
  if (roles.empty()) return instance.stateful || !storage_traits(instance.disk).managed;
  return std::ranges::any_of(instance.roles,
                             [&](const RoleName& role) { return roles.contains(role); });
}

// Such a disk keeps its data even if the role is stateless, so only `roles` leaves a role out.
std::set<std::string> find_unsaved_disks(const Instance& instance, const BackupPolicy& policy) {
  std::set<std::string> sources;
  if (!policy.roles.empty() && !is_backed_up(instance, policy.roles)) return sources;
  for (const ExternalDisk& disk : instance.external_disks) {
    const auto matches = [&](const std::string& pattern) {
      return pattern == disk.source || ::fnmatch(pattern.c_str(), disk.source.c_str(), 0) == 0;
    };
    if (disk.source != pool_source && disk.source != instance.image &&
        std::ranges::none_of(policy.exclude, matches))
      sources.insert(disk.source);
  }
  return sources;
}

std::set<RoleName> roles_without_scheduled_backup(const DesiredResource& desired) {
  const auto& policy = desired.resource->backup;
  std::set<RoleName> roles;
  for (const Instance& instance : desired.instances) {
    const bool covered = policy && is_backed_up(instance, policy->roles);
    if (instance.stateful && !covered) roles.insert(instance.roles.front());
  }
  return roles;
}

std::set<int> backup_minutes(const BackupPolicy& policy) {
  std::set<int> minutes;
  for (const std::string& time : policy.at) minutes.merge(parse_weekly_time(time));
  return minutes;
}

bool is_run_due(std::int64_t every, std::int64_t first_retry, const ScheduleState& state,
                std::int64_t now) {
  if (every == 0) return false;
  // A time far in the future was written by a leader with a wrong clock.
  if (now >= state.scheduled_at + every || state.scheduled_at > now + every) return true;
  return is_retry_due(first_retry, state, now);
}

bool is_timed_run_due(std::int64_t latest, std::int64_t first_retry, const ScheduleState& state,
                      std::int64_t now) {
  return state.scheduled_at < latest || state.scheduled_at > now + timed_run_lead_max ||
         is_retry_due(first_retry, state, now);
}

}  // namespace cierzo
