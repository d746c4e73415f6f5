// agentctl cluster recover: rebuilds the cluster from the state of this host after quorum is lost
// permanently (rule 22). If a host that is declared lost still runs, its VMs run twice. The
// subcommand therefore shows the effect on every host and asks the user to type the name of this
// one. Without a terminal it needs --yes.
#include <istream>
#include <string>

#include "agent/ctl/api_client.hpp"
#include "agent/ctl/output/format.hpp"
#include "agent/ctl/subcommand.hpp"

namespace cierzo::ctl {
namespace {

struct RecoverOptions {
  std::vector<std::string> lost, addresses;
  bool dry_run = false, yes = false;
};

constexpr const char* recover_warning =
    "If one of the lost hosts still runs, its VMs run twice and may destroy their data; before it "
    "is switched on again rm /var/lib/cierzo/state.db* on it (in the folder that its configuration "
    "calls state), while its agent is stopped. Changes that only the others had stored are gone. "
    "Recover on one host only: two recoveries make two clusters that run the same.";

constexpr const char* compare_advice =
    "This was a dry run: nothing was changed. Try it on every voter that is left, and recover on "
    "the one that keeps the newest: the higher term, and in one term the higher change.\n";

// Returns the next steps for the administrator, in order.
std::string next_steps(const api::RecoverView& view) {
  std::string out = "Next:\n";
  if (!view.others().empty()) {
    out +=
        "  agentctl hosts                       until the others are alive: they join by "
        "themselves\n"
        "  agentctl host set NAME --voter yes   for one after the other: now " +
        view.host() + " votes alone\n";
  }
  if (!view.lost().empty()) {
    out +=
        "  agentctl host replace NAME --key K   what is lost gets a new machine, or\n"
        "  agentctl host remove NAME            is given up\n";
  }
  return out +
         "  agentctl plan                        names what is kept though nothing declares "
         "it: apply or delete its resource\n";
}

Refusal needs_yes(const Context& context, const RecoverOptions& options,
                  const api::RecoverView& view) {
  std::string command = command_hint(context, "cluster recover --yes");
  for (const std::string& host : options.lost) command += " --lost " + quote_argument(host);
  for (const std::string& text : options.addresses) command += " --address " + quote_argument(text);
  return {exit_failed,
          "it makes the cluster anew, and there is no terminal to ask on",
          std::string(recover_warning) + " To do it without a question: " + command,
          {show_recovery(view)}};
}

void require_typed(Context& context, const std::string& name) {
  context.err << "Type the name of this host (" << name << ") to go on: " << std::flush;
  std::string answer;
  std::getline(context.in, answer);
  if (answer != name) throw Declined{};
}

int run_cluster_recover(Context& context, const RecoverOptions& options) {
  api::RecoverRequest request;
  api::append(*request.mutable_lost(), options.lost);
  api::append(*request.mutable_addresses(), options.addresses);
  request.set_dry_run(options.dry_run || !options.yes);
  auto view = api_post<api::RecoverView>(context, "/v1/cluster/recover", request);
  if (!options.dry_run && !options.yes) {
    if (!context.interactive) throw needs_yes(context, options, view);
    context.err << show_recovery(view) << recover_warning << "\n";
    require_typed(context, view.host());
    request.set_dry_run(false);
    view = api_post<api::RecoverView>(context, "/v1/cluster/recover", request);
  }
  print(context, view, show_recovery(view) + (options.dry_run ? compare_advice : next_steps(view)));
  return exit_done;
}

std::vector<Option> declare_cluster_recover(RecoverOptions& options) {
  return {
      Option("--lost HOST", &options.lost, "a host that is gone for good, or has lost its state"),
      Option("--address HOST=ADDRESS", &options.addresses, "where a host really is"),
      Option("--dry-run", &options.dry_run,
             "say what is kept, and what becomes of every host; change nothing"),
      yes_option(options.yes)};
}

const Registration cluster_recover_subcommand(
    {.position = 30,
     .name = "cluster recover",
     .help = "as root, on a voter that has its state, where no majority is left: it votes alone "
             "from then on. Not while the others may come back, not where somebody still leads, "
             "not on two hosts, not where a newer host was added: then VMs run twice",
     .example = "agentctl cluster recover --lost node2 --lost node3 --dry-run\n"
                "  agentctl cluster recover --lost node2 --lost node3\n"
                "  agentctl cluster recover --address node2=192.0.2.12",
     .failure_name = "cluster"},
    declare_cluster_recover, run_cluster_recover);

}  // namespace
}  // namespace cierzo::ctl
