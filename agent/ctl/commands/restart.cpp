// agentctl restart INSTANCE and agentctl reset INSTANCE: boot one guest again, after a shutdown or
// at once.
#include "agent/ctl/guests/requests.hpp"

namespace cierzo::ctl {
namespace {

int run_restart(Context& context, const InstanceOptions& options) {
  return run_instance_job(context, options, "restart");
}

std::vector<Option> declare_restart(InstanceOptions& options) {
  return {instance_argument(options.name),
          Option("--to HOST", &options.to, "Start it on this host, as `agentctl start --to` does"),
          Option("--rescue ISO", &options.rescue_cd, "Boot once from this ISO image"),
          Option("--force", &options.force, "Power the instance off without a shutdown"),
          no_wait_option(options),
          timeout_option(options)};
}

const Registration restart_subcommand(
    {.name = "restart",
     .summary = "Shut one instance down and start it again",
     .description = R"(
The instance is drained and shut down, starts on its disks with the declared
settings, and must become healthy. That applies the changes that are pending
under `update: manual`. It is refused if the VM could not start again.

With --rescue, the VM boots once from an ISO image of `agentctl image list`,
also if it is stopped or does not boot. It keeps its disks and gets a screen.
Cierzo then runs no scripts, health checks or updates on it. The next restart,
or a reboot of the guest, boots from the disk again.
)",
     .examples = {"agentctl restart myweb-server-1",
                  "agentctl restart wiki --rescue systemrescue.iso"}},
    declare_restart, run_restart);

int run_reset(Context& context, const InstanceOptions& options) {
  return run_instance_job(context, options, "reset");
}

std::vector<Option> declare_reset(InstanceOptions& options) {
  return {instance_argument(options.name), no_wait_option(options), timeout_option(options)};
}

const Registration reset_subcommand({.name = "reset",
                                     .summary = "Reset the VM of one instance at once",
                                     .description = R"(
Acts like the reset button of a computer, for a guest that hangs. The disks are
kept, but the guest loses what it has not written to them.
)",
                                     .examples = {"agentctl reset myweb-server-1"}},
                                    declare_reset, run_reset);

}  // namespace
}  // namespace cierzo::ctl
