// agentctl delete NAME and agentctl undelete NAME.
#include <string>

#include "agent/ctl/commands/disk.hpp"
#include "agent/ctl/confirm.hpp"

namespace cierzo::ctl {
namespace {

struct DeleteOptions : ResourceOptions {
  std::uint32_t id = 0;  // The ID of an earlier deletion, or 0.
  bool yes = false, dry_run = false, purge = false, partial = false;
};

// Returns the retained disks that --purge deletes. Those of an earlier resource of the same name
// stay unless --id names its deletion.
api::DisksView find_disks_to_purge(const Context& context, const DeleteOptions& options,
                                   bool is_declared) {
  auto view = api_get<api::DisksView>(context, "/v1/disks");
  erase_rows(*view.mutable_deletions(), [&](const api::DeletionRow& deletion) {
    return is_declared || deletion.name() != options.name ||
           (options.id != 0 && deletion.id() != options.id);
  });
  erase_rows(*view.mutable_disks(), [&](const api::DiskRow& disk) {
    if (disk.resource() != options.name) return true;
    return is_declared ? disk.has_deletion()
                       : !find_by(view.deletions(), &api::DeletionRow::id, disk.deletion());
  });
  return view;
}

std::string show_purge(const api::DisksView& view, const std::string& outcome) {
  std::string text;
  for (const api::DiskRow& disk : view.disks())
    text += "retained " + describe_retained_disk(disk, outcome) + "\n";
  return text;
}

int purge_deleted(Context& context, const DeleteOptions& options) {
  const api::DisksView view = find_disks_to_purge(context, options, false);
  if (view.deletions().empty()) {
    throw Refusal{exit_not_found,
                  options.id == 0 ? "there is no resource " + options.name
                                  : options.name + " has no deletion " + std::to_string(options.id),
                  "see: agentctl status, and for deleted resources: agentctl disk list"};
  }
  print_warnings(context, view.warnings());
  if (view.disks().empty())
    return print_answer(context, api::ApplyAnswer(),
                        "no host lists a retained disk of " + options.name + "\n");
  const std::string effects = show_purge(view, "will be deleted");
  if (options.dry_run) return print_answer(context, view, effects);
  if (!options.yes)
    confirm_by_harm(context, Harm::data_loss, effects, "Delete these disks permanently?");
  return print_answer(context, purge_disks(context, view), show_purge(view, "was deleted"));
}

int run_delete(Context& context, const DeleteOptions& options) {
  if (options.id != 0 && !options.purge) throw Refusal{exit_usage, "--id needs --purge"};
  api::DisksView retained;
  if (options.purge) {
    if (options.id != 0 || !find_named(get_leader_status(context).resources(), options.name))
      return purge_deleted(context, options);
    retained = find_disks_to_purge(context, options, true);
    print_warnings(context, retained.warnings());
  }
  std::string query = std::string("?undeclared=true") + (options.purge ? "&purge=true" : "");
  if (!options.yes || options.dry_run) {
    const auto plan = api_get<api::PlanView>(
        context, "/v1/plan/deletion/" + encode_path_segment(options.name) + query);
    api::ApplyAnswer planned;
    *planned.mutable_changes() = plan.changes();
    const std::string effects = show_changes(planned) + show_purge(retained, "will be deleted");
    if (options.dry_run) return print_answer(context, plan, "dry run: " + effects);
    confirm_by_harm(
        context, Harm::data_loss, "plan for " + effects,
        "Delete " + options.name + (options.purge ? " and its disks permanently?" : "?"));
    // Another resource may get the name while the question is open.
    for (const api::ChangeRow& row : plan.changes()) query += "&planned=" + row.before();
  }
  const auto answer = value_or_throw(
      ask_view<api::ApplyAnswer>(context, "DELETE", resource_path(options.name) + query));
  purge_disks(context, retained);
  context.messages() << show_purge(retained, "was deleted");
  return finish_change(context, options, answer, {{options.name, Ensure::absent}});
}

std::vector<Option> declare_delete(DeleteOptions& options) {
  return {resource_argument(options.name).require(),
          Option("--purge", &options.purge, "Erase the disks now; this cannot be undone"),
          Option("--id ID", &options.id, "With --purge: erase the disks of this earlier deletion")
              .accept_positive(),
          yes_option(options.yes),
          dry_run_option(options.dry_run),
          no_wait_option(options),
          timeout_option(options)};
}

const Registration delete_subcommand({.name = "delete",
                                      .summary = "Delete a resource",
                                      .description = R"(
Shuts the VMs down and removes them. Their disks are retained, and `agentctl
undelete` brings the resource back until they expire. Needs confirmation.

With --purge, the space is freed at once. That also works for a resource that is
already deleted; `agentctl disk list` shows those with their IDs.
)",
                                      .examples = {"agentctl delete --yes myweb",
                                                   "agentctl delete --purge myweb --id 4"}},
                                     declare_delete, run_delete);

// The leader answers "busy" until the deletion has retained the disks.
api::ApplyAnswer request_undelete(const Context& context, const DeleteOptions& options) {
  api::UndeleteRequest request;
  request.set_id(options.id);
  request.set_partial(options.partial);
  request.set_dry_run(options.dry_run);
  return value_or_throw(post_while_busy<api::ApplyAnswer>(context, options.timeout,
                                                          resource_path(options.name) + "/undelete",
                                                          api::to_request_json(request)));
}

int run_undelete(Context& context, const DeleteOptions& options) {
  const api::ApplyAnswer answer = request_undelete(context, options);
  if (options.dry_run || changes_nothing(answer.changes()))
    return print_answer(context, answer,
                        (options.dry_run ? "dry run: " : "") + show_changes(answer));
  WaitOptions wait = options;
  wait.no_wait = wait.no_wait || !answer.warnings().empty();  // A VM without its disk never starts.
  const bool runs = answer.changes(0).ensure() == api::DesiredState::running;
  return finish_change(context, wait, answer,
                       {{options.name, runs ? Ensure::running : Ensure::stopped}});
}

std::vector<Option> declare_undelete(DeleteOptions& options) {
  return {resource_argument(options.name).require(),
          Option("--id ID", &options.id, "The deletion, if there are several of this name")
              .accept_positive(),
          Option("--partial", &options.partial, "Go on although disks are missing; their VMs wait"),
          dry_run_option(options.dry_run),
          no_wait_option(options),
          timeout_option(options)};
}

const Registration undelete_subcommand({.name = "undelete",
                                        .summary = "Bring a deleted resource back with its data",
                                        .description = R"(
Declares the resource as it was, with its secrets, its disks and their
snapshots. `agentctl disk list` shows the deleted resources, and when their
disks expire.
)",
                                        .examples = {"agentctl undelete myweb"}},
                                       declare_undelete, run_undelete);

}  // namespace
}  // namespace cierzo::ctl
