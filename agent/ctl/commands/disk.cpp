// agentctl disk list, restore, purge, abandon and promote. The last four show their effects and ask
// for confirmation. Without a terminal they refuse unless --yes is given.
#include <algorithm>

#include "agent/ctl/guests/names.hpp"
#include "agent/ctl/output/format.hpp"

#include "agent/ctl/commands/disk.hpp"
#include "agent/ctl/confirm.hpp"
#include "agent/ctl/wait.hpp"
#include "resources/model/reason.hpp"

namespace cierzo::ctl {
namespace {

struct DiskOptions : WaitOptions {
  std::string instance, id;
  bool all = false, yes = false, dry_run = false, force = false;
  bool by_resource = false;  // `instance` may name a resource, even a deleted one.
};

// Returns the retained disks that the command line selects, newest first.
api::DisksView select_disks(const Context& context, const DiskOptions& options,
                            std::set<std::string> instances = {}) {
  if (!options.instance.empty()) instances.insert(options.instance);
  const auto is_other = [&](const auto& row) {
    return !instances.empty() && !instances.contains(row.instance());
  };
  auto view = api_get<api::DisksView>(context, "/v1/disks");
  erase_rows(*view.mutable_disks(), [&](const api::DiskRow& disk) {
    const bool is_of_resource =
        !options.instance.empty() && options.by_resource && disk.resource() == options.instance;
    return (is_other(disk) && !is_of_resource) || (!options.id.empty() && disk.id() != options.id);
  });
  erase_rows(*view.mutable_replicated(), is_other);
  erase_rows(*view.mutable_replicas(), is_other);
  erase_rows(*view.mutable_deletions(), [&](const api::DeletionRow& deletion) {
    return !instances.empty() && deletion.name() != options.instance;
  });
  return view;
}

// The name may be misspelled, so the answer must not suggest that the data is gone.
constexpr const char* check_the_name =
    "check the name against all retained disks: agentctl disk list";

std::string no_such_disk(const DiskOptions& options) {
  if (options.instance.empty()) return "no disks are retained";
  return options.instance + " has no retained disk" + prefixed(" ", options.id);
}

std::string nothing_found(const DiskOptions& options) {
  const bool named = !options.instance.empty();
  return no_such_disk(options) + (named ? std::string("; ") + check_the_name : "") + "\n";
}

void add_change(api::ApplyAnswer& answer, const std::string& instance,
                api::ChangeKind::Value change, const std::string& effect) {
  api::ChangeRow& row = *answer.add_changes();
  row.set_name(instance);
  row.set_change(change);
  row.add_effects(effect);
}

api::ApplyAnswer purge_answer(const api::DisksView& view, const std::string& outcome) {
  api::ApplyAnswer answer;
  answer.set_outcome(api::ApplyOutcome::accepted);
  for (const api::DiskRow& disk : view.disks()) {
    add_change(answer, disk.instance(), api::ChangeKind::purged,
               describe_retained_disk(disk, outcome));
  }
  return answer;
}

api::ApplyAnswer post(const Context& context, const std::string& what, const std::string& instance,
                      const std::string& id, bool dry_run, bool force = false) {
  api::DiskRequest request;
  request.set_instance(instance);
  request.set_id(id);
  request.set_dry_run(dry_run);
  request.set_force(force);
  if (what == "purge") return api_send(context, "DELETE", "/v1/disks/{id}", request);
  return api_post(context, "/v1/disks/" + what, request);
}

std::vector<std::string> effects_of(const api::ApplyAnswer& answer) {
  std::vector<std::string> effects;
  for (const api::ChangeRow& row : answer.changes()) {
    effects.insert(effects.end(), row.effects().begin(), row.effects().end());
  }
  return effects;
}

int print_effects(Context& context, const DiskOptions& options, const api::ApplyAnswer& answer) {
  const std::string prefix = options.dry_run ? "dry run: " : "";
  std::string text;
  for (const std::string& effect : effects_of(answer)) text += prefix + effect + "\n";
  return print_answer(context, answer, text);
}

// Shows the effects and asks for confirmation, unless --yes is given.
void confirm(Context& context, const DiskOptions& options, const api::ApplyAnswer& preview,
             const std::string& question) {
  if (options.yes) return;
  std::string effects;
  for (const std::string& effect : effects_of(preview)) effects += effect + "\n";
  confirm_by_harm(context, Harm::data_loss, effects, question);
}

// Previews, confirms and stores a decision. With --dry-run it returns the preview.
api::ApplyAnswer change(Context& context, const DiskOptions& options, const std::string& what,
                        const std::string& instance, const std::string& id,
                        const std::string& question) {
  const api::ApplyAnswer preview = post(context, what, instance, id, true, options.force);
  if (options.dry_run || changes_nothing(preview.changes())) return preview;
  confirm(context, options, preview, question);
  return post(context, what, instance, id, false, options.force);
}

// Waits until the disk has left the retention area. Throws Refusal if it does not.
void await_restore(Context& context, const DiskOptions& options, const api::DiskRow& disk) {
  const std::string see = "see: agentctl describe " + disk.instance();
  Waiting waiting(context, options.timeout);
  waiting.print_line(disk.instance() + ": restoring disk " + disk.id() + " on " + disk.host());
  do {
    const auto view = waiting.poll<api::DisksView>("GET", "/v1/disks");
    if (!view) continue;
    waiting.report_problem({});
    const api::DiskRow* listed = find_by(view->disks(), &api::DiskRow::id, disk.id());
    // A host that has not reported to a new leader lists nothing.
    const bool host_known = std::ranges::count(view->offline_hosts(), disk.host()) == 0;
    if (!listed && host_known) return;
    if (listed && !listed->restoring()) {
      throw Refusal{exit_failed, "disk " + disk.id() + " could not be restored", see};
    }
  } while (waiting.again());
  throw Refusal{
      exit_timed_out,
      "disk " + disk.id() + " is not restored yet; the restore continues in the background", see};
}

// Prints the effects of a change of the disk, and waits for its resource if that is to run.
int finish_disk_change(Context& context, const DiskOptions& options, const std::string& instance,
                       const api::ApplyAnswer& accepted) {
  const auto answer = ask_view<api::StatusView>(context, "GET", "/v1/status");
  // The code of that error would invite a retry, which would exchange the disk again.
  if (const auto* refusal = std::get_if<Refusal>(&answer)) {
    throw Refusal{exit_outcome_unknown,
                  "the disk of " + instance +
                      " was changed, but the state of its VM is unknown: " + refusal->message,
                  "see: agentctl describe " + instance};
  }
  for (const api::ResourceRow& resource : std::get<api::StatusView>(answer).resources()) {
    if (resource.ensure() != api::DesiredState::running ||
        !find_named(resource.instances(), instance))
      continue;
    if (context.output == Output::table) print_effects(context, options, accepted);
    return finish_change(context, options, accepted, {{resource.name(), Ensure::running}}, true);
  }
  return print_effects(context, options, accepted);
}

// Returns the state of the instance's replicated disk. It is empty if the disk is not replicated.
api::ReplicationRow replication_of(const api::DisksView& view, const std::string& instance) {
  const auto row = std::ranges::find(view.replicated(), instance, &api::ReplicationRow::instance);
  return row == view.replicated().end() ? api::ReplicationRow{} : *row;
}

// Waits until the disk is no longer on `former`. Throws Refusal if the leader cancels the
// promotion.
void await_promotion(Context& context, const DiskOptions& options, const std::string& former) {
  const std::string subject = "the replica of " + options.instance;
  const std::string see = "see: agentctl describe " + options.instance;
  Waiting waiting(context, options.timeout);
  do {
    const auto view = waiting.poll<api::DisksView>("GET", "/v1/disks");
    if (!view) continue;
    waiting.report_problem({});
    const api::ReplicationRow disk = replication_of(*view, options.instance);
    if (disk.state() == api::SyncState::promoting) continue;
    // A disk whose host is not recorded has no row until it is promoted.
    if (disk.instance().empty() && former.empty()) continue;
    if (disk.instance().empty() || disk.primary() != former) return;
    throw Refusal{exit_failed, subject + " could not be promoted", see};
  } while (waiting.again());
  throw Refusal{exit_timed_out, subject + " is not promoted yet; the promotion continues", see};
}

// Waits until the instance has a VM, or needs none yet. The rest of its resource does not matter,
// because another instance may wait for the next `disk abandon`.
void await_new_disk(Context& context, const DiskOptions& options) {
  Waiting waiting(context, options.timeout);
  do {
    const auto answer = waiting.ask<api::StatusView>("GET", "/v1/status");
    const auto* status = std::get_if<api::StatusView>(&answer);
    if (!status || status->local_view()) {
      waiting.report_problem(status ? status->no_leader() : std::get<Refusal>(answer).message);
      continue;
    }
    bool waits = false;
    for (const api::ResourceRow& resource : status->resources()) {
      const api::InstanceRow* row = find_named(resource.instances(), options.instance);
      if (!row || resource.ensure() != api::DesiredState::running) continue;
      const bool has_vm = row->state() == api::InstanceState::booting ||
                          row->state() == api::InstanceState::configuring ||
                          row->state() == api::InstanceState::rescue ||
                          row->state() == api::InstanceState::running;
      waits =
          !has_vm && parse_reason_code(row->reason_code()) != ReasonCode::waiting_for_dependency;
      if (waits && !row->reason().empty())
        waiting.report_problem(row->name() + ": " + row->reason());
    }
    if (!waits) return;
  } while (waiting.again());
  throw Refusal{exit_timed_out,
                "the disk is abandoned, but " + options.instance + " has not started yet",
                "see: agentctl describe " + options.instance};
}

DiskOptions for_single_instance(const Context& context, DiskOptions options) {
  options.instance = single_instance(context, options.instance);
  return options;
}

int run_disk_list(Context& context, const DiskOptions& given) {
  DiskOptions options = given;
  options.by_resource = true;
  const api::DisksView view =
      select_disks(context, options, look_up_instances(context, options.instance));
  print_warnings(context, view.warnings());
  const bool none = view.disks().empty() && view.replicated().empty() && view.replicas().empty() &&
                    view.deletions().empty();
  return print_answer(context, view, none ? nothing_found(options) : show_disks(view));
}

// Returns the disk to restore without --id, from the disks of one instance. A replica is retained
// after its primary's disk, but may lack the latest writes, so it is never chosen. Throws Refusal
// if the primary's disk may be missing from the list.
const api::DiskRow& choose_default_disk(Context& context, const api::DisksView& view) {
  const api::DiskRow& newest = view.disks(0);
  if (newest.reason_code() != api::DiskReason::outdated_replica) return newest;
  const auto own = std::ranges::find_if(view.disks(), [](const auto& disk) {
    return disk.reason_code() != api::DiskReason::outdated_replica;
  });
  if (own != view.disks().end() && view.offline_hosts().empty()) {
    context.err << "warning: skipping disk " << newest.id() << ", which is an outdated replica\n";
    return *own;
  }
  std::vector<std::string> choices;
  for (const api::DiskRow& disk : view.disks()) {
    choices.push_back(disk.id() + " on " + disk.host() + ", retained at " + disk.retained_at() +
                      " (" + disk.reason() + ")");
  }
  throw Refusal{exit_failed,
                "the newest retained disk of " + newest.instance() +
                    " is a replica, which may lack the latest writes",
                "choose a disk: agentctl disk restore " + newest.instance() + " --id ID", choices};
}

int run_disk_restore(Context& context, const DiskOptions& given) {
  const DiskOptions options = for_single_instance(context, given);
  const api::DisksView view = select_disks(context, options);
  if (view.disks().empty()) {
    throw Refusal{view.warnings().empty() ? exit_not_found : exit_failed,
                  no_such_disk(options) + (view.warnings().empty() ? "" : " on an online host"),
                  view.warnings().empty()
                      ? check_the_name
                      : "a disk on an offline host can be restored once that host is back",
                  {view.warnings().begin(), view.warnings().end()}};
  }
  print_warnings(context, view.warnings());
  const api::DiskRow& disk =
      options.id.empty() ? choose_default_disk(context, view) : view.disks(0);
  if (options.id.empty() && disk.reason_code() == api::DiskReason::switched) {
    const std::string text =
        disk.instance() +
        " has switched disks in a restore or a promotion; nothing was changed. To undo that: "
        "agentctl disk restore " +
        disk.instance() + " --id " + disk.id();
    api::ApplyAnswer unchanged;
    add_change(unchanged, disk.instance(), api::ChangeKind::unchanged, text);
    return print_effects(context, options, unchanged);
  }
  api::ApplyAnswer accepted = change(
      context, options, "restore", disk.instance(), disk.id(),
      "Restore the disk that was retained at " + disk.retained_at() + " (" + disk.reason() + ")?");
  if (options.no_wait || options.dry_run) {
    return print_effects(context, options, accepted);
  }
  await_restore(context, options, disk);
  accepted.mutable_changes(0)->clear_effects();
  accepted.mutable_changes(0)->add_effects(disk.instance() + ": disk " + disk.id() +
                                           " is restored on " + disk.host());
  return finish_disk_change(context, options, disk.instance(), accepted);
}

int run_disk_purge(Context& context, const DiskOptions& given) {
  DiskOptions options = given;
  if (options.instance.empty() && !options.all) {
    throw Refusal{exit_usage, "specify an instance or --all", "see: agentctl disk list"};
  }
  api::DisksView view = select_disks(context, options);
  // The stored name comes first, because a resource may have the name of a removed instance.
  if (view.disks().empty() && !options.all) {
    options = for_single_instance(context, options);
    view = select_disks(context, options);
  }
  print_warnings(context, view.warnings());
  if (view.disks().empty() && !view.offline_hosts().empty()) {
    throw Refusal{exit_failed,
                  "nothing was deleted: " + no_such_disk(options) + " on an online host",
                  "a disk on an offline host can be deleted once that host is back"};
  }
  if (view.disks().empty()) {
    return print_answer(context, purge_answer(view, {}),
                        "nothing was deleted: " + nothing_found(options));
  }
  const std::string question = "Delete " + counted(view.disks().size(), "disk") + " permanently?";
  const api::ApplyAnswer preview = purge_answer(view, "will be deleted");
  if (options.dry_run) return print_effects(context, options, preview);
  confirm(context, options, preview, question);
  return print_effects(context, options, purge_disks(context, view));
}

int run_disk_abandon(Context& context, const DiskOptions& given) {
  const DiskOptions options = for_single_instance(context, given);
  const auto result = change(context, options, "abandon", options.instance, {},
                             "If the disk comes back, it is retained. Give up this data?");
  if (!options.no_wait && !options.dry_run && !changes_nothing(result.changes()))
    await_new_disk(context, options);
  return print_effects(context, options, result);
}

int run_disk_promote(Context& context, const DiskOptions& given) {
  const DiskOptions options = for_single_instance(context, given);
  const bool waits = !options.no_wait && !options.dry_run;
  const api::DisksView before =
      waits ? api_get<api::DisksView>(context, "/v1/disks") : api::DisksView{};
  const api::ApplyAnswer accepted =
      change(context, options, "promote", options.instance, {}, "Promote the replica?");
  if (!waits) return print_effects(context, options, accepted);
  await_promotion(context, options, replication_of(before, options.instance).primary());
  return finish_disk_change(context, options, options.instance, accepted);
}

const Registration disk_group({.name = "disk",
                               .summary = "Manage replicated, retained and unavailable disks"});

std::vector<Option> declare_disk_list(DiskOptions& options) {
  return {
      Option("INSTANCE", &options.instance, "List only the disks of this instance or resource")};
}

const Registration disk_list_subcommand({.name = "disk list",
                                         .summary = "List replicated and retained disks",
                                         .description = R"(
A replicated disk is in sync, syncing or degraded. A disk is retained for a
limited time after its VM gets a new disk or is scaled in. One with the last
copy of a snapshot or of lost writes stays until you give that up.
)",
                                         .examples = {"agentctl disk list myweb-database-1"}},
                                        declare_disk_list, run_disk_list);

std::vector<Option> declare_disk_restore(DiskOptions& options) {
  return {instance_argument(options.instance),
          Option("--id ID", &options.id, "Disk to restore (default: the newest, except replicas)"),
          yes_option(options.yes),
          dry_run_option(options.dry_run),
          no_wait_option(options),
          timeout_option(options)};
}

const Registration disk_restore_subcommand({.name = "disk restore",
                                            .summary = "Restart a VM on a retained disk",
                                            .description = R"(
The current disk is retained in turn. Needs confirmation.
)",
                                            .examples = {"agentctl disk restore myweb-database-1"}},
                                           declare_disk_restore, run_disk_restore);

