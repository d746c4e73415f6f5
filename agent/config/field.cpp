// Parses and formats single values of the configuration.
#include <algorithm>
#include <array>
#include <cmath>
#include <filesystem>
#include <sstream>

#include "agent/config/keys.hpp"
#include "manifests/ascii.hpp"
#include "manifests/number.hpp"
#include "manifests/scalar.hpp"
#include "resources/common/units.hpp"

namespace cierzo {

bool is_name(std::string_view text) {
  constexpr std::size_t name_max = 63;
  return text.size() <= name_max && manifests::is_alnum_or(text, ".-_") && text[0] != '-' &&
         text[0] != '.';
}

namespace config {
namespace {

using manifests::YamlNode;

std::string shown(const YamlNode& node) {
  if (node.kind == YamlNode::Kind::scalar) return "'" + node.text.substr(0, 60) + "'";
  if (node.kind == YamlNode::Kind::null) return "nothing";
  return node.kind == YamlNode::Kind::sequence ? "a list" : "a mapping";
}

// Splits "2%" or "2 %" into "2" and "%".
std::pair<std::string, std::string> number_and_unit(const std::string& text) {
  const std::size_t end = text.find_first_not_of("0123456789.");
  if (end == std::string::npos) return {text, {}};
  const std::size_t unit = text.find_first_not_of(' ', end);
  return {text.substr(0, end), unit == std::string::npos ? std::string() : text.substr(unit)};
}

}  // namespace

void Field::refuse(const std::string& wanted) const {
  errors_.push_back(
      manifests::error_at(node_.at, path_, "must be " + wanted + ", got " + shown(node_)));
}

template <class Value, class Parser>
std::optional<Value> Field::parse(const std::string& wanted, Parser parser) const {
  std::optional<Value> value;
  if (node_.kind == YamlNode::Kind::scalar && !node_.text.empty()) parser(node_.text, value);
  if (!value) refuse(wanted);
  return value;
}

std::optional<std::string> Field::text() const {
  return parse<std::string>("a string",
                            [](const std::string& given, auto& value) { value = given; });
}

std::optional<std::string> Field::absolute_path() const {
  return parse<std::string>("an absolute path", [](const std::string& given, auto& value) {
    if (given[0] == '/') value = given;
  });
}

std::optional<std::pair<std::uint16_t, std::uint16_t>> Field::port_range() const {
  using Range = std::pair<std::uint16_t, std::uint16_t>;
  return parse<Range>("a range of ports such as 7700-7899", [](const auto& given, auto& value) {
    std::istringstream in(given);
    Range range;
    char dash = 0;
    const bool read = in >> range.first >> dash >> range.second && in.eof();
    const bool digits = given.find('-') == given.rfind('-');  // A stream accepts "-1".
    if (read && digits && dash == '-' && range.first > 0 && range.first <= range.second) {
      value = range;
    }
  });
}

std::optional<std::string> Field::name() const {
  constexpr const char* wanted = "a name of at most 63 letters, digits, '.', '-' and '_'";
  return parse<std::string>(wanted, [](const std::string& given, auto& value) {
    if (is_name(given)) value = given;
  });
}

std::optional<std::string> Field::one_of(const std::vector<std::string>& accepted) const {
  const auto given = text();
  if (!given || std::find(accepted.begin(), accepted.end(), *given) != accepted.end()) return given;
  errors_.push_back(
      manifests::unknown_name(node_.at, path_, *given, accepted, "unknown value '" + *given + "'"));
  return std::nullopt;
}

std::optional<std::uint32_t> Field::number(std::uint32_t least, std::uint32_t most) const {
  const std::string wanted =
      "a whole number from " + std::to_string(least) + " to " + std::to_string(most);
  return parse<std::uint32_t>(wanted, [&](const std::string& given, auto& value) {
    const auto number = manifests::parse_number<std::uint32_t>(given);
    const bool is_plain = given.size() == 1 || given[0] != '0';
    if (number && is_plain && *number >= least && *number <= most) value = number;
  });
}

std::optional<bool> Field::boolean() const {
  constexpr const char* wanted = "true or false";
  return parse<bool>(wanted, [](const std::string& given, auto& value) {
    value = manifests::parse_boolean(given);
  });
}

std::optional<Duration> Field::duration(Duration most) const {
  const std::string wanted = parse_duration(node_.text) > most
                                 ? "at most " + print_duration(most)
                                 : "a duration with a unit, such as 100ms, 2s or 1m";
  return parse<Duration>(wanted, [&](const std::string& given, auto& value) {
    value = parse_duration(given, Duration::zero(), most);
  });
}

std::optional<double> Field::share() const {
  constexpr const char* wanted = "a percentage or a fraction, such as 1% or 0.01";
  return parse<double>(wanted, [&](const std::string& given, auto& value) {
    const auto [digits, unit] = number_and_unit(given);
    const auto number = manifests::parse_double(digits);
    if (number && unit == "%" && *number <= 100) value = *number / 100;
    if (number && unit.empty() && *number < 1) value = number;
  });
}

std::optional<std::uint64_t> Field::memory_kib(std::uint64_t least) const {
  constexpr const char* wanted = "a size with a unit, such as 512M or 2 GiB";
  return parse<std::uint64_t>(wanted, [&](const std::string& given, auto& value) {
    if (least == 0 && given == "0") value = 0;  // parse_memory_kib() rejects zero.
    const auto kib = parse_memory_kib(given);
    if (kib && *kib >= least && !manifests::is_digit(given.back())) value = kib;
  });
}

std::optional<std::uint64_t> Field::rate() const {
  return parse<std::uint64_t>(
      expected_rate, [](const std::string& given, auto& value) { value = parse_rate(given); });
}

std::vector<std::string> Field::texts() const {
  if (node_.kind == YamlNode::Kind::scalar && !node_.text.empty()) return {node_.text};
  std::vector<std::string> all;
  if (node_.kind != YamlNode::Kind::sequence) refuse("a string or a list of strings");
  for (std::size_t i = 0; i < node_.children.size(); ++i) {
    const Field element(path_ + "[" + std::to_string(i) + "]", node_.children[i], errors_);
    if (auto text = element.text()) all.push_back(std::move(*text));
  }
  return all;
}

std::vector<std::string> Field::addresses() const {
  if (node_.kind == YamlNode::Kind::sequence && node_.children.empty())
    refuse("at least one address");
  return texts();
}

std::map<std::string, std::string> Field::mapping() const {
  std::map<std::string, std::string> all;
  if (node_.kind != YamlNode::Kind::mapping) refuse("a mapping of names to values");
  for (const manifests::YamlEntry& entry : node_.entries) {
    const Field member(path_ + "." + entry.key, entry.value, errors_);
    if (auto text = member.text()) all[entry.key] = std::move(*text);
  }
  return all;
}

ClassDirectories Field::class_directories() const {
  // agentd.service makes these read-only, and libvirt's AppArmor helper refuses most of them.
  constexpr std::array closed = {"/boot/", "/etc/", "/home/", "/root/", "/usr/"};
  ClassDirectories all;
  if (node_.kind != YamlNode::Kind::mapping) refuse("a mapping of names to directories");
  for (const manifests::YamlEntry& entry : node_.entries) {
    const Field member(path_ + "." + entry.key, entry.value, errors_);
    if (!is_class_name(entry.key) || entry.key == default_class_name) {
      errors_.push_back(manifests::error_at(
          entry.at, member.path_,
          std::string("expected a name other than 'default', of ") + class_name_rule));
    }
    const auto given = member.absolute_path();
    if (!given) continue;
    std::string path = std::filesystem::path(*given + "/").lexically_normal();
    if (std::ranges::any_of(closed, [&](const char* top) { return path.starts_with(top); }))
      member.refuse("a directory outside /boot, /etc, /home, /root and /usr");
    path.pop_back();
    if (std::ranges::count(all, path, &ClassDirectories::value_type::second) > 0)
      member.refuse("a directory that no other class has");
    all[entry.key] = path;
  }
  return all;
}

std::string length(Duration length) {
  const auto us = std::chrono::duration_cast<std::chrono::microseconds>(length).count();
  if (us % 1000 != 0) return std::to_string(us) + "us";
  const bool whole_seconds = us % 1'000'000 == 0 && us != 0;
  return whole_seconds ? std::to_string(us / 1'000'000) + "s" : std::to_string(us / 1000) + "ms";
}

std::string percent(double share) {
  std::ostringstream out;
  out << share * 100 << "%";
  return out.str();
}

}  // namespace config
}  // namespace cierzo
