// What the parts of plan() share. plan.cpp holds the branches;
// resources/reconciler/steps/start.cpp, dependencies.cpp, evacuation.cpp, rolling_update.cpp,
// remediation.cpp, circuit_breaker.cpp, image_distribution.cpp, members.cpp, outputs.cpp,
// resources/reconciler/steps/stop.cpp, scale_in.cpp and garbage_collection.cpp what each of them
// does. Not for use outside of plan().
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <unordered_set>
#include <utility>
#include <vector>

#include "resources/common/text.hpp"
#include "resources/desired/desired.hpp"
#include "resources/model/restart_policy.hpp"
#include "resources/model/state_index.hpp"
#include "resources/reconciler/mass_failure.hpp"
#include "resources/reconciler/plan.hpp"
#include "resources/scheduler/placement.hpp"

namespace cierzo {

class Planner {
 public:
  explicit Planner(const ClusterState& cluster)
      : cluster_(cluster),
        index_(cluster),
        rooms_(cluster, index_),
        brake_(brake(cluster.hosts, cluster.brake_share)) {}

  Plan make();

 private:
  // One instance while it is decided upon.
  struct Subject {
    const DesiredResource& desired;
    std::size_t which;
    const Instance& instance;
    const DesiredDigests& wanted;
    Copies copies;
  };
  // Of those that are to be started anew: at most one at a time.
  struct Turn {
    std::optional<std::size_t> whose;  // Desired instance; none: nobody's now.
    std::string waits_for;             // "web-server-1 (check of server does not pass: ...)"
  };
  // Of one resource: which it is, and what is computed only when something of it needs it.
  struct Shared {
    std::size_t resource = 0;  // cluster_.desired[resource]
    std::optional<std::map<RoleName, std::map<HostId, int>>> siblings;
    std::map<RoleName, std::optional<InstanceName>> not_ready;  // the first one of a role
    std::map<RoleName, int> depths;                             // longest chain of `after`
    std::optional<int> deepest_live;           // highest depth of a VM that still lives
    std::map<RoleName, std::string> still_up;  // what a role's stop waits for; empty: nothing
    std::optional<std::vector<InstanceName>> unready;  // the first two that do not serve
    std::optional<InstanceName> moves;                 // begun by this plan
    std::vector<const Instance*> kept_for;             // absent ones that could not be started
    std::optional<Turn> turn;
  };

  // ---- plan.cpp
  void decide(std::size_t resource);
  void keep_from_lower();
  std::vector<std::size_t> in_order(const DesiredResource& desired);
  Subject subject(const DesiredResource& desired, std::size_t which) const;
  // `always`: also where an administrator works on that host.
  void act(const InstanceName& instance, HostId on, ActionSpec work, std::string reason,
           bool always = false);
  void block(const InstanceName& instance, bool waiting, ReasonCode code, std::string text);
  [[nodiscard]] std::string under_way(const Action& action) const;
  void look_again(Time at);
  // Why a failure must not be tried again yet; empty: it may be.
  std::string why_later(const std::string& what, const Failure& failure);
  // True, and the instance is blocked, where that says something.
  bool backs_off(const InstanceName& instance, const std::string& what, const Failure& failure);
  bool destroy_duplicate(const Subject& s);
  void await_fencing();
  void request_fencing(const Subject& s);
  void count_starting();
  bool too_many_starting(const InstanceName& instance);

  // ---- resources/reconciler/steps/start.cpp
  void keep_running(const Subject& s);
  bool back_off_resume(const Observed& vm);
  void resume(const Subject& s, const Observed& vm);
  void start(const Subject& s);
  [[nodiscard]] const HostView* may_boot_with(const Subject& s) const;
  [[nodiscard]] bool gives_up(const Subject& s, const Observed& disk) const;
  void start_on_its_disk(const Subject& s, const Observed& disk);
  bool waits_for_answers(const Subject& s);
  void keep_room(const Subject& s);
  void keep_places(std::optional<int> priority);
  bool keep_place(const Subject& s);
  void give_up_place(const InstanceName& name);
  [[nodiscard]] std::string kept_for_others() const;
  PlacementRequest placement_request(const Subject& s);
  const Instance* comes_after_kept(const Subject& s) const;
  void start_somewhere(const Subject& s, const Observed* worn);
  void serve(const Subject& s, const Observed& copy);
  void wait_for_guest(const Subject& s, const Observed& copy);
  bool start_role(const Subject& s, const Observed& copy, std::size_t role);
  const std::map<HostId, int>& siblings(const DesiredResource& desired, const RoleName& role);