std::vector<Option> declare_disk_purge(DiskOptions& options) {
  return {Option("INSTANCE", &options.instance, "Delete all retained disks of this instance"),
          Option("--id ID", &options.id, "Delete only this disk").need("INSTANCE"),
          Option("--all", &options.all, "Delete the retained disks of all instances")
              .exclude({"INSTANCE"}),
          yes_option(options.yes), dry_run_option(options.dry_run)};
}

const Registration disk_purge_subcommand(
    {.name = "disk purge",
     .summary = "Delete retained disks permanently",
     .description = R"(
Needs confirmation.
)",
     .examples = {"agentctl disk purge myweb-database-1 --id 3fa9c1d2"}},
    declare_disk_purge, run_disk_purge);

std::vector<Option> declare_disk_promote(DiskOptions& options) {
  return {instance_argument(options.instance),
          Option("--force", &options.force,
                 "Accept a replica that is not in sync, and lose the writes that it lacks"),
          yes_option(options.yes),
          dry_run_option(options.dry_run),
          no_wait_option(options),
          timeout_option(options)};
}

const Registration disk_promote_subcommand(
    {.name = "disk promote",
     .summary = "Continue a VM on the replica of its disk",
     .description = R"(
A replica that is in sync is promoted automatically when the VM's host is lost.
Use this command if only an outdated replica is left. It refuses while the VM
runs or may run. The former disk is retained. Needs confirmation.
)",
     .examples = {"agentctl disk promote myweb-database-1 --force"}},
    declare_disk_promote, run_disk_promote);

