// agentctl apply FILE...: validates manifests locally, sends them as one request and waits until
// the cluster has converged. It first asks about a harmful change.
//
// agentctl apply --plan FILE: applies exactly what was planned, or nothing.

#include "agent/ctl/commands/plan.hpp"
#include "agent/ctl/commands/stored.hpp"
#include "agent/ctl/confirm.hpp"
#include "agent/ctl/manifest_loader.hpp"

namespace cierzo::ctl {
namespace {

struct ApplyOptions : ChangeOptions {
  std::vector<std::string> files;
  std::string plan_file;
  bool dry_run = false;
  bool keep_disks = false;
};

constexpr std::size_t plan_file_max = 16 * 1024 * 1024;  // Enough for the largest request.

int apply_plan(Context& context, const ApplyOptions& options) {
  std::string error;
  const std::string text = read_input(context, options.plan_file, plan_file_max);
  api::ApplyRequest plan;
  std::optional<Declarations> request;
  error = api::parse_json(text, plan).value_or(api::JsonError{}).text;
  if (error.empty()) request = read_declarations(plan, error);
  if (request && (request->resources.empty() || request->planned.empty()))
    error = "not a plan file";
  if (!request || !error.empty()) {
    throw Refusal{exit_failed, options.plan_file + ": " + error + "; nothing was changed",
                  "create a plan file with: agentctl plan --out FILE MANIFEST"};
  }
  if (options.keep_disks) require_disks_kept(context, *request);
  if (options.dry_run) {
    const api::PlanView view = plan_declarations(context, options, *request);
    return print_dry_run(context, view, show_plan(view));
  }
  return apply_declarations(context, options, std::move(*request));
}

// The leader refuses the request if a resource has changed since the check. That is normal when all
// hosts apply one manifest at once, so the check is then repeated. A rehearsal promises the
// refusal.
int apply_keeping_disks(Context& context, const ApplyOptions& options, Declarations request) {
  const int attempts_max = options.rehearsal.is_wanted ? 1 : 3;
  request.planned = require_disks_kept(context, request);
  for (int attempt = 1;; ++attempt) {
    try {
      return apply_declarations(context, options, request);
    } catch (const Refusal& refusal) {
      if (refusal.exit != exit_failed || attempt == attempts_max) throw;
      auto revisions = require_disks_kept(context, request);
      if (revisions == request.planned) throw;
      request.planned = std::move(revisions);
    }
  }
}

int run_apply(Context& context, const ApplyOptions& options) {
  if (!options.plan_file.empty()) return apply_plan(context, options);
  if (options.dry_run) {
    return run_plan(context, {options.files,
                              {},
                              options.new_disks,
                              options.keep_disks,
                              options.allow_restart,
                              {},
                              options.rehearsal});
  }
  LoadedManifests declared = load_manifests(context, options.files);
  require_valid(context, declared);
  declared.request.new_disks = options.new_disks;
  declared.request.allow_restart = options.allow_restart;
  if (options.keep_disks) return apply_keeping_disks(context, options, std::move(declared.request));
  return apply_declarations(context, options, std::move(declared.request));
}

std::vector<Option> declare_apply(ApplyOptions& options) {
  const auto has_no_input = [&] { return options.files.empty() && options.plan_file.empty(); };
  return with_rehearsal_options(
      options.rehearsal,
      {manifests_argument(options.files).require_if(has_no_input), dry_run_option(options.dry_run),
       Option("--plan FILE", &options.plan_file,
              "Apply a saved plan, unless its resources have changed since")
           .exclude({"FILE"}),
       yes_option(options.yes), new_disks_option(options.new_disks),
       allow_restart_option(options.allow_restart), keep_disks_option(options.keep_disks),
       Option("--snapshot", &options.snapshot, "Take a snapshot of each changed resource first"),
       no_wait_option(options), timeout_option(options)});
}

const Registration apply_subcommand({.name = "apply",
                                     .summary = "Create or update resources from manifests",
                                     .description = R"(
Stores all manifests as one atomic change and waits until the resources have
converged. A change that gives up data, such as `ensure: absent`, needs
confirmation or --yes. A change that restarts VMs asks only on a terminal.

Disks grow while their VMs run, and so do memory and CPUs up to `vm_mem_max` and
`vm_ncpu_max`. Other changes of a VM restart the VMs one at a time (rolling
update), unless the manifest sets `update: manual`. A new image means a new
disk; the old disk is retained.

With --rehearse, each changed resource first boots with its new manifest on an
isolated copy of its data. Nothing is applied if a script or a check fails
there, if the resource changes meanwhile, or if you interrupt the command.
)",
                                     .examples = {"agentctl apply --timeout 5m web.yaml",
                                                  "agentctl apply --rehearse web.yaml",
                                                  "agentctl apply --plan web.plan"}},
                                    declare_apply, run_apply);

}  // namespace
}  // namespace cierzo::ctl
