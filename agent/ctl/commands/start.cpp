// agentctl start NAME: starts a stopped resource on its existing disks.
#include "agent/ctl/wait.hpp"

namespace cierzo::ctl {
namespace {

int run_start(Context& context, const ResourceOptions& options) {
  return change_resource(context, options, "POST", "/start", Ensure::running);
}

const Registration start_subcommand({.name = "start",
                                     .summary = "Start a stopped resource",
                                     .description = R"(
The VMs start on their existing disks.
)",
                                     .examples = {"agentctl start myweb"}},
                                    declare_resource_options, run_start);

}  // namespace
}  // namespace cierzo::ctl