  // ---- data_protection.cpp
  bool await_disk(const Subject& s);
  bool restore_disk(const Subject& s);
  bool await_storage_reports(const Subject& s);
  void act_to_run(const Subject& s, HostId on, ActionSpec work, std::string reason,
                  bool always = false);
  void remove_stale_disk(const Subject& s);

  // ---- dependencies.cpp
  bool is_ready(const DesiredResource& desired, std::size_t which, std::size_t role);
  [[nodiscard]] bool is_held_up(const Subject& s, const RoleName& role) const;
  std::optional<InstanceName> first_not_ready(const DesiredResource& desired, const RoleName& role);

  // ---- evacuation.cpp
  void count_moves();
  void count_move(std::size_t resource, std::size_t which);
  void note_move(const Subject& s, const Action& action);
  bool moves_away(const Subject& s, const Observed& copy);
  bool waits_to_leave(const Subject& s) const;
  void report_move(const Subject& s);
  std::string why_not_yet(const Subject& s, const Observed& copy);
  std::string why_bound(const Subject& s, const Observed& copy) const;
  std::optional<InstanceName> other_unready(const Subject& s);
  bool must_leave_disk_behind(const Subject& s, const Observed& disk);
  // Why it is to leave this host, where it runs or has its disk; empty: it is not.
  [[nodiscard]] std::string why_leaves(const Subject& s, const Observed& there) const;
  bool refuses(const Subject& s, const Placement& there) const;
  void tend_move();
  [[nodiscard]] bool is_over(const Subject& s);

  // ---- live_migration.cpp
  const std::map<HostId, InstanceName>& migrating();
  [[nodiscard]] std::optional<std::string> why_not_live(const Subject& s,
                                                        const Observed& copy) const;
  std::string why_not_migrated_yet(const Subject& s, const Observed& copy, const HostView& to);
  [[nodiscard]] std::string still_read(const Subject& s, const HostView& home) const;
  std::optional<bool> migrates_away(const Subject& s, const Observed& copy, std::string& why_not);
  [[nodiscard]] std::string how_far(const Subject& s, const MigrateVm& migrate) const;
  bool tend_arrival(const Subject& s);
  bool awaits_arrival(const Subject& s);

  // ---- image_distribution.cpp
  // Images on their way, by host: those that commands under way and this plan begin included.
  struct Traffic {
    std::map<HostId, int> sent;           // How many each sends.
    std::map<HostId, std::string> taken;  // The one that each takes.
  };
  // Who has an image that can be copied, and what it is.
  struct Supply {
    std::vector<const HostView*> hosts;
    std::string problem;  // Why there are none, though some host has it.
    bool unread = false;  // It is only that nobody has read it yet.
  };
  // Why an image does not begin to go to a host now.
  struct Delay {
    bool waiting = false;  // That ends by itself: it may be on its way.
    std::string why;       // Empty: nobody who answers has it.
    bool no_source = false;
  };
  Traffic& traffic();
  const Supply& supply(const std::string& image);
  const HostView& sender(const Supply& supply);
  std::optional<Delay> why_not_copied(const std::string& image, const HostView& to);
  void copy_image(const Subject& s, const HostView& to, std::string reason);
  bool fetch_image(const Subject& s, const PlacementRequest& wish, const Reason& why_nowhere);
  bool lacks_image(const Subject& s, const Observed& copy);
  bool renew_image(const Subject& s, const Observed& copy);
  bool send_image_ahead(const Subject& s, const PlacementRequest& wish, Leaving& leaving);
  bool spread_image(const Subject& s);

  // ---- rolling_update.cpp
  FreeCapacity capacity_without(const Observed& copy);
  std::string lacks_beside_image(const Subject& s, const Observed& copy);
  std::string lacks(const Subject& s, const Observed& copy);
  std::string why_unhealthy(const Subject& s);
  const Turn& turn(const DesiredResource& desired);
  bool takes_its_turn(const Subject& s, const Observed& copy);
  void take_down(const Subject& s, const Observed& copy, const std::string& why);
  void report_rolling_update(const Subject& s, const Observed& copy);

