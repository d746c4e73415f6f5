// agentctl hosts: shows the state, vote and free capacity of each host.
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

const Registration hosts_subcommand({50, "hosts", "show the hosts of the cluster",
                                     "agentctl hosts"},
                                    run_hosts);

}  // namespace
}  // namespace cierzo::ctl
