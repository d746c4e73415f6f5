// agentctl plan [FILE...]: prints the changes and actions that apply would cause, or without files
// the current plan of the leader. It changes nothing. --out saves the plan for `apply --plan`.
#include "agent/ctl/commands/plan.hpp"
#include "agent/ctl/confirm.hpp"
#include "agent/ctl/manifest_loader.hpp"
#include "agent/ctl/output/format.hpp"

namespace cierzo::ctl {

int run_plan(Context& context, const PlanOptions& options) {
  Declarations request;
  if (!options.files.empty()) {
    LoadedManifests declared = load_manifests(context, options.files);
    require_valid(context, declared);
    request = std::move(declared.request);
    request.new_disks = options.new_disks;
  }
  const auto view = value_or_throw(ask_view<api::PlanView>(
      context, "POST", "/v1/plan", options.files.empty() ? "" : api::to_json(to_request(request))));
  if (!options.out_file.empty()) {
    for (const api::ChangeRow& row : view.changes()) request.planned[row.name()] = row.before();
    write_private(options.out_file, api::to_json(to_request(request)) + "\n");
  }
  print(context, view, show_plan(view));
  if (!options.out_file.empty()) {
    context.err << "to apply this plan, run: agentctl apply --plan "
                << quote_argument(options.out_file) << "\n";
  }
  return exit_done;
}

namespace {

std::vector<Option> declare_plan(PlanOptions& options) {
  return {manifests_argument(options.files),
          Option("--out FILE", &options.out_file,
                 "Save the plan for `agentctl apply --plan`, with mode 0600")
              .need("FILE"),
          new_disks_option(options.new_disks)};
}

const Registration plan_subcommand({.name = "plan",
                                    .category = Category::manifests,
                                    .position = 20,
                                    .summary = "Show what apply would change",
                                    .description = R"(
Prints the changes, their effect on VMs (`=>`) and the first actions. Without
manifests it shows what the leader is doing now. It changes nothing.
)",
                                    .examples = {"agentctl plan web.yaml",
                                                 "agentctl plan --out web.plan web.yaml"}},
                                   declare_plan, run_plan);

}  // namespace
}  // namespace cierzo::ctl
