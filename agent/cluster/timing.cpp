#include "agent/cluster/timing.hpp"

#include <algorithm>

#include "agent/config/keys.hpp"
#include "agent/proto/api.pb.h"
#include "resources/common/lookup.hpp"

namespace cierzo {
namespace {

constexpr std::string_view section = "timing.";
constexpr std::string_view per_host_key = "resync_interval";  // Not a cluster-wide key.
constexpr Duration growth_limit_from =
    std::chrono::minutes(1);    // Any increase up to this is allowed.
constexpr int growth_max = 10;  // The largest factor of an increase beyond that.

// Returns the keys of `timing:` that apply to the whole cluster, without that prefix.
std::vector<std::string> cluster_keys() {
  std::vector<std::string> names;
  for (const config::Key& key : config::keys()) {
    if (key.path.starts_with(section) && !key.path.ends_with(per_host_key))
      names.emplace_back(key.path.substr(section.size()));
  }
  return names;
}

// Returns the errors of making this change in a running cluster.
std::vector<std::string> change_errors(const election::Timing& from, const election::Timing& to) {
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
  // Values that are too short could prevent any election, and then could not be changed back. The
  // guard always needs some time too.
  for (const Part& part : parts) {
    const Duration least = std::min(from.*part.length, election::fast_timing().*part.length);
    if (to.*part.length >= least) continue;
    found.push_back(std::string(part.key) + ": must be at least " + config::length(least) +
                    ", got " + config::length(to.*part.length));
  }
  // A lease cannot be taken back, and destroy_after cannot be lowered, so a typo such as "400m" for
  // "400ms" would delay failover for hours.
  for (const Part& part : {Part{"host_lease", &election::Timing::host_lease},
                           Part{"destroy_after", &election::Timing::destroy_after}}) {
    const Duration most = std::max(growth_max * (from.*part.length), growth_limit_from);
    if (to.*part.length <= most) continue;
    found.push_back(std::string(part.key) + ": can be raised to at most " + config::length(most) +
                    " in one step, got " + config::length(to.*part.length) +
                    "; failover may wait that long");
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
          setting_row("destroy_after", config::length(timing.destroy_after)),
          setting_row("failover_delay", config::length(timing.failover_delay))};
}

TimingChange validate_timing(const api::TimingView& request, const election::Timing& in_force) {
  TimingChange result;
  config::Draft draft;
  std::vector<manifests::Diagnostic> diagnostics;
  const std::vector<std::string> names = cluster_keys();
  const manifests::Position at{"timing", 0, 0};
  for (const api::SettingRow& setting : request.settings()) {
    if (std::ranges::count(names, setting.key()) == 0) {
      diagnostics.push_back(
          manifests::unknown_name(at, setting.key(), setting.key(), names, "unknown key"));
      continue;
    }
    manifests::YamlNode value;
    value.kind = manifests::YamlNode::Kind::scalar;
    value.text = setting.value();
    value.at = at;
    find_by(config::keys(), &config::Key::path, std::string(section) + setting.key())
        ->read(draft, config::Field(setting.key(), value, diagnostics));
  }
  result.timing = config::timing_of(draft, in_force);
  // A profile does not change the values that describe the hosts, and never lowers `destroy_after`.
  if (!draft.drift) result.timing.drift = in_force.drift;
  if (!draft.guard_delay) result.timing.guard_delay = in_force.guard_delay;
  if (!draft.destroy_after) {
    result.timing.destroy_after = std::max(result.timing.destroy_after, in_force.destroy_after);
  }
  for (const manifests::Diagnostic& one : diagnostics) result.errors.push_back(to_string(one));
  if (!result.errors.empty()) return result;
  result.errors = election::validate(result.timing);
  for (std::string& one : change_errors(in_force, result.timing)) {
    result.errors.push_back(std::move(one));
  }
  return result;
}

}  // namespace cierzo
