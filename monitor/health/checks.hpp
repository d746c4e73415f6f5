// Schedules health checks and evaluates their results. Pure: the worker runs them.
#pragma once
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "resources/model/action.hpp"
#include "resources/model/cluster_state.hpp"

namespace cierzo {

// A role is flapping after `changes_max` changes between pass and fail in its last `results_kept`
// results. It stops flapping after `results_alike` equal results in a row.
inline constexpr int results_kept = 20, changes_max = 8, results_alike = 10;

// A service that its guest starts has this long to pass its first check before failures count. A
// check from the host begins with the boot, and has GuestTimeouts::boot instead.
inline constexpr Duration startup_grace = std::chrono::minutes(2);

// The health checks of one instance. A role is failing after a threshold of consecutive failures,
// and passing after one success. An unresponsive guest makes it unknown, not failing (rule 18:
// unknown is not down). Its restart count is cleared once it has passed for
// healthy_time_to_clear_restarts() (restart_policy.hpp).
//
// Dependent roles wait for the first success of a service that is starting. It therefore gets extra
// checks between the regular ones, and their failures do not count.
class Checks {
 public:
  struct Result {
    // `excused` is a failure whose cause may lie outside the guest. Several in a row make the
    // role's health unknown.
    enum class Kind { passed, failed, unanswered, excused } kind = Kind::unanswered;
    std::string text;       // The last lines of its output.
    std::string problem{};  // See RoleObserved::problem.
  };

  // Replaces the checks. A role that remains keeps its history. All checks are due at once.
  void set_checks(const SetHealthChecks& action, Time now);
  // Clears the results of all roles but the `kept` ones, because the guest has restarted or is
  // gone.
  void forget(Time now, const std::set<RoleName>& kept = {});
  // Ends the grace period of the checks from the host at that time at the latest.
  void limit_boot_grace(Time until);
  // Notes that `start` has run. The role's health is unknown, and its check is due at once.
  void note_service_start(const RoleName& role, bool because_failing, Time now);

  // Clears the role's restart count for a retry. Its health does not change.
  void forget_restarts(const RoleName& role);

  // Returns the checks that are due, and marks them as in progress until record_check_result().
  // Only roles that are `configured` in this boot are checked, because a service that never started
  // cannot fail.
  [[nodiscard]] std::vector<RoleCheck> take_due_checks(const std::set<RoleName>& configured,
                                                       Time now);
  [[nodiscard]] std::optional<Time> next_due(const std::set<RoleName>& configured) const;
  void record_check_result(const RoleName& role, const Result& result, Time now);
  // Discards a check during which the guest was changed. It is due again at once.
  void discard_running_check(const RoleName& role, Time now);

  // The roles that have no `start`. They count as configured whenever their guest runs.
  [[nodiscard]] std::set<RoleName> roles_without_start() const;
  // Returns the roles whose check has RoleCheck::from_host.
  [[nodiscard]] std::set<RoleName> roles_from_host() const;
  // True while a check from the host of a role without `start` has yet to pass in this boot.
  [[nodiscard]] bool awaits_boot() const;

  [[nodiscard]] const std::string& digest() const { return digest_; }
  [[nodiscard]] bool has_checks() const { return !roles_.empty(); }

  // Fills in the health, failures, restarts and error of the checked roles.
  void describe(std::map<RoleName, RoleObserved>& roles) const;
  // True when all roles have been healthy for long enough to clear their restart counts.
  [[nodiscard]] bool are_all_roles_stably_healthy(Time now) const;

 private:
  // The last results, the newest in the lowest bit: 1 is a failure.
  struct Results {
    std::uint32_t bits = 0;
    int count = 0;  // How many of the bits are results.
    void add(bool failed);
    [[nodiscard]] int changes() const;
    [[nodiscard]] bool alike(int newest) const;
  };
  struct Monitored {
    RoleCheck check;
    Time due{};
    bool in_progress = false;
    Health health = Health::unknown;
    int failures = 0, restarts = 0;
    bool flapping = false;
    Results results{};
    std::optional<Time> passing_since{};
    Time grace_until{};     // The end of startup_grace; zero once the check has passed.
    std::string error{};    // The last error while the role is failing or flapping.
    std::string problem{};  // The problem that the last passing check has named.
    int excused = 0;        // Consecutive results of that kind.
    bool unchecked = false, has_passed = false;
    std::optional<Time> starting_since{};  // Set while the role gets extra checks.
    std::optional<Time> extra_due{};
    bool is_extra = false;  // Describes the check in progress.

    [[nodiscard]] Time next() const { return extra_due && *extra_due < due ? *extra_due : due; }
  };
  static void evaluate(Monitored& monitored, const Result& result, Time now);

  std::map<RoleName, Monitored> roles_;
  std::string digest_;
};

}  // namespace cierzo
