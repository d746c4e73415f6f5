// The leader's duties for one term: from what is desired and what is reported to commands, again
// and again. Makes a plan when anything has changed, sends what it says, and remembers only what is
// under way. Main loop only.
//
//   report, host lost, catalog -> (collected) -> World -> plan() -> Command -> host
#pragma once
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "agent/cluster/catalog_view.hpp"
#include "agent/proto/messages.hpp"
#include "election/leases/command_fencing.hpp"
#include "monitor/inventory/inventory.hpp"
#include "resources/common/executor.hpp"
#include "resources/reconciler/mass_failure.hpp"
#include "resources/reconciler/plan.hpp"

namespace cierzo {

// What the leader needs of the agent.
struct LeaderHooks {
  // Authority by a fresh clock, and the catalog recovered: asked before every effect. (rule 10)
  std::function<bool()> may_act;
  std::function<std::vector<HostFacts>()> hosts;  // All of the site, this one included.
  // The stretch of permits that the host reported last in this term; 0: none. (rule 17)
  std::function<std::uint64_t(HostId)> permit_spell;
  std::function<void(HostId, const PeerMessage&)> send;
  std::function<void(std::vector<election::CatalogChange>)> write;  // Of the leader's own accord.
  std::function<bool()> writing;  // Something is being stored: wait for it, and decide on that.
  std::function<std::optional<FullOutage>()> blackout{};  // ClusterState::blackout; may be empty.
  std::function<void(const std::string& kind, const std::string& subject,
                     const std::string& message)>
      event;
  // The hosts whose loss must be proved for what they ran to be started elsewhere. (rule 14)
  std::function<void(const std::set<HostId>&)> prove_lost;
  // The catalog calls this host held, or is about to, whether it is back or not; may be empty.
  std::function<bool(HostId)> held{};
  // For whoever counts and tells; each may be empty. An action that was sent for the first time;
  // one that ended badly, by its verb (verb_of), or was refused; a breaker that opens; and how
  // things stand, at every plan.
  std::function<void(const Action&)> issued{};
  std::function<void(const std::string& verb, bool refused)> failed{};
  std::function<void(const CircuitBreaker&)> breaker_opened{};
  std::function<void(std::vector<ResourceStatus>)> seen{};
  double brake_share = 0.5;  // ClusterState::brake_share, ClusterState::starts_max
  int starts_max = 0;
  std::optional<int> reserve{};  // ClusterState::reserve
};

// What is told of an instance: its state, and its health where that is bad. Until a check passes
// again a restart in between is no news. `before` is what was told last; empty: nothing.
[[nodiscard]] std::string telling(const InstanceStatus& instance, const std::string& before);

// What the catalog has of what roles have said, of all resources.
[[nodiscard]] std::map<RoleKey, Outputs> outputs_of(const Desired& desired);

class Leader {
 public:
  Leader(Executor& executor, Term term, Duration converge, LeaderHooks hooks);
  ~Leader();
  Leader(const Leader&) = delete;
  Leader& operator=(const Leader&) = delete;

  // With what an earlier leader has stored, of which nothing is told.
  void start(const election::Catalog& catalog);
  void catalog_changed(const election::Catalog& catalog);
  // Reports of another term say nothing about what older commands may still do (rules 16, 17), nor
  // do those that were overtaken by a newer one.
  void report(const Report& report);
  void result(HostId host, const CommandResult& result);
  void host_changed(HostId host, HostState state);
  // Who answers under that id now: another boot, machine or agent than the one that reported has to
  // report again before anything it said is believed (rules 14, 17). Also when it acknowledges
  // another permit: what was withheld for want of one is planned again.
  void host_heard(HostId host, const std::string& boot, const std::string& state_id,
                  const std::string& run);
  // What may run on that host as far as this leader knows, commands under way included. (rule 14)
  [[nodiscard]] std::vector<InstanceName> may_hold(HostId host) const;
  // Asks the host to report: now, or where its last report is not the one that it acknowledged with
  // `digest`, or does not speak of every image that is wanted.
  void want_report(HostId host, const std::string& digest);

  // Asks the hosts about the sources of external disks that a request declares. Returns true while
  // their answers are worth waiting for, which is at most 1.5 s.
  bool probe_storage(const std::vector<std::string>& sources);

  [[nodiscard]] const Report* report_of(HostId host) const { return inventory_.of(host); }
  [[nodiscard]] std::string hypervisor_error(HostId host) const {
    return inventory_.hypervisor_error(host);
  }
  [[nodiscard]] const Desired& desired() const { return desired_; }