std::vector<Option> declare_disk_abandon(DiskOptions& options) {
  return {instance_argument(options.instance), yes_option(options.yes),
          dry_run_option(options.dry_run), no_wait_option(options), timeout_option(options)};
}

const Registration disk_abandon_subcommand({.name = "disk abandon",
                                            .summary = "Give up an unavailable disk",
                                            .description = R"(
A stateful VM that waits for this disk starts without its data. If the disk
returns, it is retained. It refuses while a replica that is in sync could take
over. Needs confirmation.
)",
                                            .examples = {"agentctl disk abandon myweb-database-1"}},
                                           declare_disk_abandon, run_disk_abandon);

}  // namespace

api::ApplyAnswer purge_disks(const Context& context, const api::DisksView& view) {
  std::vector<std::string> errors;
  for (const api::DiskRow& disk : view.disks()) {
    try {
      post(context, "purge", disk.instance(), disk.id(), false);
    } catch (const Refusal& refusal) {
      errors.push_back(disk.instance() + ": " + refusal.message);
    }
  }
  if (!errors.empty()) {
    throw Refusal{exit_failed,
                  std::to_string(errors.size()) + " of " + counted(view.disks().size(), "disk") +
                      " could not be deleted",
                  "see: agentctl disk list", errors};
  }
  return purge_answer(view, "was deleted");
}

}  // namespace cierzo::ctl
