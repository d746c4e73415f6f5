// Turns the actions of a plan into numbered commands, sends them, and tracks each one until its
// host reports that it is finished. It lives for one term. Main loop only.
// (rule 16: resume and incarnations; rule 17: command fencing)
#pragma once
#include <cstdint>
#include <map>
#include <set>
#include <string>

#include "agent/leader/dependencies.hpp"
#include "agent/proto/messages.hpp"
#include "election/leases/command_fencing.hpp"
#include "resources/reconciler/plan.hpp"

namespace cierzo {

class Leader;

class CommandDispatcher {
 public:
  // A command that no report mentions after this time was lost in transit.
  static constexpr Duration resend_after = std::chrono::seconds(1);

  CommandDispatcher(Term term, const Leader& leader, const LeaderDependencies& dependencies)
      : term_(term), leader_(leader), deps_(dependencies), ledger_(term) {}

  // Sends the plan's actions, and resends lost commands. An action that needs a catalog write first
  // is skipped; the commit leads to the plan that sends it. Returns false if actions were
  // left to the next plan, so that the heartbeats need not wait.
  [[nodiscard]] bool dispatch(const Plan& plan);
  // Fills in the commands in flight and the recent failures. `cluster.hosts` must be set.
  void fill_cluster_state(ClusterState& cluster) const;
  void expire_old_failures();

  // Drops the commands that the report shows as finished.
  void drop_finished_commands(const Report& report);
  // Records the result of a command of this term.
  void record_result(HostId host, const CommandResult& result);
  // Stops resending. The commands stay listed, since the host may still run them.
  // (rule 14: lost and stopped hosts)
  void host_lost(HostId host);
  void host_returned(HostId host) { lost_.erase(host); }
  // Drops the commands for the host's earlier boot, which it will never carry out.
  void host_rebooted(HostId host);

  [[nodiscard]] Incarnation next_incarnation() { return ledger_.next_incarnation(); }
  [[nodiscard]] Incarnation upcoming_incarnation() const { return ledger_.upcoming_incarnation(); }
  // Sets Command::failovers for all further commands.
  void attach_failovers(std::string bytes) { failovers_ = std::move(bytes); }
  [[nodiscard]] bool is_lost(HostId host) const { return lost_.contains(host); }
  // Returns whether the last plan had actions for a host that has no lease of this term yet.
  [[nodiscard]] bool awaits_lease(HostId host) const { return awaiting_lease_.contains(host); }
  // Returns whether the host has refused a command. It gets no other until it reports again.
  [[nodiscard]] bool awaits_report(HostId host) const { return awaiting_report_.contains(host); }
  [[nodiscard]] bool has_pending() const;
  [[nodiscard]] std::set<InstanceName> pending_instances(HostId host) const;
  // Returns whether the circuit breaker was only stored again for a VM that is to be resumed.
  [[nodiscard]] bool is_breaker_renewal(const CircuitBreaker& breaker) const;

 private:
  struct PendingCommand {
    Command command;
    Time sent_at{};
    Time issued_at{};
  };
  // The data for reporting a command's result, which may arrive after the command is dropped.
  struct IssuedCommand {
    std::string subject, description, name;
    ActionKey key;
  };

  void issue_command(const Action& action);
  bool assign_incarnation(const InstanceName& instance, Resume& resume);
  void record_issued_command(HostId host, std::uint64_t number, Action action);
  void write_records(const Plan& plan);
  void resend_lost_commands();

  const Term term_;
  const Leader& leader_;
  const LeaderDependencies deps_;
  election::CommandLedger ledger_;
  std::map<HostId, std::map<std::uint64_t, PendingCommand>> pending_;  // By command number.
  std::map<HostId, std::map<std::uint64_t, IssuedCommand>> issued_;
  std::map<ActionKey, Failure> failures_;  // resources/reconciler/backoff.hpp
  // The next incarnation of each paused VM whose circuit breakers are being stored under it.
  std::map<InstanceName, Incarnation> renewed_;
  std::string failovers_;
  std::set<HostId> lost_, awaiting_lease_, awaiting_report_;
};

}  // namespace cierzo
