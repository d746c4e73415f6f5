// The checks of `agentctl doctor`, which turn the hosts' measurements and reports into findings.
// Pure. (docs/design/DIAGNOSTICS.md, "Host checks")
#pragma once
#include <optional>
#include <string>
#include <vector>

#include "agent/proto/api.pb.h"
#include "agent/proto/doctor.pb.h"
#include "election/membership/members.hpp"
#include "resources/model/platform.hpp"
#include "resources/model/storage/space.hpp"

namespace cierzo::problems {

struct CheckedHost {
  api::HostRow row{};
  bool has_answered = false;
  doctor::Facts facts{};
  // The rest is from the report of an online host, which only the leader has.
  bool has_report = false;
  HostPlatform platform{};
  std::vector<SpaceShortage> shortages{};
  std::vector<std::string> network_faults{};
  std::string certificate_problem{};
};

struct Checkup {
  std::vector<CheckedHost> hosts{};
  election::Timing timing{};
  std::optional<std::string> no_leader{};  // Why there is none.
  std::string clock_problem{};
  // Only the leader knows the rest.
  std::vector<std::string> manual_failovers{};  // describe_manual_failover()
  std::vector<std::string> without_backup{};    // The stateful resources without a schedule.
  bool lacks_notify_target = false;
};

// Hosts with the same finding share a row.
[[nodiscard]] api::DoctorView judge_checkup(const Checkup& checkup);

}  // namespace cierzo::problems
