// agentctl apply FILE...: validates manifests locally, sends them as one request and waits until
// the cluster has converged. On a terminal it first shows the changes and asks for confirmation.
//
// agentctl apply --plan FILE: applies exactly what was planned, or nothing.

#include "agent/ctl/commands/plan.hpp"
#include "agent/ctl/confirm.hpp"
#include "agent/ctl/manifest_loader.hpp"

namespace cierzo::ctl {
namespace {

struct ApplyOptions : ChangeOptions {
  std::vector<std::string> files;
  std::string plan_file;
  bool dry_run = false;
};

constexpr std::size_t plan_file_max = 16 * 1024 * 1024;  // Enough for the largest request.

int apply_plan(Context& context, const ApplyOptions& options) {
  std::string error;
  const auto text = read_text(options.plan_file, context.in, plan_file_max, error);
  api::ApplyRequest plan;
  std::optional<Declarations> request;
  if (text) error = api::parse_json(*text, plan).value_or(api::JsonError{}).text;
  if (error.empty()) request = read_declarations(plan, error);
  if (!request) {
    throw Refusal{exit_failed, options.plan_file + ": " + error + "; nothing was changed",
                  "make such a file with: agentctl plan --out FILE MANIFEST"};
  }

  if (request->resources.empty() || request->planned.empty()) {
    throw Refusal{exit_failed, options.plan_file + ": is no plan; nothing was changed",
                  "make one with: agentctl plan --out FILE MANIFEST"};
  }
  return apply_declarations(context, options, std::move(*request));
}

int run_apply(Context& context, const ApplyOptions& options) {
  if (options.dry_run) return run_plan(context, {options.files, {}, options.new_disks});
  if (!options.plan_file.empty()) return apply_plan(context, options);
  LoadedManifests declared = load_manifests(context, options.files);
  require_valid(context, declared);
  declared.request.new_disks = options.new_disks;
  return apply_declarations(context, options, std::move(declared.request));
}

std::vector<Option> declare_apply(ApplyOptions& options) {
  const auto has_no_input = [&] { return options.files.empty() && options.plan_file.empty(); };
  return {manifests_argument(options.files).require_if(has_no_input),
          Option("--dry-run", &options.dry_run, "print what would be done, and do nothing"),
          Option("--plan FILE", &options.plan_file,
                 "do what plan --out has kept there, or nothing where that has changed since")
              .exclude({"FILE", "--dry-run"}),
          Option("--yes", &options.yes, "do not ask on a terminal"),
          new_disks_option(options.new_disks),
          no_wait_option(options),
          timeout_option(options)};
}

const Registration apply_subcommand({10, "apply",
                                     "make the cluster as the manifests say, and wait until it is",
                                     "agentctl apply --timeout 5m web.yaml"},
                                    declare_apply, run_apply);

}  // namespace
}  // namespace cierzo::ctl
