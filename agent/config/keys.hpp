// The table of the configuration's keys, and the draft it fills. Used by config.cpp, and for what
// is told of such values.
#pragma once
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "agent/config/config.hpp"
#include "manifests/yaml_tree.hpp"

namespace cierzo::config {

struct DraftHost {
  HostConfig host;
  std::optional<bool> voter;
};

// What was read, before anything is compared with anything else.
struct Draft {
  Config config;
  std::vector<DraftHost> hosts;
  std::optional<bool> fast;  // timing.profile
  std::optional<Duration> heartbeat, leader_lease, host_lease, answer, guard_delay, destroy_after;
  std::optional<double> drift;
  std::vector<std::string> types;
  // "hosts[1].key" -> where; lists and mappings too.
  std::map<std::string, manifests::Position> at;
};

// One value as it stands in the file. Each reading adds a mistake, and gives none, where it is
// something else.
class Field {
 public:
  Field(std::string path, const manifests::YamlNode& node,
        std::vector<manifests::Diagnostic>& errors)
      : path_(std::move(path)), node_(node), errors_(errors) {}

  [[nodiscard]] std::optional<std::string> text() const;  // Not empty.
  [[nodiscard]] std::optional<std::string> absolute_path() const;
  [[nodiscard]] std::optional<std::string> name() const;  // Of a host or a network.
  [[nodiscard]] std::optional<std::string> one_of(const std::vector<std::string>& accepted) const;
  [[nodiscard]] std::optional<std::uint32_t> number(std::uint32_t least, std::uint32_t most) const;
  [[nodiscard]] std::optional<bool> boolean() const;
  [[nodiscard]] std::optional<Duration> duration(Duration most = std::chrono::hours(24)) const;
  [[nodiscard]] std::optional<double> share() const;  // "1%" or 0.01
  [[nodiscard]] std::optional<std::uint64_t> memory_kib(std::uint64_t least = 1) const;
  [[nodiscard]] std::vector<std::string> texts() const;  // A list, or one.
  // A mapping of names to single values.
  [[nodiscard]] std::map<std::string, std::string> mapping() const;

 private:
  // Calls `parser` with the text of a scalar and an empty optional, which it sets on success.
  template <class Value, class Parser>
  [[nodiscard]] std::optional<Value> parse(const std::string& wanted, Parser parser) const;
  void refuse(const std::string& wanted) const;

  std::string path_;
  const manifests::YamlNode& node_;
  std::vector<manifests::Diagnostic>& errors_;
};

// As Field reads them again: "2s", "250us", "1%".
[[nodiscard]] std::string length(Duration length);
[[nodiscard]] std::string percent(double share);

// `fallback` is what help shows, and only that: where it is empty the key is needed in every
// section that is there.
struct Key {
  std::string_view path;  // "hosts[].address": of each entry of a list.
  std::string_view fallback;
  std::string_view meaning;  // With its unit.
  void (*read)(Draft& draft, const Field& field);
};

// In the order of the help. A section's keys stand together.
[[nodiscard]] const std::vector<Key>& keys();

// What the draft says of `timing:`, and of the rest `base`, unless it names a profile.
[[nodiscard]] election::Timing timing_of(const Draft& draft, const election::Timing& base);

// The draft with every default filled in.
[[nodiscard]] Draft empty_draft();

}  // namespace cierzo::config
