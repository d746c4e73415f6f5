// agentctl stop NAME: stops a resource, dependent roles first. The disks are kept.
#include "agent/ctl/wait.hpp"

namespace cierzo::ctl {
namespace {

int run_stop(Context& context, const ResourceOptions& options) {
  return change_resource(context, options, "POST", "/stop", Ensure::stopped);
}

const Registration stop_subcommand({.name = "stop",
                                    .summary = "Stop a resource",
                                    .description = R"(
Shuts down the VMs, dependent roles first. Their disks are kept.
)",
                                    .examples = {"agentctl stop myweb"}},
                                   declare_resource_options, run_stop);

}  // namespace
}  // namespace cierzo::ctl