  // ---- circuit_breaker.cpp
  void tend_breakers();
  bool knows_breaker(const InstanceName& instance) const;
  bool forget_failures(const Subject& s, const Observed& copy);
  bool waits_to_close(const Subject& s, const Observed& copy, std::size_t role);
  const CircuitBreaker* open_breaker(const Subject& s, const Observed& copy,
                                     std::size_t role) const;
  const CircuitBreaker* left_alone(const Subject& s, const Observed& copy,
                                   std::vector<std::size_t>& others) const;
  void open(const Subject& s, const Observed& copy, std::size_t role, std::string reason);
  void report_open_breaker(const Subject& s, const CircuitBreaker& breaker);

  // ---- remediation.cpp
  bool apply_restart_policy(const Subject& s, const Observed& copy, std::size_t role);
  static std::string health_check_reason(const Subject& s, const Observed& copy);
  void report_flapping(const Subject& s, const Observed& copy, const RoleType& role);

  // ---- members.cpp
  bool let_go(const Subject& s, const Observed& copy);
  bool take_in(const Subject& s, const Observed& copy);
  bool take_in(const Subject& s, const Observed& copy, const RoleName& on, const RoleType& role);
  [[nodiscard]] std::optional<std::string> untold(const Subject& s, const Observed& copy,
                                                  const RoleName& on, const RoleType& role,
                                                  std::size_t which) const;
  bool report_unresponsive_guest(const Subject& s, const Observed& copy);
  void tell_joins_ahead(const Subject& s, const Observed& copy);

  // ---- outputs.cpp
  void keep_outputs(std::size_t resource);
  bool report_missing_outputs(const Subject& s, const Observed& copy);

  // ---- scale_in.cpp
  bool retires(std::size_t resource, const Instance& idle, const Observed& copy);
  bool resumes_its_work(std::size_t resource, const Instance& idle, const Observed& copy);
  bool drains(const DesiredResource& desired, const Instance& instance, const Observed& copy,
              const std::string& why);
  bool is_read(std::size_t resource, const Instance& idle, const Observed& going);
  [[nodiscard]] const Instance* needs_data_of(std::size_t resource, const Instance& idle) const;
  bool leaves(std::size_t resource, const Instance& idle);
  [[nodiscard]] bool still_drains(const DesiredResource& desired, const Joined& joined) const;

  // ---- resources/reconciler/steps/stop.cpp
  void keep_stopped(const Subject& s);
  bool stop_roles(const Subject& s, const Observed& copy);
  bool stop_role(const DesiredResource& desired, const Instance& instance, const Observed& copy,
                 const RoleType& role, const std::string& why, const std::string& wait_for);
  std::string still_up(const Subject& s, const RoleName& role);
  int depth(const DesiredResource& desired, const RoleName& role);
  int depth(const DesiredResource& desired, const Instance& instance);
  int deepest_live(const DesiredResource& desired);

  // ---- garbage_collection.cpp
  void collect_garbage();
  [[nodiscard]] std::pair<std::size_t, const Instance*> idle_one(const InstanceName& name) const;

