// agentctl host add|set|replace|remove NAME: changes the membership of the running cluster. One
// change runs at a time. It is done when both the old and the new quorum have stored it.
#include "agent/ctl/api_client.hpp"
#include "agent/ctl/confirm.hpp"
#include "agent/ctl/output/format.hpp"
#include "agent/ctl/revocation.hpp"
#include "agent/ctl/subcommand.hpp"
#include "resources/common/units.hpp"

namespace cierzo::ctl {
namespace {

struct HostOptions {
  api::HostChange change;  // The change's action is the subcommand: add, set, replace or remove.
  std::uint32_t id = 0;
  std::optional<std::string> zone;
  bool witness = false, force = false, compromised = false, dry_run = false, yes = false;
};

// Confirmation is asked only on a terminal. The leader refuses an unsafe removal in any case.
int run_host_change(Context& context, const HostOptions& options) {
  api::HostChange change = options.change;
  const bool removes_host = change.action() == "remove" || change.action() == "replace";
  if (removes_host && !options.dry_run && !options.yes && context.interactive) {
    require_confirmation(
        context,
        change.action() == "remove"
            ? "Remove " + change.name() + " from the cluster" +
                  (options.compromised ? ", and revoke all tokens, invitations and logins?" : "?")
            : "Replace " + change.name() + " with a new host?");
  }
  change.set_id(options.id);
  // `no` can be the name of a zone.
  if (options.zone)
    change.set_zone(*options.zone == "off" || *options.zone == "false" ? "" : *options.zone);
  change.set_witness(options.witness);
  change.set_force(options.force);
  change.set_compromised(options.compromised);
  change.set_dry_run(options.dry_run);

  if (change.action() == "set" && !change.address().empty() && !options.force &&
      context.interactive)
    context.err << "testing " << change.address() << " from the other hosts\n";
  auto answer = api_post(context, "/v1/hosts/change", change);
  if (options.dry_run) {
    std::string effects = warning_lines(answer.warnings());
    for (const api::ChangeRow& row : answer.changes())
      effects += row.name() + ": would be " + api::word(row.change()) + "\n";
    if (options.compromised) effects += "all API tokens, invitations and logins would be revoked\n";
    return print_dry_run(context, answer, effects);
  }
  if (!options.compromised) return print_answer(context, answer, show_changes);
  confirm_revocation(context, answer);
  return print_answer(
      context, answer,
      show_changes(answer) +
          "All API tokens, invitations and logins are revoked. For the next steps, see "
          "docs/guides/disaster-recovery.md#hacked-and-stolen-hosts\n");
}

Option host_name_argument(HostOptions& options) {
  return Option("NAME", options.change.mutable_name(), "Host name")
      .complete(Completion::host)
      .require();
}

Option host_address_option(HostOptions& options) {
  return {"--address ADDRESS", options.change.mutable_address(),
          "Address of its agent; for redundant links, all addresses separated by commas"};
}

Option host_zone_option(HostOptions& options) {
  return {"--zone ZONE", &options.zone,
          "Rack or room of the host; off or an empty value removes it"};
}

Option force_removal_option(HostOptions& options) {
  return {"--force", &options.force,
          "Confirm that the lost host is permanently off; stateful VMs without a replica still "
          "wait for `agentctl "
          "disk abandon`"};
}

const Registration host_group({.name = "host", .summary = "List, add, maintain and remove hosts"});

std::vector<Option> declare_host_add(HostOptions& options) {
  options.change.set_action("add");
  return {host_name_argument(options), Option("--id ID", &options.id, "Unique host ID").require(),
          host_address_option(options).require(),
          Option("--key KEY", options.change.mutable_key(), "Public key of the host").require(),
          host_zone_option(options)};
}

const Registration host_add_subcommand(
    {.name = "host add",
     .summary = "Add a manually configured host",
     .description = R"(
The host has no vote at first. Start its agent with a configuration that lists
itself and at least one voter.
)",
     .examples = {"agentctl host add node4 --id 4 --address 10.77.0.14 --key 'KEY'"}},
    declare_host_add, run_host_change);

std::vector<Option> declare_host_set(HostOptions& options) {
  options.change.set_action("set");
  return {
      host_name_argument(options),
      Option("--voter yes|no", options.change.mutable_voter(), "Whether the host votes")
          .accept({"yes", "no"}),
      Option("--witness", &options.witness,
             "Make an empty host a witness, which votes but runs no VMs"),
      Option("--force", &options.force,
             "Change the addresses without a test or a drain; with --witness, confirm that a host "
             "without a hypervisor runs no VMs"),
      host_address_option(options),
      host_zone_option(options)};
}

const Registration host_set_subcommand(
    {.name = "host set",
     .summary = "Change a host's vote, addresses or zone",
     .description = R"(
The other hosts test each new address first, and nothing is changed if they
cannot reach the host's agent there. The list replaces all addresses of the
host. Its first entry is link 0, its second is link 1, and so on.
Drain the host before it gives up an address. The command refuses while VMs
with replicated, RBD or shared disks run there, because those would stall.
)",
     .examples = {"agentctl host set node4 --voter yes", "agentctl host set node4 --zone rack2",
                  "agentctl host set node4 --address 10.77.0.14,10.78.0.14"}},
    declare_host_set, run_host_change);

std::vector<Option> declare_host_replace(HostOptions& options) {
  options.change.set_action("replace");
  return {host_name_argument(options),
          Option("--key KEY", options.change.mutable_key(), "Public key of the new host").require(),
          host_address_option(options),
          force_removal_option(options),
          dry_run_option(options.dry_run),
          yes_option(options.yes)};
}

const Registration host_replace_subcommand(
    {.name = "host replace",
     .summary = "Replace a host with new hardware",
     .description = R"(
The new host takes over the ID and name. The conditions of
`agentctl host remove` apply.
)",
     .examples = {"agentctl host replace node2 --key 'KEY'"}},
    declare_host_replace, run_host_change);

std::vector<Option> declare_host_remove(HostOptions& options) {
  options.change.set_action("remove");
  return {
      host_name_argument(options), force_removal_option(options),
      Option("--compromised", &options.compromised,
             "The host was stolen: also revoke all tokens, invitations and logins, and list the "
             "exposed secrets"),
      dry_run_option(options.dry_run), yes_option(options.yes)};
}

const Registration host_remove_subcommand({.name = "host remove",
                                           .summary = "Remove a host from the cluster",
                                           .description = R"(
The host must be empty or lost. A lost host must have no unfenced VM and no disk
that a stateful VM waits for. On a terminal it asks first.
)",
                                           .examples = {"agentctl host remove node4"}},
                                          declare_host_remove, run_host_change);

}  // namespace
}  // namespace cierzo::ctl
