// Shows and validates the cluster's timing for `agentctl cluster timing`. The catalog stores the
// timing; `timing:` in agentd.yaml only seeds a new cluster. Pure.
#pragma once
#include <string>
#include <vector>

#include "election/membership/members.hpp"

namespace cierzo {

namespace api {
class SettingRow;
class TimingView;
}  // namespace api

[[nodiscard]] api::SettingRow setting_row(const std::string& key, const std::string& value);

// Returns one row for each cluster-wide key of `timing:`, such as {"host_lease", "2s"}.
[[nodiscard]] std::vector<api::SettingRow> timing_rows(const election::Timing& timing);

struct TimingChange {
  election::Timing timing;
  std::vector<std::string> errors;  // If there are any, `timing` is invalid.
};

// Applies the settings to `in_force`. A profile supplies the values that are not given. A change of
// `clock_drift` and a lower `destroy_after` are errors, because an isolated host would keep the old
// value (rule 14: lost and stopped hosts). So are values that may be too short for an election.
[[nodiscard]] TimingChange validate_timing(const api::TimingView& request,
                                           const election::Timing& in_force);

}  // namespace cierzo
