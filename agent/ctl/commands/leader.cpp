// agentctl leader handover [HOST]: the leader gives up in favour of another host. Waits until
// somebody leads.
#include "agent/ctl/wait.hpp"

namespace cierzo::ctl {
namespace {

constexpr Duration hand_over_timeout =
    std::chrono::seconds(10);  // An election takes less than one.

}  // namespace

int leader(const Options& options, Terminal& terminal) {
  auto answer = ask_view<api::ApplyAnswer>(options, "POST", "/v1/leader/handover",
                                           api::to_json(options.hand_over));
  if (const auto* refusal = std::get_if<Refusal>(&answer)) return fail(options, terminal, *refusal);
  const auto& done = std::get<api::ApplyAnswer>(answer);
  const std::string wanted = done.changes.empty() ? "" : done.changes.front().name;
  std::string leads;
  Waiting waiting(options, terminal, hand_over_timeout);
  do {
    const auto look = waiting.ask<api::StatusView>("GET", "/v1/hosts");
    const auto* view = std::get_if<api::StatusView>(&look);
    leads = view != nullptr && !view->local_view && view->leader ? view->leader->name : "";
    if (leads == wanted) {
      print(options, terminal, done, wanted + " leads\n");
      return exit_done;
    }
  } while (waiting.again());
  return fail(options, terminal,
              {exit_failed,
               {wanted + " does not lead" + (leads.empty() ? "" : ": " + leads + " does"),
                {},
                "see who answers with: agentctl hosts"}});
}

}  // namespace cierzo::ctl
