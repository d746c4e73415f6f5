#include "resources/schema/backup/settings.hpp"

#include <algorithm>
#include <utility>

#include "manifests/ascii.hpp"
#include "manifests/join.hpp"
#include "resources/autoscale/time_window.hpp"
#include "resources/backup/policy.hpp"
#include "resources/common/units.hpp"
#include "resources/desired/expand.hpp"
#include "resources/desired/stateful_defaults.hpp"
#include "resources/schema/attributes.hpp"
#include "resources/schema/export/field_names.hpp"
#include "resources/schema/type_fields.hpp"

namespace cierzo {
namespace {

constexpr std::int64_t default_backup_interval = 86400, default_verify_interval = 7 * 86400;
constexpr std::size_t backup_times_max = 48;
constexpr std::size_t excluded_disks_max = 64, excluded_disk_bytes_max = 255;

// Returns seconds. `minutes` are those of a week, and not empty.
std::int64_t longest_gap(const std::set<int>& minutes) {
  int longest = 0, previous = *minutes.rbegin() - minutes_per_week;
  for (const int minute : minutes)
    longest = std::max(longest, minute - std::exchange(previous, minute));
  return std::int64_t{longest} * 60;
}

class BackupReader : FieldReport {
 public:
  BackupReader(const manifests::Entry& attribute, const ResourceContext& context,
               const FileReader& read_file)
      : FieldReport(context.report(attribute.key)),
        attribute_(attribute),
        context_(context),
        read_file_(read_file) {}

  std::optional<BackupPolicy> read() {
    const auto* entries = attribute_.value.get<manifests::Hash>();
    if (!entries) {
      if (!is_off(scalar_text(attribute_.value).value_or("")))
        reject(attribute_.value, "must be a mapping such as {repo: REPOSITORY, every: 1h}, or off");
      return {};
    }
    policy_.every = default_backup_interval;
    check_keys(*entries, backup_fields);
    const std::size_t reported_before = reported();
    for (const manifests::Entry& entry : *entries) read_entry(entry);
    if (reported() == reported_before) complete_schedule(*entries);
    if (!manifests::find(*entries, "repo"))
      error(attribute_.at, "repo", "required: a name from `agentctl backup repo add`");
    if (!manifests::has_errors(context_.diagnostics))
      check_instances(manifests::find(*entries, "verify") != nullptr);
    return policy_;
  }

 private:
  void read_entry(const manifests::Entry& entry) {
    const std::string text = scalar_text(entry.value).value_or("");
    if (entry.key == "repo") {
      policy_.repository = text;
      if (!is_repository_name(text))
        reject(entry.value, entry.key, "must be a name from `agentctl backup repo add`");
    } else if (entry.key == "every" || entry.key == "verify") {
      const auto seconds = parse_backup_interval(text);
      (entry.key == "every" ? policy_.every : policy_.verify) = seconds.value_or(0);
      if (seconds) return;
      reject(entry.value, entry.key,
             "must be a duration such as 30m, 6h or 2d, or hourly, daily, weekly, monthly or off");
    } else if (entry.key == "at") {
      read_times(entry.value);
    } else if (entry.key == "time_zone") {
      policy_.time_zone = text;
      if (!is_time_zone(text, read_file_)) reject(entry.value, entry.key, expected_time_zone);
    } else if (entry.key == "keep") {
      read_keep(entry.value);
    } else if (entry.key == "roles") {
      read_roles(entry.value);
    } else if (entry.key == "exclude") {
      read_excluded_disks(entry.value);
    }
  }

  void read_times(const manifests::Value& value) {
    const manifests::Array times = as_list(value);
    if (times.empty() || times.size() > backup_times_max)
      return error(value.at, "at", "must have 1 to " + std::to_string(backup_times_max) + " times");
    for (const manifests::Value& time : times) {
      policy_.at.push_back(scalar_text(time).value_or(""));
      if (parse_weekly_time(policy_.at.back()).empty())
        reject(time, "at", "must be a time of day such as '02:00' or 'mon-fri 22:30'");
    }
  }

  // `every: daily` may accompany a daily time, because that is how people say it.
  void complete_schedule(const manifests::Hash& entries) {
    const manifests::Value* zone = manifests::find(entries, "time_zone");
    if (policy_.at.empty()) {
      if (zone)
        error(zone->at, "time_zone", "applies only to `at`; add a time such as at: '02:00'");
      return;
    }
    const std::int64_t gap = longest_gap(backup_minutes(policy_));
    const manifests::Value* every = manifests::find(entries, "every");
    if (every && policy_.every != gap) {
      error(every->at, "every",
            "contradicts `at`; remove it, and name the days or several times there, as in "
            "at: 'sun 02:00' or at: ['02:00', '14:00']");
    }
    policy_.every = gap;
    if (zone) return;
    policy_.time_zone = "UTC";
    warn(manifests::find(entries, "at")->at, "`at` is in UTC; for local time, add `time_zone`");
  }