  const ClusterState& cluster_;
  StateIndex index_;
  CapacityLedger rooms_;
  MassFailure brake_;
  int starting_ = 0;  // VMs that are starting or booting; counted only where that is limited
  int moves_ = 0;     // Instances on their way from drained hosts,
  std::map<InstanceName, HostId> room_for_;  // and where room is kept for those without a VM.
  Shared shared_;                            // of the resource that is being decided upon
  // Where those of the present priority will start that could not yet: what lower ones must leave.
  struct Claim {
    HostId on;
    const Instance* instance = nullptr;
    bool returns = false;  // It was there.
  };
  std::vector<Claim> claims_;
  int lowest_priority_ = 0;
  std::string kept_from_lower_;                     // For whom, as kept_for_others() says it.
  std::unordered_set<std::string_view> returning_;  // Absent ones that were somewhere,
  std::map<InstanceName, std::pair<HostId, const Instance*>> places_;  // and have their room there.
  std::optional<Traffic> traffic_;
  std::optional<std::map<HostId, InstanceName>> migrating_;  // What leaves each host, or comes.
  std::map<std::string, Supply> supplies_;
  std::set<std::string> spread_;  // images that hosts enough have
  Plan plan_;
};

// The resources in the order in which their instances are placed: by priority, then by name.
[[nodiscard]] std::vector<std::size_t> by_priority(const std::vector<DesiredResource>& desired);

// Where it was last, while nothing of it runs; none: nothing tells.
[[nodiscard]] std::optional<HostId> home_of(const Copies& copies);

// May its image be copied from host to host?
[[nodiscard]] bool may_be_copied(const Instance& instance);

// Can this copy leave its host while it runs, as far as they two are concerned?
[[nodiscard]] bool can_migrate(const HostView& home, const Instance& instance,
                               const Observed& copy);

// How a superseded disk of the instance is retained.
[[nodiscard]] Disposal retention_of(const Instance& instance);

// The ways out, as sentences to append, when `refusal` is about other storage; otherwise empty.
[[nodiscard]] std::string storage_advice(const InstanceName& instance, const Reason& refusal);

// Why a VM that runs is to be started anew on purpose; empty: it is not.
[[nodiscard]] std::string restart_reason(const ClusterState& cluster,
                                         const DesiredResource& desired, const Instance& instance,
                                         const Observed& copy);

// Does that command end what an instance serves?
[[nodiscard]] bool ends_it(const ActionSpec& work);

// Has its work been asked to end, or have its services been stopped, in this boot of its guest?
[[nodiscard]] bool is_taken_down(const Observed& copy);

// Must its guest answer before it can serve? Not where no role has a script.
[[nodiscard]] bool needs_guest(const DesiredResource& desired, const Instance& instance);

// Has `start` run with the inputs that are wanted now, and not been undone by `stop`? True for a
// role without `start`.
[[nodiscard]] bool is_started(const RoleType& role, const Observed& copy,
                              const std::string& digest);

// Of a member, in a role, that is to be told to another role: what `join` is given, this copy of it
// included.
[[nodiscard]] std::string join_digest(const DesiredDigests& wanted, const RoleName& role,
                                      const RoleName& on, const Observed& copy);

// Could this role of a copy be told that a member leaves? Not where its service does not run; one
// without a `start` always does.
[[nodiscard]] bool could_let_go(const DesiredResource& desired, const Observed& copy,
                                const RoleName& name);

// What this copy was told of that member in that role; nullptr: nothing.
[[nodiscard]] const Joined* joined_to(const Observed& copy, const RoleName& on,
                                      const InstanceName& member, const RoleName& role);

// Is one of its roles still to be told to another that could hear of it? That other instance;
// nullptr: none is.
[[nodiscard]] const Instance* not_told(const StateIndex& index, const DesiredResource& desired,
                                       std::size_t resource, std::size_t which,
                                       const Observed& copy);

// Has all that its type says of its outputs been said, and is it in the catalog?
[[nodiscard]] bool outputs_kept(const DesiredResource& desired, const Instance& instance,
                                const RoleType& role, const Observed& copy);

// When its time to finish its work is up; none: it has none, or has finished it.
[[nodiscard]] std::optional<Time> drains_until(const RoleType& role, const Observed& copy,
                                               Time now);

// Made in the former site, and nobody has said since what its resource is to be. A disk without a
// domain need not know when it was made, nor whose it is: then it is taken for one of these.
[[nodiscard]] bool is_from_before(const Observed& seen, const std::optional<Recovered>& recovered);

// A role that serves: its check passes, if only some of the time.
[[nodiscard]] bool serves(Health health);

// Why an instance that is declared, or was, is not wanted.
[[nodiscard]] std::string why_idle(const DesiredResource& desired, const Instance& idle);

// Why one that is not wanted keeps its disk, which `reader` may need; with the ways out.
[[nodiscard]] std::string why_data_stays(const Instance& reader);

// Does it serve, or did it, without its `stop` having run?
[[nodiscard]] bool to_be_stopped(const RoleType& role, const Observed& copy);

// The breaker of this role, where it is open for this copy with these inputs; nullptr: none is.
[[nodiscard]] const CircuitBreaker* open_breaker(const ClusterState& cluster,
                                                 const InstanceName& instance, const RoleName& role,
                                                 const Observed& copy, const std::string& inputs);

// Names a role's health check in a reason. Status uses it to avoid reporting a check twice.
[[nodiscard]] inline std::string check_of(const RoleName& role) { return "check of " + role.value; }

// What is known of a role of a copy; an empty value where nothing is.
[[nodiscard]] const RoleObserved& role_of(const Observed& copy, const RoleName& role);

}  // namespace cierzo
