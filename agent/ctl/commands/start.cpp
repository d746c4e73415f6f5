// agentctl start NAME: starts a stopped resource or instance on its existing disks.
#include "agent/ctl/guests/names.hpp"
#include "agent/ctl/guests/requests.hpp"

namespace cierzo::ctl {
namespace {

int run_start(Context& context, const InstanceOptions& options) {
  const Named named = look_up_name(context, options.name);
  if (!named.instance.empty()) return run_instance_job(context, options, "start", named.instance);
  if (!options.to.empty()) return run_instance_job(context, options, "start");
  return change_resource(context, options, "POST", "/start", Ensure::running);
}

std::vector<Option> declare_start(InstanceOptions& options) {
  return {resource_or_instance_argument(options.name).require(),
          Option("--to HOST", &options.to, "Start the instance on this host"),
          no_wait_option(options), timeout_option(options)};
}

const Registration start_subcommand({.name = "start",
                                     .summary = "Start a stopped resource or instance",
                                     .description = R"(
The VMs start on their existing disks. The start of a resource includes the
instances that were stopped one by one.

--to needs a host that has the instance's data: any host for a shared or RBD
disk, and otherwise that of its disk or of a replica that is in sync.
)",
                                     .examples = {"agentctl start myweb",
                                                  "agentctl start myweb-server-1"}},
                                    declare_start, run_start);

}  // namespace
}  // namespace cierzo::ctl
