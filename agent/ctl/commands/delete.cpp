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
  if (!options.yes && !context.interactive) {
    const std::string command =
        command_hint(context, "delete --yes " + quote_argument(options.name));
    throw Refusal{
        exit_failed,
        "it removes the disks of " + options.name + ", and there is no terminal to ask on",
        "to do it without a question: " + command};
  }
  if (!options.yes) {
    const std::string question = "delete " + options.name +
                                 ": its VMs are stopped and their disks removed for good. Delete?";
    require_confirmation(context, question);
  }
  return change_resource(context, options, "DELETE", "", Ensure::absent);
}

std::vector<Option> declare_delete(DeleteOptions& options) {
  return {resource_argument(options.name).require(), yes_option(options.yes),
          no_wait_option(options), timeout_option(options)};
}

const Registration delete_subcommand({240, "delete",
                                      "stop a resource, remove its disks and forget it",
                                      "agentctl delete --yes myweb"},
                                     declare_delete, run_delete);

}  // namespace
}  // namespace cierzo::ctl
