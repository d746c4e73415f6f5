#include "agent/cluster/timing.hpp"

#include <algorithm>

#include "agent/config/keys.hpp"
#include "agent/proto/api.pb.h"

namespace cierzo {
namespace {

constexpr std::string_view section = "timing.";
constexpr std::string_view not_of_the_cluster = "resync_interval";  // Each host's own.
constexpr Duration plausible = std::chrono::minutes(1);  // Beyond it a length grows at once
constexpr int growth_most = 10;                          // by this factor at most.

// Every key of `timing:` that is the cluster's.
std::vector<const config::Key*> cluster_keys() {
  std::vector<const config::Key*> found;
  for (const config::Key& key : config::keys()) {
    if (key.path.starts_with(section) && !key.path.ends_with(not_of_the_cluster)) {
      found.push_back(&key);
    }
  }
  return found;
}

// What is wrong with that change while the cluster runs.
std::vector<std::string> unsafe(const election::Timing& from, const election::Timing& to) {
  struct Part {
    const char* key;
    Duration election::Timing::*length;
  };
  constexpr Part parts[] = {{"heartbeat", &election::Timing::heartbeat},
                            {"leader_lease", &election::Timing::leader_lease},
                            {"host_lease", &election::Timing::host_lease},
                            {"answer_timeout", &election::Timing::answer},
                            {"guard_delay", &election::Timing::guard_delay}};
  std::vector<std::string> found;
  // Where nobody can be elected any more, nobody can change it back; and no guard is never late.
  for (const Part& part : parts) {
    const Duration least = std::min(from.*part.length, election::fast_timing().*part.length);
    if (to.*part.length >= least) continue;
    found.push_back(std::string(part.key) + ": must be at least " + config::length(least) +
                    ", got " + config::length(to.*part.length));
  }
  // The longest of these is waited for ever after: "400m" for "400ms" could not be taken back.
  for (const Part& part : {Part{"host_lease", &election::Timing::host_lease},
                           Part{"destroy_after", &election::Timing::destroy_after}}) {
    const Duration most = std::max(growth_most * (from.*part.length), plausible);
    if (to.*part.length <= most) continue;
    found.push_back(std::string(part.key) + ": can be raised to at most " + config::length(most) +
                    " in one step, got " + config::length(to.*part.length) +
                    "; failover may wait for the longest value that was ever set");
  }
  if (to.drift != from.drift) {
    found.emplace_back(
        "clock_drift: cannot be changed after the cluster is created, because an isolated host "
        "would keep using the old value");
  }
  if (to.destroy_after < from.destroy_after) {
    found.push_back("destroy_after: cannot be lowered from " + config::length(from.destroy_after) +
                    ", because an isolated host would keep using the old value");
  }
  return found;
}

}  // namespace

api::SettingRow setting_row(const std::string& key, const std::string& value) {
  api::SettingRow row;
  row.set_key(key);
  row.set_value(value);
  return row;
}

std::vector<api::SettingRow> timing_rows(const election::Timing& timing) {
  return {setting_row("heartbeat", config::length(timing.heartbeat)),
          setting_row("leader_lease", config::length(timing.leader_lease)),
          setting_row("host_lease", config::length(timing.host_lease)),
          setting_row("answer_timeout", config::length(timing.answer)),
          setting_row("clock_drift", config::percent(timing.drift)),
          setting_row("guard_delay", config::length(timing.guard_delay)),
          setting_row("destroy_after", config::length(timing.destroy_after))};
}

TimingChange validate_timing(const api::TimingView& request, const election::Timing& in_force) {
  TimingChange judged;
  config::Draft draft;
  std::vector<manifests::Diagnostic> wrong;
  const std::vector<const config::Key*> keys = cluster_keys();
  std::vector<std::string> names;
  for (const config::Key* key : keys) names.emplace_back(key->path.substr(section.size()));
  const manifests::Position at{"timing", 0, 0};
  for (const api::SettingRow& setting : request.settings()) {
    const auto name = std::find(names.begin(), names.end(), setting.key());
    if (name == names.end()) {
      wrong.push_back(
          manifests::unknown_name(at, setting.key(), setting.key(), names, "unknown key"));
      continue;
    }
    manifests::YamlNode value;
    value.kind = manifests::YamlNode::Kind::scalar;
    value.text = setting.value();
    value.at = at;
    keys[static_cast<std::size_t>(name - names.begin())]->read(
        draft, config::Field(setting.key(), value, wrong));
  }
  judged.timing = config::timing_of(draft, in_force);
  // A profile says nothing of the hosts' clocks and guards, and shortens nothing that may not get
  // shorter.
  if (!draft.drift) judged.timing.drift = in_force.drift;
  if (!draft.guard_delay) judged.timing.guard_delay = in_force.guard_delay;
  if (!draft.destroy_after) {
    judged.timing.destroy_after = std::max(judged.timing.destroy_after, in_force.destroy_after);
  }
  for (const manifests::Diagnostic& one : wrong) judged.errors.push_back(to_string(one));
  if (!judged.errors.empty()) return judged;
  judged.errors = election::validate(judged.timing);
  for (std::string& one : unsafe(in_force, judged.timing)) {
    judged.errors.push_back(std::move(one));
  }
  return judged;
}

}  // namespace cierzo
