// agentctl host add|set|replace|remove NAME: changes the membership of the running cluster. One
// change runs at a time. It is done when both the old and the new quorum have stored it.
#include "agent/ctl/api_client.hpp"
#include "agent/ctl/output/format.hpp"
#include "agent/ctl/subcommand.hpp"

namespace cierzo::ctl {
namespace {

struct HostOptions {
  std::string action;  // The subcommand: add, set, replace or remove.
  std::string name, address, key, voter;
  std::uint32_t id = 0;
  bool witness = false, force = false, yes = false;
};

// Confirmation is asked only on a terminal. The leader refuses an unsafe removal in any case.
int run_host_change(Context& context, const HostOptions& options) {
  const bool takes_out = options.action == "remove" || options.action == "replace";
  if (takes_out && !options.yes && context.interactive) {
    require_confirmation(context,
                         options.action == "remove"
                             ? "Take " + options.name + " out of the cluster?"
                             : "Take " + options.name + " out and put a new machine there?");
  }
  api::HostChange change;
  change.set_action(options.action);
  change.set_name(options.name);
  change.set_id(options.id);
  change.set_address(options.address);
  change.set_key(options.key);
  change.set_voter(options.voter);
  change.set_witness(options.witness);
  change.set_force(options.force);

  const auto answer = api_post(context, "/v1/hosts/change", change);
  return print_answer(context, answer, show_changes);
}

Option host_name_argument(HostOptions& options) {
  return Option("NAME", &options.name, "of the host").complete(Completion::host).require();
}

Option force_removal_option(HostOptions& options) {
  return {"--force", &options.force,
          "the host is lost and powered off permanently; stateful VMs still wait for their disks "
          "until `disk abandon`"};
}

const Registration host_group({70, "host", "add, change, replace or remove a host of the cluster",
                               "agentctl host add node4 --id 4 --address 10.77.0.14 --key 'KEY'"});

std::vector<Option> declare_host_add(HostOptions& options) {
  options.action = "add";
  return {host_name_argument(options), Option("--id N", &options.id, "its number").require(),
          Option("--address ADDRESS", &options.address, "where its agent listens").require(),
          Option("--key KEY", &options.key, "its public key").require()};
}

const Registration host_add_subcommand(
    {.position = 10,
     .name = "host add",
     .help = "let a new host in: then start its agent, and give it a vote by: host set NAME "
             "--voter yes",
     .example = "agentctl host add node4 --id 4 --address 10.77.0.14 --key 'KEY'",
     .failure_name = "host"},
    declare_host_add, run_host_change);

std::vector<Option> declare_host_set(HostOptions& options) {
  options.action = "set";
  return {host_name_argument(options),
          Option("--voter YES-OR-NO", &options.voter, "yes or no").accept({"yes", "no"}),
          Option("--witness", &options.witness, "it votes and runs no VMs; must have none"),
          Option("--force", &options.force, "it has no hypervisor, which could say so")
              .need("--witness"),
          Option("--address ADDRESS", &options.address, "where its agent listens")};
}

const Registration host_set_subcommand({.position = 20,
                                        .name = "host set",
                                        .help = "change whether a host votes, or its address",
                                        .example = "agentctl host set node4 --voter yes",
                                        .failure_name = "host"},
                                       declare_host_set, run_host_change);

std::vector<Option> declare_host_replace(HostOptions& options) {
  options.action = "replace";
  return {host_name_argument(options),
          Option("--key KEY", &options.key, "the public key of the new machine").require(),
          Option("--address ADDRESS", &options.address, "where its agent listens"),
          force_removal_option(options), yes_option(options.yes)};
}

const Registration host_replace_subcommand(
    {.position = 30,
     .name = "host replace",
     .help = "put a new machine in the place of a host, under its number and name",
     .example = "agentctl host replace node2 --key 'KEY'",
     .failure_name = "host"},
    declare_host_replace, run_host_change);

std::vector<Option> declare_host_remove(HostOptions& options) {
  options.action = "remove";
  return {host_name_argument(options), force_removal_option(options), yes_option(options.yes)};
}

const Registration host_remove_subcommand(
    {.position = 40,
     .name = "host remove",
     .help = "take a host out of the cluster: one that runs nothing, or is lost",
     .example = "agentctl host remove node4",
     .failure_name = "host"},
    declare_host_remove, run_host_change);

}  // namespace
}  // namespace cierzo::ctl
