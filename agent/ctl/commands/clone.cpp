// agentctl clone: copies a resource or a VM with its disks. The copying is a job of the cluster, so
// it continues when agentctl is interrupted.
#include "agent/ctl/backup/addresses.hpp"
#include "agent/ctl/confirm.hpp"
#include "agent/ctl/guests/names.hpp"
#include "agent/ctl/job_follower.hpp"
#include "agent/ctl/output/format.hpp"

namespace cierzo::ctl {
namespace {

struct CloneOptions : WaitOptions {
  CloneOptions() {
    timeout = {};
    needs_replicas = false;  // The clone has succeeded even if no host can take its replica.
  }
  std::string source, name, snapshot, first_address;
  std::vector<std::string> addresses;
  bool stopped = false, yes = false, dry_run = false, prints = false;
};

int run_clone(Context& context, const CloneOptions& options) {
  const Named named = look_up_name(context, options.source);
  const std::string path = resource_path(named.resource) + "/clone";
  api::CloneRequest request;
  request.set_name(options.name);
  request.set_instance(named.part());
  request.set_snapshot(options.snapshot);
  request.set_first_address(options.first_address);
  add_address_pairs(request, options.addresses);
  request.set_stopped(options.stopped);
  request.set_dry_run(true);
  const auto preview = api_post<api::CloneAnswer>(context, path, request);
  print_warnings(context, preview.warnings());
  if (options.prints) return print_answer(context, preview, preview.manifest());
  api::ApplyAnswer planned;
  *planned.mutable_changes() = preview.plan().changes();
  const std::string text = show_changes(planned) + preview.message() + "\n";
  if (options.dry_run) return print_dry_run(context, preview, text);
  context.messages() << text << std::flush;
  request.set_dry_run(false);
  auto answer = api_post<api::CloneAnswer>(context, path, request);
  // Another request may have taken an address since the plan.
  if (answer.message() != preview.message())
    context.messages() << "the plan has changed: " << answer.message() << "\n" << std::flush;
  api::JobRow& job = *answer.mutable_job();
  answer.set_message(finish_or_leave_job(context, options, job));
  if (!options.no_wait) await_health_after(context, options, job);
  return print_answer(context, answer, answer.message() + "\n");
}

std::vector<Option> declare_clone(CloneOptions& options) {
  return {resource_or_instance_argument(options.source, "Resource or VM to copy").require(),
          Option("COPY", &options.name, "Name of the new resource").require(),
          Option("--from-snapshot SNAPSHOT", &options.snapshot,
                 "Copy this snapshot, not the present disks"),
          Option("--first-address ADDRESS", &options.first_address,
                 "Number the addresses from this one (default: free ones)"),
          Option("--map-address OLD=NEW", &options.addresses, "Replace one address"),
          Option("--stopped", &options.stopped, "Do not start the copy"),
          Option("--print", &options.prints, "Only print the manifest of the copy"),
          yes_option(options.yes),
          dry_run_option(options.dry_run),
          Option("--no-wait", &options.no_wait, "Return once the job is created"),
          timeout_option(options).show_default("off")};
}

const Registration clone_subcommand(
    {.name = "clone",
     .summary = "Copy a VM or a resource with its disks",
     .description = R"(
The original keeps running. The copy is independent of it, and has new names,
MAC addresses and IP addresses, and no backup policy. A guest that sets its own
address starts with its network disconnected, until `agentctl set COPY link=up`.
A VM with external disks is refused.
)",
     .examples = {"agentctl clone wiki wiki-test",
                  "agentctl clone myweb old --from-snapshot before-upgrade"}},
    declare_clone, run_clone);

}  // namespace
}  // namespace cierzo::ctl
