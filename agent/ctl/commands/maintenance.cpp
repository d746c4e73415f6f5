// agentctl maintenance on|off [HOST] [--for TIME]: what happens there is seen, and nothing is done.
#include "agent/ctl/api_client.hpp"
#include "agent/ctl/output/format.hpp"

namespace cierzo::ctl {

int maintenance(const Options& options, Terminal& terminal) {
  api::MaintenanceRequest request = options.maintenance;
  request.on = options.to == "on";
  if (!request.on && request.seconds > 0) {
    return fail(options, terminal,
                {exit_usage, {"--for says how long it lasts: it goes with 'on'", {}, {}}});
  }
  auto answer =
      ask_view<api::ApplyAnswer>(options, "POST", "/v1/maintenance", api::to_json(request));
  if (const auto* refusal = std::get_if<Refusal>(&answer)) return fail(options, terminal, *refusal);
  const auto& done = std::get<api::ApplyAnswer>(answer);
  print(options, terminal, done, show_changes(done));
  return exit_done;
}

}  // namespace cierzo::ctl
