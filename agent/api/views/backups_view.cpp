#include "agent/api/views/backups_view.hpp"

#include <algorithm>

#include "agent/leader/backup/coordinator.hpp"
#include "agent/leader/local_time.hpp"
#include "agent/worker/storage_monitor.hpp"
#include "election/catalog/format_level.hpp"
#include "manifests/join.hpp"
#include "resources/backup/policy.hpp"
#include "resources/common/text.hpp"

namespace cierzo::api {
namespace {

std::string describe_summary(const BackupSummary& summary, bool unfrozen, const std::string& times,
                             const std::vector<std::string>& stayed_frozen) {
  std::vector<std::string> parts;
  if (summary.has_age_seconds()) {
    parts.push_back(
        "the last is " + describe_age(summary.age_seconds()) +
        (summary.missing().empty() ? "" : " and incomplete") +
        (unfrozen ? " and not frozen, " : ", ") +
        (summary.has_verified_age_seconds()
             ? "the last verified one is " + describe_age(summary.verified_age_seconds())
             : "none is verified"));
  } else if (!summary.repository().empty()) {
    parts.push_back(times.empty() ? "none yet" : "none yet, scheduled at " + times);
  }
  if (const auto& roles = summary.unprotected_roles(); !roles.empty()) {
    parts.push_back(
        (summary.has_age_seconds() && summary.repository().empty() ? "no policy" : "none") +
        std::string(" for the stateful role") + (roles.size() == 1 ? " " : "s ") +
        manifests::join(roles, ", "));
  }
  if (!stayed_frozen.empty())
    parts.push_back("no freeze of " + manifests::join(stayed_frozen, ", ") +
                    ", which stayed frozen");
  if (!summary.activity().empty()) parts.push_back(summary.activity());
  return manifests::join(parts, "; ");
}

BackupSummary summarize(const Leader& leader, const DesiredResource& desired, std::int64_t now) {
  const BackupRecords& records = leader.backups().records();
  const std::string& name = desired.resource->name.value;
  BackupSummary summary;
  if (const auto& policy = desired.resource->backup) summary.set_repository(policy->repository);
  for (const RoleName& role : roles_without_scheduled_backup(desired))
    summary.add_unprotected_roles(role.value);
  const backup::History history = value_or(records.histories, name);
  const auto age = [now](std::int64_t at) {
    return static_cast<double>(std::max<std::int64_t>(now - at, 0));
  };
  if (history.last_at() != 0) {
    summary.set_last_id(history.last_id());
    *summary.mutable_missing() = history.missing();
    summary.set_last_at(format_wall_time(history.last_at()));
    summary.set_age_seconds(age(history.last_at()));
  }
  if (history.verified_at() != 0) {
    summary.set_verified_at(format_wall_time(history.verified_at()));
    summary.set_verified_age_seconds(age(history.verified_at()));
  }
  const auto add_problem = [&summary](const char* kind, const std::string& text) {
    if (text.empty()) return;
    summary.add_problems(text);
    summary.add_problem_kinds(kind);
  };
  add_problem("repository", missing_repository(leader.backups().records(), *desired.resource));
  add_problem("backup", history.backup_error());
  add_problem("verify", history.verify_error());
  add_problem("prune", history.prune_error());
  if (const auto& policy = desired.resource->backup;
      policy && !policy->at.empty() && !minute_of_week(policy->time_zone, now)) {
    add_problem("time-zone", "the leader lacks the time zone " + policy->time_zone + ", so " +
                                 name +
                                 " is backed up by UTC; install the packages tzdata and, on Debian "
                                 "13, tzdata-legacy on every voter");
  }
  if (history.latest_time() > now + clock_tolerance) {
    add_problem("clock",
                name + " has a backup that is dated in the future (" +
                    format_wall_time(history.latest_time()) +
                    "); check the hosts' clocks. Retention and restore use the order in which "
                    "the backups were made");
  }
  for (const auto& [id, job] : leader.jobs().records()) {
    if (!job.has_backup() || job.resource() != name || has_ended(job.state())) continue;
    if (summary.activity().empty() || job.state() != jobs::WAITING) {
      summary.set_activity(kind_name(job.kind()) + " job " + id +
                           (job.state() == jobs::WAITING ? " is waiting" : " is running"));
    }
  }
  std::vector<std::string> stayed_frozen;
  for (const Instance& instance : desired.instances) {
    if (leader.desired().stayed_frozen().contains(instance.name))
      stayed_frozen.push_back(instance.name.value);
  }
  summary.set_text(describe_summary(summary, history.unfrozen(), history.times(), stayed_frozen));
  return summary;
}

// Without a lineage, the last backup is one of disks that have since been deleted or replaced.
void add_backup_ages(const BackupRecords& records, std::int64_t now, ResourceRow& row) {
  const backup::History* history = find_value(records.histories, row.name());
  if (history == nullptr || history->lineage().empty()) return;
  std::map<std::string_view, std::int64_t> times;
  for (const auto& saved : history->saved()) times[saved.instance()] = saved.at();
  for (InstanceRow& instance : *row.mutable_instances()) {
    if (const std::int64_t* at = find_value(times, instance.name()))
      instance.set_backup_age_seconds(static_cast<double>(std::max<std::int64_t>(now - *at, 0)));
  }
}

}  // namespace

void add_backup_summaries(const Leader& leader, std::int64_t now,
                          google::protobuf::RepeatedPtrField<ResourceRow>& resources) {
  for (ResourceRow& row : resources) {
    const DesiredResource* found = leader.desired().find({row.name()});
    if (found == nullptr || found->resource->ensure == Ensure::absent) continue;
    BackupSummary summary = summarize(leader, *found, now);
    add_backup_ages(leader.backups().records(), now, row);
    if (!summary.text().empty()) *row.mutable_backup() = std::move(summary);
  }
}

std::string missing_repository(const BackupRecords& records, const Resource& resource) {
  const auto& policy = resource.backup;
  if (!policy || records.repositories.contains(policy->repository)) return {};
  return resource.name.value + " is not backed up, because there is no repository " +
         policy->repository + "; add it with: agentctl backup repo add " + policy->repository +
         " URL";
}

std::string why_policy_needs_upgrade(const election::Catalog& catalog, const Resource& resource) {
  if (!resource.backup || resource.backup->exclude.empty() ||
      election::format_level(catalog) >= incomplete_backups_level)
    return {};
  return resource.name.value +
         ": `backup.exclude` needs a higher format level; upgrade all hosts, and run: agentctl "
         "cluster upgrade";
}

std::string describe_age(double seconds) {
  const auto whole = static_cast<std::int64_t>(seconds);
  if (whole >= 3 * 86400) return std::to_string(whole / 86400) + " days old";
  return format_duration(std::chrono::seconds(whole)) + " old";
}

}  // namespace cierzo::api
