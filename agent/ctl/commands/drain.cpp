// agentctl host drain HOST and agentctl host undrain HOST: evacuate a host before it is switched
// off, and return it to service. If a VM would restart or lose its disk, drain asks first, and
// without a terminal it needs --yes. Without --yes no other VM restarts, even if its migration
// fails.
#include <algorithm>
#include <map>

#include "agent/ctl/output/format.hpp"
#include "agent/ctl/wait.hpp"

namespace cierzo::ctl {
namespace {

struct DrainOptions : WaitOptions {
  std::string host;
  bool for_reboot = false, leave_vms = false, dry_run = false, yes = false, force = false;
  std::optional<std::vector<std::string>> restarts;  // The confirmed ones. None allows all.
};

// How long to wait for free capacity when none of the remaining VMs can be evacuated.
constexpr Duration stuck_timeout = std::chrono::seconds(5);
constexpr Duration sync_report_interval = std::chrono::seconds(10);

std::string drain_words(const DrainOptions& options) {
  return "host drain " + quote_argument(options.host) +
         (options.for_reboot ? " --for-reboot" : "") + (options.force ? " --force" : "");
}

std::string body_of(const DrainOptions& options, bool dry_run) {
  api::DrainRequest request;
  request.set_host(options.host);
  request.set_leave_vms(options.leave_vms);
  request.set_for_reboot(options.for_reboot);
  request.set_force(options.force);
  request.set_dry_run(dry_run);
  request.set_limit_restarts(options.restarts.has_value());
  if (options.restarts) api::append(*request.mutable_restarts(), *options.restarts);
  return api::to_request_json(request);
}

api::DrainView request_drain(const Context& context, const DrainOptions& options, bool dry_run) {
  return value_or_throw(
      ask_view<api::DrainView>(context, "POST", "/v1/hosts/drain", body_of(options, dry_run)));
}

bool will_lose_disk(const api::EvacuationRow& row) {
  return row.loses_disk() && row.state() != api::Evacuation::blocked;
}
bool is_blocked(const api::EvacuationRow& row) { return row.state() == api::Evacuation::blocked; }

bool is_syncing(const api::EvacuationRow& row) { return row.state() == api::Evacuation::syncing; }

bool is_in_progress(const api::EvacuationRow& row) {
  return (is_on_host(row) && !is_blocked(row)) || is_syncing(row);
}

Refusal needs_yes(const Context& context, const DrainOptions& options, const api::DrainView& view) {
  const std::string command = command_hint(context, drain_words(options));
  std::vector<std::string> details;
  for (const api::EvacuationRow& row : view.instances()) {
    if (will_lose_disk(row))
      details.push_back(row.instance() +
                        ": would restart on an empty disk; its old disk would be retained");
  }
  return {exit_not_confirmed,
          "confirmation is required because VMs would lose their disks, but there is no terminal",
          "to confirm, run: " + command + " --yes; to leave these VMs in place, run: " + command +
              " --leave-vms",
          std::move(details)};
}

void require_quorum_without_host(const Context& context, const DrainOptions& options,
                                 const api::DrainView& view) {
  if (!view.needs_force()) return;
  throw Refusal{
      exit_failed, view.quorum_loss(),
      "keep " + view.host() + " on, or the other hosts pause their VMs. To drain it anyway, run: " +
          command_hint(context, drain_words(options) + (options.leave_vms ? " --leave-vms" : "") +
                                    " --force")};
}

// Prints the changes since the last poll. `known` holds the last state of each instance.
// `with_syncs` also prints the progress of each sync.
void report_changes(Waiting& waiting, const api::DrainView& view, bool with_syncs,
                    std::map<std::string, api::Evacuation::Value>& known) {
  std::map<std::string, api::Evacuation::Value> now;
  for (const api::EvacuationRow& row : view.instances()) {
    now[row.instance()] = row.state();
    // The result lists the disks without redundancy.
    const bool in_result =
        row.state() == api::Evacuation::degraded || row.state() == api::Evacuation::replica_only;
    if (!in_result && (known[row.instance()] != row.state() || (with_syncs && is_syncing(row))))
      waiting.print_line(row.instance() + " " + describe_evacuation(row));
  }
  for (const auto& [name, way] : known) {
    if (now.contains(name)) continue;
    waiting.print_line(
        name + (way == api::Evacuation::syncing ? " is in sync" : " has left " + view.host()));
  }
  known = std::move(now);
}

int report_incomplete_drain(Context& context, const api::DrainView& view, const std::string& why) {
  for (const api::EvacuationRow& row : view.instances()) {
    if (!is_on_host(row) && !is_syncing(row)) continue;
    context.err << row.instance() << " " << describe_evacuation(row) << "\n";
  }
  const bool stuck = std::ranges::none_of(view.instances(), is_in_progress);
  context.err << "host drain failed: " << why << "; " << view.host()
              << " stays drained and accepts no new VMs\n"
              << (stuck
                      ? "free capacity on other hosts, or stop the resources of these VMs before "
                        "you shut down the host; their disks stay on it. A replicated disk gets "
                        "a second copy only while its VM runs\n"
                      : "the evacuation continues; to see the progress, run: agentctl host drain " +
                            view.host() + (view.for_reboot() ? " --for-reboot" : "") +
                            " --dry-run\n");
  print(context, view, {});
  return stuck ? exit_failed : exit_timed_out;
}

int wait_until_empty(Context& context, const DrainOptions& options, api::DrainView view) {
  const InterruptionNote note("the drain continues; to end it, run: " +
                              command_hint(context, "host undrain " + quote_argument(view.host())));
  Waiting waiting(context, options.timeout);
  std::map<std::string, api::Evacuation::Value> known;
  Duration moved{};     // The last time at which an evacuation was possible.
  Duration reported{};  // The last time at which the syncs were printed.
  do {
    const auto polled =
        waiting.poll<api::DrainView>("POST", "/v1/hosts/drain", body_of(options, true));
    if (polled && polled->not_drained()) {
      throw Refusal{exit_failed,
                    view.host() + " was undrained in the meantime, and takes VMs again",
                    "see: agentctl events " + quote_argument(view.host())};
    }
    if (polled) {
      view = *polled;
      waiting.report_problem(view.unreported() ? view.host() + " has not reported its VMs; waiting"
                                               : "");
    }
    if (!polled || view.unreported()) {
      moved = waiting.elapsed();
      continue;
    }
    const bool with_syncs = waiting.elapsed() - reported >= sync_report_interval;
    if (with_syncs) reported = waiting.elapsed();
    report_changes(waiting, view, with_syncs, known);
    const auto& rows = view.instances();
    if (std::ranges::any_of(rows, is_in_progress)) {
      moved = waiting.elapsed();
    } else if (std::ranges::none_of(rows, is_blocked)) {
      // Another voter may have failed meanwhile, and a script is about to reboot this one.
      if (options.for_reboot) require_quorum_without_host(context, options, view);
      return print_answer(context, view, show_drain);
    }
    if (waiting.elapsed() - moved >= stuck_timeout) {
      return report_incomplete_drain(context, view,
                                     "some VMs cannot be evacuated from " + view.host());
    }
  } while (waiting.again());
  const bool empty = std::ranges::none_of(view.instances(), is_on_host) &&
                     std::ranges::any_of(view.instances(), is_syncing);
  return report_incomplete_drain(
      context, view,
      (empty ? "disks are still syncing after " : "the host is not empty after ") +
          std::to_string(options.timeout.count()) + " s");
}

// The result serves only warnings, so a failed request must not stop the command.
bool is_listed_as_degraded(const Context& context, const std::string& host) {
  const auto status = ask_view<api::StatusView>(context, "GET", "/v1/hosts");
  const auto* view = std::get_if<api::StatusView>(&status);
  return view && std::ranges::any_of(view->hosts(), [&](const api::HostRow& row) {
           return row.name() == host && !row.degraded().empty();
         });
}

// Warns of the VMs that the drain restarts, and returns their names.
std::vector<std::string> announce_restarts(Context& context, const api::DrainView& preview) {
  std::vector<std::string> names;
  for (const api::EvacuationRow& row : preview.instances()) {
    if (!row.restart().empty())
      context.err << "warning: the drain restarts " << row.instance() << ", because "
                  << row.restart() << "\n";
    if (!row.restart().empty() || will_lose_disk(row)) names.push_back(row.instance());
  }
  return names;
}

int run_drain(Context& context, const DrainOptions& given) {
  DrainOptions options = given;
  const api::DrainView preview = request_drain(context, options, true);
  if (!options.dry_run) require_quorum_without_host(context, options, preview);
  if (!preview.quorum_loss().empty()) context.err << "warning: " << preview.quorum_loss() << "\n";
  print_warnings(context, preview.snapshots_weakened());
  print_warnings(context, preview.snapshots_left_behind());
  if (std::ranges::any_of(preview.instances(), &api::EvacuationRow::live) &&
      is_listed_as_degraded(context, options.host))
    context.err << "warning: " << options.host << " is degraded; its fault may stall migrations\n";
  if (!options.for_reboot && !preview.full_copy().empty()) {
    context.err << "note: each replica that moves is copied in full; if " << options.host
                << " only reboots, add --for-reboot\n";
  }
  const std::vector<std::string> restarts = announce_restarts(context, preview);
  if (options.dry_run) {
    return print_answer(context, preview, "dry run, nothing was changed\n" + show_drain(preview));
  }
  context.err << show_drained_copies(preview);
  const auto& rows = preview.instances();
  if (!options.yes) {
    options.restarts = restarts;
  } else if (preview.unreported() || std::ranges::any_of(rows, is_in_progress)) {
    context.err << "note: with --yes, a VM may be restarted if its live migration fails\n";
  }
  if (!options.yes && !restarts.empty() && std::ranges::none_of(rows, will_lose_disk)) {
    require_terminal(context, " because VMs would restart",
                     drain_words(options) + " --leave-vms --yes");
    require_confirmation(context, "Restart these VMs?");
  }
  if (!options.yes && std::ranges::any_of(rows, will_lose_disk)) {
    if (!context.interactive) throw needs_yes(context, options, preview);
    context.err << show_drain(preview)
                << "The old disks are retained (agentctl disk list), but not used. To leave these "
                   "VMs on the host: --leave-vms\n";
    require_confirmation(context, "Drain " + preview.host() + "?");
  } else if (!options.yes &&
             (preview.unreported() || std::ranges::any_of(rows, &api::EvacuationRow::live))) {
    options.leave_vms = true;
  }
  if (!options.yes && !preview.snapshots_left_behind().empty()) {
    require_terminal(context, " because snapshots would be left behind",
                     drain_words(options) + (options.leave_vms ? " --leave-vms --yes" : " --yes"));
    require_confirmation(context, "Leave these snapshots behind?");
  }
  api::DrainView view = request_drain(context, options, false);
  if (!options.no_wait) return wait_until_empty(context, options, std::move(view));
  return print_answer(context, view, show_drain);
}

int run_undrain(Context& context, const DrainOptions& options) {
  api::DrainRequest request;
  request.set_host(options.host);
  request.set_undo(true);
  const bool was_degraded = is_listed_as_degraded(context, options.host);
  const auto answer = api_post<api::DrainView>(context, "/v1/hosts/drain", request);
  if (was_degraded)
    context.err << "warning: " << options.host
                << " will be degraded again unless it was repaired\n";
  return print_answer(context, answer, show_drain);
}

std::vector<Option> declare_drain(DrainOptions& options) {
  return {
      Option("HOST", &options.host, "Host name").require(),
      Option("--for-reboot", &options.for_reboot, "Leave replicas and their snapshots in place"),
      Option("--leave-vms", &options.leave_vms,
             "Leave the VMs on the host that would lose their disks"),
      Option("--force", &options.force, "Drain it although the quorum depends on it"),
      dry_run_option(options.dry_run),
      yes_option(options.yes),
      no_wait_option(options),
      timeout_option(options)};
}

const Registration drain_subcommand({.name = "host drain",
                                     .summary = "Evacuate a host so that it can be shut down",
                                     .description = R"(
VMs are live-migrated together with their local disks and snapshots. The host
takes no new VMs until `agentctl host undrain`.

A VM that cannot be live-migrated is restarted on another host, after you have
confirmed that. --yes also covers the VMs whose migrations fail later. A
stateless VM with a local disk then gets an empty disk, and its old disk is
retained. A stateful VM with a local disk stays, and the drain fails.
A snapshot that cannot follow its disk needs confirmation too.

Replicas move to other hosts too, and the drain waits until the disks are in
sync. It fails while the host has the only current copy of a replicated disk,
and it names each disk that is left without redundancy.

With --for-reboot, replicas stay on the host, and get only the changes when it
is back. The command first names the disks that have one copy meanwhile. Undrain
the host before you drain the next one.
)",
                                     .examples = {"agentctl host drain node2",
                                                  "agentctl host drain node2 --for-reboot"}},
                                    declare_drain, run_drain);

std::vector<Option> declare_undrain(DrainOptions& options) {
  return {Option("HOST", &options.host, "Host name").require()};
}

const Registration undrain_subcommand({.name = "host undrain",
                                       .summary = "Let a drained host run VMs again",
                                       .description = R"(
Evacuated VMs do not return until `agentctl rebalance`.

It also ends the quiet period of a degraded host, and forgets its relapses.
)",
                                       .examples = {"agentctl host undrain node2"}},
                                      declare_undrain, run_undrain);

}  // namespace
}  // namespace cierzo::ctl
