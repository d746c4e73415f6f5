// agentctl confirm-lost HOST...: the administrator confirms that hosts are powered off. A timeout
// cannot prove this for VMs that keep running on an isolated host. A wrong confirmation runs VMs
// twice, on the same addresses and perhaps the same disks. The subcommand therefore shows what will
// be started and asks. Without a terminal it needs --yes.
#include <string>

#include "agent/ctl/api_client.hpp"
#include "agent/ctl/output/format.hpp"
#include "agent/ctl/subcommand.hpp"

namespace cierzo::ctl {
namespace {

struct ConfirmLostOptions {
  std::vector<std::string> hosts;
  bool yes = false;
};

constexpr const char* confirm_lost_warning =
    "If one of them still runs, these VMs run twice and may destroy their data.";

std::string starts(const api::ConfirmView& view) {
  std::string out;
  for (const api::ActionRow& action : view.actions()) out += "  " + action.text() + "\n";
  return out.empty() ? "  nothing that could be started elsewhere now\n" : out;
}

Refusal needs_yes(const Context& context, const ConfirmLostOptions& options,
                  const api::ConfirmView& view) {
  std::string command = command_hint(context, "confirm-lost --yes");
  for (const std::string& host : options.hosts) command += " " + quote_argument(host);
  std::vector<std::string> details(view.warnings().begin(), view.warnings().end());
  for (const api::ActionRow& action : view.actions()) details.push_back("would " + action.text());
  return {exit_failed,
          "it has VMs started that must run nowhere else, and there is no terminal to ask on",
          std::string(confirm_lost_warning) + " To do it without a question: " + command,
          std::move(details)};
}

int run_confirm_lost(Context& context, const ConfirmLostOptions& options) {
  api::ConfirmRequest request;
  api::append(*request.mutable_hosts(), options.hosts);
  request.set_dry_run(!options.yes);
  auto view = api_post<api::ConfirmView>(context, "/v1/confirm-lost", request);
  if (!options.yes) {
    if (!context.interactive) throw needs_yes(context, options, view);
    print_warnings(context, view.warnings());
    const std::string names = join(options.hosts, ", ");
    context.err << "confirm-lost " << names << ":\n"
                << starts(view) << confirm_lost_warning << "\n";
    require_confirmation(context, "Is the power of " + names + " off?");
    request.set_dry_run(false);
    view = api_post<api::ConfirmView>(context, "/v1/confirm-lost", request);
  }
  return print_answer(context, view, show_confirmed);
}

std::vector<Option> declare_confirm_lost(ConfirmLostOptions& options) {
  return {Option("HOST", &options.hosts, "names of hosts").require(), yes_option(options.yes)};
}

const Registration confirm_lost_subcommand(
    {250, "confirm-lost", "say that hosts are really down: all that they ran is started elsewhere",
     "agentctl confirm-lost node2 node3"},
    declare_confirm_lost, run_confirm_lost);

}  // namespace
}  // namespace cierzo::ctl