  // What would be planned if `changed` were desired in place of what has its names.
  [[nodiscard]] ClusterState cluster(const std::vector<DesiredResource>& changed = {}) const;
  [[nodiscard]] std::vector<ResourceStatus> status() const;
  // What would be done if an administrator confirmed that these hosts are down.
  [[nodiscard]] Plan plan_without(const std::vector<HostId>& hosts) const;
  [[nodiscard]] std::string host_name(HostId host) const;
  [[nodiscard]] MassFailure brake() const;  // (rule 19)
  // What is left of an administrator's work on that host (nobody: on the site), as far as it is
  // known when that ends; zero: it is not.
  [[nodiscard]] Duration maintenance_left(HostId host) const;
  // Commands that hosts have not carried out yet, as of the last plan.
  [[nodiscard]] std::size_t under_way() const { return cluster_.in_flight.size(); }
  // What hosts have from before the site's recovery that nothing declares. (rule 22)
  [[nodiscard]] const std::set<Kept>& kept() const { return kept_; }

 private:
  struct Sent {
    Command command;
    Time at{};
  };

  void observe(ClusterState& cluster) const;
  // agent/leader/maintenance.cpp
  void observe_maintenance(ClusterState& cluster) const;
  void note_maintenance();
  void tend_maintenance();
  void report_maintenance(const HostMaintenance& before);
  // storage/leader.cpp
  void update_storage_wanted();
  [[nodiscard]] bool has_reported_storage(const Report& report) const;
  void write_disk_records(const Plan& plan);
  void request_report(HostId host);
  void converge_soon();
  void converge();
  void issue(const Action& action);
  bool renew(const InstanceName& instance, Resume& resume);
  void send_again();
  void forget_stopped(const ClusterState& cluster);
  void write_breakers(const Plan& plan);
  void end_move(const Plan& plan);
  void write_outputs(const Plan& plan);
  void remember(HostId host, std::uint64_t number, const Action& action);
  void report_mass_failure(const Plan& plan);
  void report_kept(const Plan& plan);
  void report_images(const ClusterState& cluster);
  void report_circuit_breakers(const std::map<CircuitBreakerKey, CircuitBreaker>& before);
  void tell_outputs(const std::map<RoleKey, Outputs>& before);
  void report_changes(const std::vector<ResourceStatus>& status);
  void forget_told(const std::vector<ResourceStatus>& status);
  void look_again(const Plan& plan);

  Executor& executor_;
  LeaderHooks hooks_;
  Duration converge_every_;
  Desired desired_;
  bool desired_changed_ = true;
  ClusterState cluster_;  // What the last plan was made from.
  std::map<HostId, std::string> names_;
  Inventory inventory_;
  election::CommandLedger ledger_;
  Term term_;
  std::map<HostId, std::map<std::uint64_t, Sent>> sent_;
  // Of copies to be resumed, while what is known of their breakers is stored under it.
  std::map<InstanceName, Incarnation> renewed_;
  std::map<InstanceName, std::string> told_;  // What was last told of each.
  std::map<ResourceName, std::string> told_resources_;
  std::map<InstanceName, Time> told_at_;
  std::vector<std::string> images_wanted_;      // Absolute paths, sorted.
  std::map<std::string, Time> images_awaited_;  // When each of them was asked for, and patience.
  std::set<std::string> images_told_;           // How they differ between hosts.
  bool images_changed_ = true;                  // Since that was looked at.
  std::set<Kept> kept_;
  std::string brake_told_;              // Why nothing is replaced, as it was told last.
  std::set<std::string> mistakes_;      // Of the catalog, told already.
  std::set<std::string> types_stored_;  // Digests.
  struct Newest {
    std::string process;
    std::uint64_t number = 0;
  };
  std::map<HostId, Newest> newest_;  // Report of each host; outlives what was forgotten.
  struct Ending {                    // Of a maintenance that ends by itself.
    Duration left{};                 // As it is in the catalog,
    Time noted{};                    // since then,
    Time end{};                      // on this leader's clock.
  };
  std::map<HostId, Ending> endings_;
  std::set<HostId> lost_;
  std::set<HostId>
      withheld_;  // Of the last plan: they have not acknowledged a permit of this term.
  std::map<ActionKey, Failure> failures_;  // resources/model/backoff.hpp
  std::vector<std::string> storage_declared_, storage_marked_, storage_wanted_;  // Sources, sorted.
  std::map<std::string, Time> storage_awaited_;  // ClusterState::storage_awaited
  std::map<std::string, Time> storage_probed_;   // When a request first named each source.
  std::set<HostId> refused_;  // They refused a command: what was planned for them was out of date.
  struct IssuedCommand {
    std::string subject, what, verb;
    ActionKey key;
  };
  std::map<HostId, std::map<std::uint64_t, IssuedCommand>>
      said_;  // Of commands, for their results.
  bool converge_pending_ = false;
  Time converged_at_{};
  unsigned looks_ = 0;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
};

}  // namespace cierzo
