#include "resources/model/storage/backup_policy.hpp"

#include "manifests/join.hpp"
#include "resources/common/units.hpp"

namespace cierzo {

std::string print_backup_interval(std::int64_t seconds) {
  return seconds == 0 ? "off" : print_duration(std::chrono::seconds(seconds));
}

std::optional<std::int64_t> parse_backup_interval(const std::string& text) {
  using namespace std::chrono_literals;
  if (is_off(text)) return 0;
  constexpr std::pair<std::string_view, std::int64_t> words[] = {
      {"hourly", 3600}, {"daily", 86400}, {"weekly", 604800}, {"monthly", 2592000}};
  for (const auto& [word, seconds] : words) {
    if (text == word) return seconds;
  }
  const auto interval = parse_duration(text);
  if (!interval || *interval < 1s) return std::nullopt;
  return *interval / 1s;
}

std::string print_backup_times(const BackupPolicy& policy) {
  return policy.at.empty() ? "" : manifests::join(policy.at, " and ") + " " + policy.time_zone;
}

std::string to_string(const BackupPolicy& policy) {
  std::string text = "to " + policy.repository;
  if (!policy.at.empty()) {
    text += ", at " + print_backup_times(policy);
  } else if (policy.every != 0) {
    text += ", every " + print_backup_interval(policy.every);
  }
  if (policy.verify != 0) text += ", verify " + print_backup_interval(policy.verify);
  for (std::size_t i = 0; i < policy.keep.size(); ++i) {
    if (policy.keep[i] == 0) continue;
    text += std::string(", ") + keep_rule_names[i] + " " + std::to_string(policy.keep[i]);
  }
  for (const RoleName& role : policy.roles) text += ", role " + role.value;
  for (const std::string& pattern : policy.exclude) text += ", without " + pattern;
  return text;
}

}  // namespace cierzo
