// agentctl start NAME: starts a stopped resource on its existing disks.
#include "agent/ctl/wait.hpp"

namespace cierzo::ctl {
namespace {

int run_start(Context& context, const ResourceOptions& options) {
  return change_resource(context, options, "POST", "/start", Ensure::running);
}

const Registration start_subcommand({160, "start", "start a stopped resource",
                                     "agentctl start myweb"},
                                    declare_resource_options, run_start);

}  // namespace
}  // namespace cierzo::ctl
