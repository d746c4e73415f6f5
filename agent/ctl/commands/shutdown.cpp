// agentctl host handover and agentctl cluster shutdown: prepare this host, or all hosts, for being
// powered off. Neither powers anything off. cierzo-shutdown.service runs the first one.
// (rule 28: host shutdown)
#include <algorithm>
#include <climits>
#include <map>
#include <utility>

#include "agent/ctl/confirm.hpp"
#include "agent/ctl/output/format.hpp"
#include "agent/ctl/wait.hpp"

namespace cierzo::ctl {
namespace {

// Longer than an election or a restart of the agent. Without a leader for so long, the guard has
// paused the VMs, and nothing can be done for them.
constexpr Duration no_leader_timeout = std::chrono::seconds(20);
// What a VM needs besides its `shutdown_timeout`: three tries of a `stop` script that hangs.
constexpr Duration stop_scripts_time = std::chrono::minutes(7);
constexpr std::chrono::seconds configured_time{-1};

struct HandoverOptions {
  std::chrono::seconds migrate_for = configured_time;
};

Duration from_seconds(double seconds) { return std::chrono::seconds(api::to_integer(seconds)); }

// Prints a line for each instance that has appeared in the view or left it. Returns whether any
// has.
bool report_shutdown_progress(Waiting& waiting, const api::HostHandoverView& view,
                              std::map<std::string, bool>& known) {
  std::map<std::string, bool> now;
  for (const api::EvacuationRow& row : view.instances()) {
    const auto before = known.find(row.instance());
    const bool was_live = before != known.end() && before->second;
    now[row.instance()] = was_live || row.live();
    if (before == known.end()) waiting.print_line("waiting for " + row.instance());
    if (row.live() && !was_live) waiting.print_line(row.instance() + " is being live-migrated");
  }
  const std::size_t left = std::erase_if(known, [&](const auto& entry) {
    if (!now.contains(entry.first)) waiting.print_line(entry.first + " is done");
    return !now.contains(entry.first);
  });
  known = std::move(now);
  return left > 0;
}

Refusal shutdown_timed_out(const api::HostHandoverView& view) {
  Refusal refusal{exit_timed_out, view.host() + " still has VMs that do not shut down",
                  "if the host is powered off now, it is fenced and they fail over"};
  for (const api::EvacuationRow& row : view.instances())
    refusal.details.push_back(row.instance() + prefixed(": ", row.reason()));
  return refusal;
}

// A shutdown has one chance, and the agent may be starting or have no leader yet.
const std::set<int> agent_not_ready = {exit_no_leader, exit_unreachable, exit_outcome_unknown};

// True when a host cannot tell which VMs it has, because its hypervisor or its storage fails.
bool cannot_list_vms(const api::HostRow& host) {
  return std::ranges::any_of(host.reason_codes(), [](int code) {
    return code == api::HostReason::hypervisor_unavailable ||
           code == api::HostReason::storage_unavailable;
  });
}

// True for the last host after the others have gone off: it has no leader, and nothing to hand
// over. Without a leader, the status names a host only for the VMs of the host that answers.
bool is_idle_without_leader(Waiting& waiting, const std::string& self) {
  const auto answer = waiting.ask<api::StatusView>("GET", "/v1/status");
  const auto* view = std::get_if<api::StatusView>(&answer);
  if (view == nullptr || !view->local_view()) return false;
  const auto own = std::ranges::find(view->hosts(), self, &api::HostRow::name);
  const bool knows_its_vms = own != view->hosts().end() && !cannot_list_vms(*own);
  const auto is_not_here = [&](const api::InstanceRow& instance) {
    return is_down(instance) || (knows_its_vms && instance.host().empty());
  };
  return std::ranges::all_of(view->resources(), [&](const api::ResourceRow& resource) {
    return std::ranges::all_of(resource.instances(), is_not_here);
  });
}

int run_host_handover(Context& context, const HandoverOptions& options) {
  const auto self = ask_with_retries<api::LocalHostView>(context, no_leader_timeout,
                                                         agent_not_ready, "GET", "/v1/host");
  const Duration migrate_for = options.migrate_for == configured_time
                                   ? from_seconds(self.shutdown_migration_seconds())
                                   : options.migrate_for;
  api::HostHandoverRequest request;
  request.set_host(self.name());
  Waiting waiting(context, Duration::zero());
  std::map<std::string, bool> known;  // The awaited instances, and whether each is live-migrated.
  std::string quorum_loss;
  Duration answered{}, progressed = migrate_for;
  do {
    const bool may_migrate = waiting.elapsed() < migrate_for;
    request.set_migration_seconds(may_migrate ? std::chrono::duration<double>(migrate_for).count()
                                              : 0);
    auto answer = waiting.ask<api::HostHandoverView>("POST", "/v1/hosts/handover",
                                                     api::to_request_json(request));
    if (const auto* refusal = std::get_if<Refusal>(&answer)) {
      waiting.report_problem(refusal->message + "; waiting");
      if (waiting.elapsed() - answered < no_leader_timeout) continue;
      if (!is_idle_without_leader(waiting, self.name())) throw *refusal;
      answer = api::HostHandoverView{};
      std::get<api::HostHandoverView>(answer).set_host(self.name());
      std::get<api::HostHandoverView>(answer).set_done(true);
    }
    answered = waiting.elapsed();
    waiting.report_problem({});
    const auto& view = std::get<api::HostHandoverView>(answer);
    if (std::exchange(quorum_loss, view.quorum_loss()).empty() && !quorum_loss.empty())
      context.err << "warning: " << quorum_loss << "\n";
    // A migration that was not cancelled has the only current copy, and ends if it stalls.
    const bool migrates = std::ranges::any_of(view.instances(), &api::EvacuationRow::live);
    if (report_shutdown_progress(waiting, view, known) || migrates)
      progressed = std::max(progressed, answered);
    if (view.done()) {
      return print_answer(
          context, view,
          view.host() + (quorum_loss.empty()
                             ? " runs no VMs, and can be powered off\n"
                             : " runs no VMs, and can be powered off, which ends the quorum\n"));
    }
    // The next round repeats it, so its failure does not matter.
    if (!may_migrate) (void)waiting.ask<api::ApplyAnswer>("POST", "/v1/host/cancel-migrations");
    if (answered - progressed >= from_seconds(view.shutdown_seconds()) + stop_scripts_time)
      throw shutdown_timed_out(view);
  } while (waiting.again());
  return exit_failed;
}

std::vector<Option> declare_host_handover(HandoverOptions& options) {
  return {Option("--migrate-for TIME", &options.migrate_for, "Time for live migrations, or 0")
              .accept_time()
              .accept_range(0, INT_MAX)
              .show_default("migration.shutdown_time in agentd.yaml")};
}

const Registration host_handover_subcommand(
    {.name = "host handover",
     .summary = "Hand over this host's VMs before it is powered off",
     .description = R"(
systemd runs this by itself on `poweroff` and `reboot`. The VMs are
live-migrated if that is possible in time, and are otherwise shut down. They
then start on other hosts if their data is there.

The command does not power the host off. The host takes VMs again after its
next boot, or after `agentctl host undrain`.
)",
     .examples = {"agentctl host handover", "agentctl host handover --migrate-for 0"}},
    declare_host_handover, run_host_handover);

struct ClusterShutdownOptions : WaitOptions {
  bool cancel = false, dry_run = false, yes = false;
};

int run_cluster_shutdown(Context& context, const ClusterShutdownOptions& options) {
  if (!options.cancel && !options.dry_run && !options.yes)
    confirm_by_harm(context, Harm::disruption, {}, "Stop every resource of the cluster?");
  api::ClusterShutdownRequest request;
  request.set_cancel(options.cancel);
  request.set_dry_run(options.dry_run);
  const auto accepted =
      ask_with_retries<api::ApplyAnswer>(context, no_leader_timeout, agent_not_ready, "POST",
                                         "/v1/cluster/shutdown", api::to_request_json(request));
  if (options.cancel && accepted.changes().empty())
    context.messages() << "no resource is stopped by a cluster shutdown\n";
  if (options.dry_run) {
    std::string effects = warning_lines(accepted.warnings());
    for (const api::ChangeRow& row : accepted.changes()) {
      if (row.change() == api::ChangeKind::unchanged) continue;
      effects += row.name() + (options.cancel ? ": would be started\n" : ": would be stopped\n");
    }
    return print_dry_run(context, accepted, effects);
  }
  Goals goals;
  for (const api::ChangeRow& row : accepted.changes())
    goals[row.name()] = options.cancel ? Ensure::running : Ensure::stopped;
  return finish_change(context, options, accepted, goals);
}

std::vector<Option> declare_cluster_shutdown(ClusterShutdownOptions& options) {
  return {Option("--cancel", &options.cancel, "Start the resources again without a reboot"),
          dry_run_option(options.dry_run), yes_option(options.yes), no_wait_option(options),
          timeout_option(options)};
}

const Registration cluster_shutdown_subcommand(
    {.name = "cluster shutdown",
     .summary = "Stop all resources before the hosts are powered off",
     .description = R"(
Stops every resource, dependent roles first, and migrates nothing. It also works
in maintenance mode. It asks only on a terminal, so a UPS script can run it.

Power the hosts off afterward, in any order. The resources that were running
start again by themselves when the hosts have booted.
)",
     .examples = {"agentctl cluster shutdown", "agentctl cluster shutdown --cancel"}},
    declare_cluster_shutdown, run_cluster_shutdown);

}  // namespace
}  // namespace cierzo::ctl
