// agentctl host list: shows the state, vote and free capacity of each host.
#include "agent/ctl/api_client.hpp"
#include "agent/ctl/output/format.hpp"
#include "agent/ctl/subcommand.hpp"

namespace cierzo::ctl {
namespace {

int run_hosts(Context& context) {
  const auto view = api_get<api::StatusView>(context, "/v1/hosts");
  print(context, view, show_hosts(view, context.color));
  return view.local_view() ? exit_no_leader : exit_done;
}

const Registration hosts_subcommand(
    {.name = "host list",
     .summary = "Show the state, vote and free capacity of each host",
     .description = R"(
A host is online, unreachable (no heartbeat), lost (its lease has expired),
stopped (its agent was stopped; any VMs that it had still run) or unjoined
(not seen since a cluster recovery).
)",
     .examples = {"agentctl host list"}},
    run_hosts);

}  // namespace
}  // namespace cierzo::ctl
