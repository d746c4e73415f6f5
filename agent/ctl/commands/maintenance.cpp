// agentctl maintenance on|off [HOST] [--for TIME]: during maintenance, Cierzo monitors a host or
// the whole cluster but takes no action there.
#include "agent/ctl/api_client.hpp"
#include "agent/ctl/output/format.hpp"
#include "agent/ctl/subcommand.hpp"

namespace cierzo::ctl {
namespace {

struct MaintenanceOptions {
  std::string mode;  // "on" or "off".
  std::string host;
  std::uint64_t seconds = 0;
};

int run_maintenance(Context& context, const MaintenanceOptions& options) {
  api::MaintenanceRequest request;
  request.set_host(options.host);
  request.set_on(options.mode == "on");
  request.set_seconds(api::to_number(options.seconds));
  if (!request.on() && request.seconds() > 0) {
    throw Refusal{exit_usage, "--for says how long it lasts: it goes with 'on'"};
  }
  const auto answer = api_post(context, "/v1/maintenance", request);
  return print_answer(context, answer, show_changes);
}

std::vector<Option> declare_maintenance(MaintenanceOptions& options) {
  return {Option("on|off", &options.mode, "begin or end it").accept({"on", "off"}).require(),
          Option("HOST", &options.host, "its name; none: the whole cluster"),
          Option("--for TIME", &options.seconds, "then it ends, with s, m, h or d")
              .accept_time("smhd")};
}

const Registration maintenance_subcommand(
    {110, "maintenance", "watch a host, or the whole cluster, and do nothing there",
     "agentctl maintenance on node2 --for 2h\n"
     "  agentctl maintenance off node2"},
    declare_maintenance, run_maintenance);

}  // namespace
}  // namespace cierzo::ctl
