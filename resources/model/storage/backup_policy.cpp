#include "resources/model/storage/backup_policy.hpp"

#include "manifests/join.hpp"
#include "manifests/number.hpp"

namespace cierzo {
namespace {

constexpr std::pair<char, std::int64_t> interval_units[] = {
    {'w', 7 * 86400}, {'d', 86400}, {'h', 3600}, {'m', 60}, {'s', 1}};

}  // namespace

std::string print_backup_interval(std::int64_t seconds) {
  for (const auto& [unit, length] : interval_units) {
    if (seconds % length == 0) return std::to_string(seconds / length) + unit;
  }
  return {};
}

std::optional<std::int64_t> parse_backup_interval(const std::string& text) {
  constexpr std::pair<std::string_view, std::int64_t> words[] = {
      {"never", 0}, {"hourly", 3600}, {"daily", 86400}, {"weekly", 604800}, {"monthly", 2592000}};
  for (const auto& [word, seconds] : words) {
    if (text == word) return seconds;
  }
  if (text.size() < 2 || text.size() > 7) return std::nullopt;
  const std::int64_t number =
      manifests::parse_number<unsigned>(text.substr(0, text.size() - 1)).value_or(0);
  if (number == 0) return std::nullopt;
  for (const auto& [unit, length] : interval_units) {
    if (text.back() == unit) return number * length;
  }
  return std::nullopt;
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
  return text;
}

}  // namespace cierzo