  void read_keep(const manifests::Value& value) {
    const auto* rules = value.get<manifests::Hash>();
    if (!rules) return reject(value, "keep", "must be a mapping such as {hourly: 24, daily: 7}");
    const std::vector<std::string> names(keep_rule_names.begin(), keep_rule_names.end());
    child("keep").check_keys(*rules, names);
    bool valid = true;
    for (const manifests::Entry& rule : *rules) {
      const auto name = std::ranges::find(names, rule.key);
      const auto count = parse_small_number(canonical_text(rule.value).value_or(""));
      valid = valid && name != names.end() && count;
      if (name == names.end()) continue;
      if (!count) {
        reject(rule.value, "keep." + rule.key, "must be a number of backups from 0 to 9999");
      } else {
        policy_.keep[static_cast<std::size_t>(name - names.begin())] = *count;
      }
    }
    if (valid && policy_.keep == KeepCounts{})
      reject(value, "keep", "must keep at least one backup; omit it to keep all");
  }

  void read_roles(const manifests::Value& value) {
    std::vector<std::string> declared;
    for (const auto& [role, at] : context_.role_at) declared.push_back(role.value);
    const manifests::Array names = as_list(value);
    if (names.empty()) reject(value, "roles", "must name a role; omit it for the stateful roles");
    for (const manifests::Value& name : names) {
      const std::string text = scalar_text(name).value_or("");
      policy_.roles.insert({text});
      if (std::ranges::count(declared, text) > 0) continue;
      child("roles").unknown(name.at, text, declared, "unknown role " + manifests::shown(name));
    }
  }

  void read_excluded_disks(const manifests::Value& value) {
    const manifests::Array patterns = as_list(value);
    if (patterns.size() > excluded_disks_max)
      return error(value.at, "exclude", "has too many disks; use a pattern such as /srv/disks/*");
    for (const manifests::Value& pattern : patterns) {
      const std::string& text = policy_.exclude.emplace_back(scalar_text(pattern).value_or(""));
      if (text.empty() || text.size() > excluded_disk_bytes_max ||
          std::ranges::any_of(text, manifests::is_control))
        reject(pattern, "exclude", "must be the path of a disk, or a pattern such as /srv/disks/*");
    }
  }

  // `obstacle` says why the verifications may always fail, and is usually empty.
  void choose_verification(bool is_given, const std::string& obstacle) {
    if (is_given) {
      if (policy_.verify != 0 && !obstacle.empty()) warn(attribute_.at, "`verify` " + obstacle);
    } else if (policy_.every != 0 && obstacle.empty()) {
      policy_.verify = default_verify_interval;
    } else if (policy_.every != 0) {
      warn(attribute_.at,
           "is not verified, because that " + obstacle + "; set `verify` to weekly or to off");
    }
  }

  void check_instances(bool has_verify) {
    Resource whole = with_all_slots(context_.resource);  // A role may be scaled out later.
    apply_stateful_defaults(whole, context_.type, nullptr);
    bool covers_any = false;
    std::string obstacle;
    std::set<std::string> unsaved;
    for (const Instance& instance : expand(whole, context_.type)) {
      const bool is_covered = is_backed_up(instance, policy_.roles);
      covers_any = covers_any || is_covered;
      unsaved.merge(find_unsaved_disks(instance, policy_));
      if (instance.access == GuestAccess::ssh)
        obstacle = "needs the QEMU guest agent in every image, also with `channel: ssh`";
      if (!is_covered && !storage_traits(instance.disk).managed)
        obstacle = "needs every role with `disk_mode: shared` in `roles`";
    }
    for (const auto& [name, attribute] : context_.type.attributes) {
      if (attribute.kind == AttributeKind::share && value_or(whole.attributes, name).contains(':'))
        obstacle = "needs `" + name + "`, whose NFS server a test VM cannot reach";
    }
    if (!unsaved.empty() && whole.ensure != Ensure::absent) {
      error(attribute_.at,
            "cannot include the writable disks of a domain template; move their data to `volumes`, "
            "or leave them out with exclude: ['" +
                manifests::join(unsaved, "', '") + "']");
    }
    choose_verification(has_verify, obstacle);
    if (!covers_any)
      error(attribute_.at, "no role is stateful; name the roles to back up under `roles`");
  }

  const manifests::Entry& attribute_;
  const ResourceContext& context_;
  const FileReader& read_file_;
  BackupPolicy policy_;
};

}  // namespace

std::optional<BackupPolicy> read_backup_settings(const manifests::Entry& attribute,
                                                 const ResourceContext& context,
                                                 const FileReader& read_file) {
  return BackupReader(attribute, context, read_file).read();
}

}  // namespace cierzo
