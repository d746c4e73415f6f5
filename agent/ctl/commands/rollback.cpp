// agentctl history NAME: who changed a resource, when and how. agentctl rollback NAME [--to N]: has
// it as it was; the same as applying the manifest of then, with the secrets of now.
#include "agent/ctl/api_client.hpp"
#include "agent/ctl/confirm.hpp"
#include "agent/ctl/output/format.hpp"

namespace cierzo::ctl {

int history(const Options& options, Terminal& terminal) {
  auto answer =
      ask_view<api::HistoryView>(options, "GET", resource_path(options.name) + "/history");
  if (const auto* refusal = std::get_if<Refusal>(&answer)) return fail(options, terminal, *refusal);
  const auto& view = std::get<api::HistoryView>(answer);
  print(options, terminal, view, show_history(view));
  return exit_done;
}

int rollback(const Options& options, Terminal& terminal) {
  api::ApplyRequest request;
  request.rollback[options.name] = options.revision;
  request.new_disks = options.new_disks;
  std::string command = "rollback --yes " + quote_argument(options.name);
  if (options.revision != 0) command += " --to " + std::to_string(options.revision);
  if (options.new_disks) command += " --new-disks";
  return change_declared(options, terminal, std::move(request), Unasked::refuses, command);
}

}  // namespace cierzo::ctl
