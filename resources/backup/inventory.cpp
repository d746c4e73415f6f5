#include "resources/backup/inventory.hpp"

#include <algorithm>
#include <charconv>
#include <chrono>
#include <ranges>
#include <set>
#include <tuple>

#include "manifests/join.hpp"

namespace cierzo {
namespace {

// A late backup counts as a jump of the clock. Without a limit, a resource whose backups are always
// late would keep all of them.
constexpr int free_jumps_max = 8;
constexpr std::size_t described_missing_max = 5;

// Tags have the form KEY=VALUE.
std::vector<std::string> tag_values(const StoredSnapshot& snapshot, const std::string& key) {
  std::vector<std::string> values;
  for (const std::string& tag : snapshot.tags) {
    if (tag.starts_with(key + "=")) values.push_back(tag.substr(key.size() + 1));
  }
  return values;
}

std::string tag_value(const StoredSnapshot& snapshot, const std::string& key) {
  const std::vector<std::string> values = tag_values(snapshot, key);
  return values.empty() ? "" : values.front();
}

template <class Number>
Number tag_number(const StoredSnapshot& snapshot, const std::string& key) {
  const std::string text = tag_value(snapshot, key);
  Number number = 0;
  std::from_chars(text.data(), text.data() + text.size(), number);
  return number;
}

std::vector<std::string> label_tags(const BackupLabel& backup, const std::string& content) {
  std::vector<std::string> tags{"cierzo=" + content,
                                "backup=" + backup.id,
                                "resource=" + backup.resource,
                                "cluster=" + backup.cluster,
                                "lineage=" + backup.lineage,
                                "time=" + std::to_string(backup.time),
                                "sequence=" + std::to_string(backup.sequence),
                                "clock=" + std::to_string(backup.clock_epoch),
                                "origin=" + backup.origin,
                                backup.manual ? "manual=yes" : "manual=no"};
  if (!backup.only_instance.empty()) tags.push_back("only=" + backup.only_instance);
  return tags;
}

// A part may have been written twice, by a task that was repeated.
void add_part_if_whole(const StoredSnapshot& snapshot, StoredBackup& backup) {
  const StoredPart part{
      {tag_number<unsigned>(snapshot, "part"), tag_number<unsigned>(snapshot, "parts"),
       tag_value(snapshot, "instance"), tag_number<std::uint64_t>(snapshot, "bytes"),
       tag_value(snapshot, "frozen") == "yes", tag_values(snapshot, "disk"),
       tag_values(snapshot, "missing")},
      snapshot};
  const auto is_there = [&](const std::string& disk) {
    return std::ranges::any_of(backup.snapshots,
                               [&](const std::string& id) { return id.starts_with(disk); });
  };
  if (part.index >= part.count || !std::ranges::all_of(part.disks, is_there)) return;
  backup.parts[part.index] = part;
  if (part.index == 0) backup.missing = part.missing;
  backup.complete = backup.parts.size() == part.count;
}

// If several resources have had the name, it is the first that gave it up afterward.
std::string owner_of_backup(const BackupLabel& backup, const std::vector<BackupAlias>& aliases) {
  const BackupAlias* first = nullptr;
  for (const BackupAlias& alias : aliases) {
    if (alias.name == backup.resource && alias.cluster == backup.cluster &&
        backup.sequence < alias.until && (!first || alias.until < first->until)) {
      first = &alias;
    }
  }
  return first ? first->owner : backup.resource;
}

// A backup that is dated after its successor sorts by the successor's time.
std::vector<StoredBackup> in_order_of_creation(std::vector<StoredBackup> backups) {
  const auto series = [](const StoredBackup& backup) {
    return std::tie(backup.owner, backup.cluster);
  };
  std::ranges::stable_sort(backups, {}, [](const StoredBackup& backup) {
    return std::tie(backup.owner, backup.cluster, backup.sequence, backup.time);
  });
  std::vector<std::pair<std::int64_t, std::size_t>> order(backups.size());
  for (std::size_t i = backups.size(); i-- > 0;) {
    order[i] = {backups[i].time, i};
    if (i + 1 < backups.size() && series(backups[i]) == series(backups[i + 1]))
      order[i].first = std::min(order[i].first, order[i + 1].first);
  }
  std::ranges::sort(order);
  std::vector<StoredBackup> sorted;
  for (const auto& [time, index] : order) sorted.push_back(std::move(backups[index]));
  return sorted;
}

std::int64_t period_of(KeepRule rule, std::int64_t time) {
  const std::int64_t day = time / 86400;
  const std::chrono::year_month_day date{std::chrono::sys_days{std::chrono::days{day}}};
  switch (rule) {
    case KeepRule::hourly:
      return time / 3600;
    case KeepRule::daily:
      return day;
    case KeepRule::weekly:
      return (day + 3) / 7;  // Day 0 was a Thursday.
    case KeepRule::monthly:
      return std::int64_t{int{date.year()}} * 12 + unsigned{date.month()};
    case KeepRule::yearly:
      return int{date.year()};
    case KeepRule::last:
      break;
  }
  return time;
}

// `backups` are a result of backups_of().
std::vector<StoredBackup> find_expired_in_series(const std::vector<StoredBackup>& backups,
                                                 const KeepCounts& keep) {
  KeepCounts left = keep;
  std::array<std::optional<std::int64_t>, keep_rule_names.size()> last_period;
  bool has_newest = false, has_verified = false, has_good = false;
  std::vector<StoredBackup> expired;
  const StoredBackup* successor = nullptr;
  int jumps = 0;
  for (auto backup = backups.rbegin(); backup != backups.rend(); ++backup) {
    if (!backup->complete) {
      // The next backup reuses the data of the newest incomplete ones. A verified backup that has
      // lost a snapshot may still be the best that there is.
      if (has_newest && (backup->verified_at == 0 || has_good)) expired.push_back(*backup);
      continue;
    }
    const bool verified = backup->verified_at != 0;
    const bool good = backup->verified_at > backup->failed_at;
    bool kept =
        keep == KeepCounts{} || !has_newest || (verified && !has_verified) || (good && !has_good);
    has_newest = true;
    has_verified = has_verified || verified;
    has_good = has_good || good;
    const bool precedes_jump = successor && (successor->clock_epoch != backup->clock_epoch ||
                                             successor->time < backup->time);
    if (precedes_jump) ++jumps;
    successor = &*backup;
    for (std::size_t i = 0; i < left.size(); ++i) {
      const auto rule = static_cast<KeepRule>(i);
      const std::int64_t period = period_of(rule, backup->time);
      const bool has_periods = rule != KeepRule::last,
                 is_free = has_periods && precedes_jump && jumps <= free_jumps_max;
      if (has_periods && !is_free && last_period[i] == period) continue;
      last_period[i] = period;
      if (!is_free) --left[i];
      kept = kept || left[i] >= 0;
    }
    if (!kept) expired.push_back(*backup);
  }
  return expired;
}

// `keep` also applies to the whole backups alone, and to those that have what another one lacks. A
// backup stays if any of these series keeps it.
std::vector<StoredBackup> find_displaced(const std::vector<StoredBackup>& backups,
                                         const KeepCounts& keep) {
  std::vector<StoredBackup> expired = find_expired_in_series(backups, keep);
  const auto spare = [&](const auto& belongs) {
    std::vector<StoredBackup> series;
    std::set<std::string> kept;
    for (const StoredBackup& backup : backups) {
      if (backup.complete && belongs(backup)) kept.insert(series.emplace_back(backup).id);
    }
    for (const StoredBackup& backup : find_expired_in_series(series, keep)) kept.erase(backup.id);
    std::erase_if(expired, [&](const StoredBackup& backup) { return kept.contains(backup.id); });
  };
  std::set<std::string> gaps;
  for (const StoredBackup& backup : backups) gaps.insert_range(backup.missing);
  spare([](const StoredBackup& backup) { return backup.missing.empty(); });
  for (const std::string& gap : gaps)
    spare([&](const StoredBackup& backup) { return !std::ranges::contains(backup.missing, gap); });
  return expired;
}

}  // namespace

std::string describe_missing(const std::vector<std::string>& missing) {
  const auto shown = missing | std::views::take(described_missing_max);
  const std::size_t more = missing.size() - shown.size();
  return "it lacks the " + manifests::join(shown, ", the ") +
         (more == 0 ? "" : " and " + std::to_string(more) + " more");
}

std::vector<std::string> disk_tags(const BackupLabel& backup, const std::string& name) {
  std::vector<std::string> tags = label_tags(backup, "disk");
  tags.push_back("name=" + name);
  return tags;
}

std::vector<std::string> part_tags(const BackupLabel& backup, const PartLabel& part) {
  std::vector<std::string> tags = label_tags(backup, "part");
  tags.insert(tags.end(),
              {"part=" + std::to_string(part.index), "parts=" + std::to_string(part.count),
               "instance=" + part.instance, "bytes=" + std::to_string(part.bytes),
               part.frozen ? "frozen=yes" : "frozen=no"});
  for (const std::string& disk : part.disks) tags.push_back("disk=" + disk);
  for (std::string entry : part.missing) {
    std::ranges::replace(entry, ',', ';');  // restic splits a tag at each comma.
    tags.push_back("missing=" + entry);
  }
  return tags;
}

std::vector<std::string> verification_tags(const BackupLabel& backup, bool passed,
                                           std::int64_t at) {
  std::vector<std::string> tags = label_tags(backup, "verification");
  tags.push_back((passed ? "passed=" : "failed=") + std::to_string(at));
  return tags;
}

std::vector<StoredBackup> find_backups(const std::vector<StoredSnapshot>& snapshots,
                                       const std::vector<BackupAlias>& aliases) {
  std::map<std::pair<std::string, std::string>, StoredBackup> found;
  const auto backup_of = [&](const StoredSnapshot& snapshot) -> StoredBackup* {
    const BackupLabel label{tag_value(snapshot, "backup"),
                            tag_value(snapshot, "resource"),
                            tag_value(snapshot, "cluster"),
                            tag_number<std::int64_t>(snapshot, "time"),
                            tag_value(snapshot, "manual") == "yes",
                            tag_value(snapshot, "lineage"),
                            tag_number<std::int64_t>(snapshot, "sequence"),
                            tag_number<unsigned>(snapshot, "clock"),
                            tag_value(snapshot, "origin"),
                            tag_value(snapshot, "only")};
    if (tag_value(snapshot, "cierzo").empty() || label.id.empty()) return nullptr;
    return &found.try_emplace({label.resource, label.id}, StoredBackup{label}).first->second;
  };
  for (const StoredSnapshot& snapshot : snapshots) {
    StoredBackup* backup = backup_of(snapshot);
    if (backup == nullptr) continue;
    backup->snapshots.push_back(snapshot.id);
    backup->verified_at =
        std::max(backup->verified_at, tag_number<std::int64_t>(snapshot, "passed"));
    backup->failed_at = std::max(backup->failed_at, tag_number<std::int64_t>(snapshot, "failed"));
  }
  for (const StoredSnapshot& snapshot : snapshots) {
    StoredBackup* backup = backup_of(snapshot);
    if (backup && tag_value(snapshot, "cierzo") == "part") add_part_if_whole(snapshot, *backup);
  }
  std::vector<StoredBackup> backups;
  for (auto& [key, backup] : found) {
    backup.owner = owner_of_backup(backup, aliases);
    backups.push_back(std::move(backup));
  }
  return in_order_of_creation(std::move(backups));
}

bool has_instance(const StoredBackup& backup, const std::string& instance) {
  return std::ranges::any_of(backup.parts,
                             [&](const auto& part) { return part.second.instance == instance; });
}

std::vector<StoredBackup> backups_of(std::vector<StoredBackup> backups,
                                     const std::string& instance) {
  std::erase_if(backups, [&](const StoredBackup& backup) {
    return backup.only_instance != instance &&
           (instance.empty() || !has_instance(backup, instance));
  });
  return backups;
}

std::vector<StoredBackup> find_newest_backups(const std::vector<StoredBackup>& backups,
                                              const std::string& cluster) {
  std::vector<StoredBackup> newest;
  for (auto backup = backups.rbegin(); backup != backups.rend(); ++backup) {
    if (!backup->complete) continue;
    if (backup->cluster == cluster) return {*backup};
    if (std::ranges::count(newest, backup->cluster, &StoredBackup::cluster) == 0)
      newest.push_back(*backup);
  }
  return newest;
}

bool is_in_scope(const StoredBackup& backup, const PruneScope& scope) {
  if (backup.cluster != scope.cluster && !scope.all_clusters) return false;
  return !scope.scheduled ||
         (backup.lineage == scope.lineage && !(backup.manual && backup.complete));
}

std::vector<StoredBackup> find_expired_backups(const std::vector<StoredBackup>& backups,
                                               const KeepCounts& keep) {
  std::set<std::string> series, ids;
  for (const StoredBackup& backup : backups) series.insert(backup.only_instance);
  // The whole backups come first, so that no partial one expires in favor of one that expires too.
  for (const std::string& instance : series) {
    std::vector<StoredBackup> left = backups_of(backups, instance);
    std::erase_if(left, [&](const StoredBackup& backup) { return ids.contains(backup.id); });
    for (const StoredBackup& backup : find_displaced(left, keep)) {
      if (backup.only_instance == instance) ids.insert(backup.id);
    }
  }
  std::vector<StoredBackup> expired = backups;
  std::erase_if(expired, [&](const StoredBackup& backup) { return !ids.contains(backup.id); });
  return expired;
}

void spare_last_backups(const std::vector<StoredBackup>& backups,
                        std::vector<StoredBackup>& expired) {
  std::map<std::string, std::string> newest;  // The ID by instance.
  for (const StoredBackup& backup : backups) {
    for (const auto& [index, part] : backup.parts) {
      if (backup.complete && !part.instance.empty()) newest[part.instance] = backup.id;
    }
  }
  const auto ids = std::views::values(newest) | std::ranges::to<std::set>();
  std::erase_if(expired, [&](const StoredBackup& backup) { return ids.contains(backup.id); });
}

}  // namespace cierzo
