// The cluster's timing (election/membership/members.hpp) as administrators see and change it:
// `agentctl cluster timing`. The catalog owns it; `timing:` in the configuration is what a new
// cluster begins with. Pure.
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

// By the keys of `timing:` in the configuration: {"host_lease", "2s"}.
[[nodiscard]] std::vector<api::SettingRow> timing_rows(const election::Timing& timing);

struct TimingChange {
  election::Timing timing;
  std::vector<std::string> errors;  // With any, `timing` is of no use.
};

// What `in_force` becomes by these settings. {"profile", "fast"} stands for the lengths that are
// not given. Refused is what a host that is cut off would have to know: another `drift`, and a
// shorter `destroy_after`, by which the leader would give its shared disks away too early (rule
// 14); and what is so short that perhaps nobody could be elected.
[[nodiscard]] TimingChange validate_timing(const api::TimingView& request,
                                           const election::Timing& in_force);

}  // namespace cierzo
