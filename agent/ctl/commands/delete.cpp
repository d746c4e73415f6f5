// agentctl delete NAME: stops a resource and removes it with its disks. This cannot be undone, so
// it asks for confirmation. Without a terminal it needs --yes.
#include <string>

#include "agent/ctl/wait.hpp"

namespace cierzo::ctl {
namespace {

struct DeleteOptions : ResourceOptions {
  bool yes = false;
};

int run_delete(Context& context, const DeleteOptions& options) {
  if (!options.yes) {
    require_terminal(context, " to delete " + options.name + " and its disks",
                     "delete --yes " + quote_argument(options.name));
    const std::string question =
        "Stop the VMs of " + options.name + " and delete their disks permanently?";
    require_confirmation(context, question);
  }
  return change_resource(context, options, "DELETE", "", Ensure::absent);
}

std::vector<Option> declare_delete(DeleteOptions& options) {
  return {resource_argument(options.name).require(), yes_option(options.yes),
          no_wait_option(options), timeout_option(options)};
}

const Registration delete_subcommand({.name = "delete",
                                      .summary = "Delete a resource and its disks",
                                      .description = R"(
Stops the VMs and permanently deletes their disks. Needs confirmation.
)",
                                      .examples = {"agentctl delete --yes myweb"}},
                                     declare_delete, run_delete);

}  // namespace
}  // namespace cierzo::ctl
