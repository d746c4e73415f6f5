// agentctl cluster recover: rebuilds the cluster from the state of this host after quorum is lost
// permanently (rule 22: bootstrap and recovery). If a host that is declared lost still runs, its
// VMs run twice. The subcommand therefore shows the effect on every host and asks the user to type
// the name of this one. Without a terminal it needs --yes.
#include <istream>
#include <string>

#include "agent/ctl/api_client.hpp"
#include "agent/ctl/output/format.hpp"
#include "agent/ctl/subcommand.hpp"
#include "manifests/join.hpp"

namespace cierzo::ctl {
namespace {

struct RecoverOptions {
  std::vector<std::string> lost, addresses;
  bool dry_run = false, yes = false;
};

constexpr const char* recover_warning =
    "If a lost host is still running, its VMs will run twice and can corrupt their data. Before "
    "the agent of a lost host starts again, run rm /var/lib/cierzo/state.db* there (the directory "
    "is `state` in its configuration). Changes that only other hosts had stored are lost. Recover "
    "on one host only: two recoveries create two clusters that run the same VMs. "
    "The recovered cluster takes over the disks in Ceph and the backups.";

constexpr const char* compare_advice =
    "Dry run: nothing was changed. Repeat it on every remaining voter, and recover on the one with "
    "the newest catalog: the highest term, then the highest change number.\n";

// The reader pastes the indented commands on this host, so the deletion is not given as a command.
std::string lost_host_advice(const api::RecoverView& view) {
  return "  agentctl host replace NAME --key K   replace a lost host, or\n"
         "  agentctl host remove NAME            remove it\n"
         "Before the agent of a lost host starts again, delete /var/lib/cierzo/state.db* on " +
         join(view.lost(), ", ") + ".\nNever delete it on " + view.host() +
         ", which has the recovered catalog.\n"
         "A replicated VM of a lost host waits, because its replica may be outdated. If the host\n"
         "returns with its disks, no write is lost. To use the replica and lose the latest "
         "writes:\n"
         "  agentctl disk promote INSTANCE --force\n";
}

// Returns the next steps for the administrator, in order.
std::string next_steps(const api::RecoverView& view) {
  std::string out = "Next:\n";
  if (!view.others().empty()) {
    out +=
        "  agentctl host list                   wait until the other hosts are online\n"
        "  agentctl host set NAME --voter yes   restore their votes, one host at a time\n";
  }
  out +=
      "  agentctl plan                        list undeclared VMs, then apply or delete their "
      "resources\n"
      "  agentctl disk list                   list replicas and retained disks\n";
  if (!view.lost().empty()) out += lost_host_advice(view);
  return out +
         "Check the data of replicated VMs. A VM that moved after this catalog was written can\n"
         "start on an older disk. Its newer replica is then retained until you purge it. To use "
         "it:\n"
         "  agentctl disk restore INSTANCE --id ID\n";
}

Refusal needs_yes(const Context& context, const RecoverOptions& options,
                  const api::RecoverView& view) {
  std::string command = command_hint(context, "cluster recover --yes");
  for (const std::string& host : options.lost) command += " --lost " + quote_argument(host);
  for (const std::string& text : options.addresses)
    command += " --host-address " + quote_argument(text);
  return {exit_not_confirmed,
          "confirmation is required to rebuild the cluster, but there is no terminal",
          std::string(recover_warning) + " To confirm, run: " + command,
          {show_recovery(view)}};
}

void require_typed(Context& context, const std::string& name) {
  context.err << "Type the name of this host (" << name << ") to continue: " << std::flush;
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
  return print_answer(context, view,
                      show_recovery(view) + (options.dry_run ? compare_advice : next_steps(view)));
}

std::vector<Option> declare_cluster_recover(RecoverOptions& options) {
  return {Option("--lost HOST", &options.lost,
                 "Host that is permanently off or has lost its state (repeatable)"),
          Option("--host-address HOST=ADDRESS", &options.addresses,
                 "Corrected address of a host (repeatable)"),
          dry_run_option(options.dry_run), yes_option(options.yes)};
}

const Registration cluster_recover_subcommand(
    {.name = "cluster recover",
     .summary = "Rebuild the cluster after a permanent loss of quorum",
     .description = R"(
Makes this host the only voter. Changes that only other hosts had stored are
lost. Run it with `--dry-run` on each remaining voter, and recover on the one
with the newest catalog. Needs the role admin and confirmation.

Never recover on two hosts, while a leader exists, while the lost hosts may
return, or on a host that does not know all current hosts: VMs would run twice.
)",
     .examples = {"agentctl cluster recover --lost node2 --lost node3 --dry-run",
                  "agentctl cluster recover --host-address node2=192.0.2.12"}},
    declare_cluster_recover, run_cluster_recover);

}  // namespace
}  // namespace cierzo::ctl
