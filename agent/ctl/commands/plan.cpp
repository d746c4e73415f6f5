// agentctl plan [FILE...]: what apply would change and do, in order, with reasons; without files,
// what the leader is doing now. Changes nothing. With --out it is kept, for apply --plan.
#include "agent/ctl/api_client.hpp"
#include "agent/ctl/confirm.hpp"
#include "agent/ctl/manifest_loader.hpp"
#include "agent/ctl/output/format.hpp"

namespace cierzo::ctl {

int plan(const Options& options, Terminal& terminal) {
  api::ApplyRequest request;
  if (!options.files.empty()) {
    Declared declared = read_declared(options, terminal.in);
    if (const int mistakes = report(options, terminal, declared)) return mistakes;
    request = std::move(declared.request);
    request.new_disks = options.new_disks;
  }
  auto answer = ask_view<api::PlanView>(options, "POST", "/v1/plan",
                                        options.files.empty() ? "" : api::to_json(request));
  if (const auto* refusal = std::get_if<Refusal>(&answer)) return fail(options, terminal, *refusal);
  const auto& view = std::get<api::PlanView>(answer);
  if (!options.out_file.empty()) {
    for (const api::ChangeRow& row : view.changes) request.planned[row.name] = row.before;
    const std::string error = write_private(options.out_file, api::to_json(request) + "\n");
    if (!error.empty()) return fail(options, terminal, {exit_failed, {error, {}, {}}});
  }
  print(options, terminal, view, show_plan(view));
  if (!options.out_file.empty()) {
    terminal.err << "to do exactly this: agentctl apply --plan " << quote_argument(options.out_file)
                 << "\n";
  }
  return exit_done;
}

}  // namespace cierzo::ctl
