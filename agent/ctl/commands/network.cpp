// agentctl network list|add|set|remove: manages the guest networks of the cluster.
#include "agent/ctl/host_detection.hpp"
#include "agent/ctl/output/format.hpp"
#include "agent/ctl/output/table.hpp"
#include "agent/ctl/setup.hpp"
#include "agent/ctl/wait.hpp"
#include "manifests/join.hpp"
#include "manifests/number.hpp"
#include "resources/common/lookup.hpp"
#include "resources/common/units.hpp"

namespace cierzo::ctl {
namespace {

constexpr Duration network_delivery_limit = std::chrono::seconds(20);

struct NetworkCommand : AddressOptions {
  std::string name, bridge, probe;
  std::optional<std::string> vlan;
  bool dry_run = false;

  [[nodiscard]] std::string path() const { return "/v1/networks/" + encode_path_segment(name); }
};

int run_network_list(Context& context) {
  const auto view = api_get<api::NetworksView>(context, "/v1/networks");
  std::vector<Row> rows;
  for (const api::NetworkRow& network : view.networks()) {
    rows.push_back({{network.name()},
                    {network.bridge()},
                    {network.vlan() == 0 ? "-" : std::to_string(network.vlan())},
                    {or_dash(network.cidr())},
                    {or_dash(network.gateway())},
                    {or_dash(network.range())},
                    {or_dash(manifests::join(network.dns(), ","))},
                    {or_dash(manifests::join(network.dhcp_servers(), ","))},
                    {std::to_string(network.vm_count())}});
  }
  if (rows.empty()) {
    return print_answer(
        context, view,
        "there are no networks; add one with: agentctl network add NAME --bridge BRIDGE\n");
  }
  return print_answer(context, view,
                      table({{"NAME"},
                             {"BRIDGE"},
                             {"VLAN"},
                             {"CIDR"},
                             {"GATEWAY"},
                             {"RANGE"},
                             {"DNS"},
                             {"DHCP"},
                             {"VMS"}},
                            rows, context.color));
}

void wait_for_network(const Context& context, const std::string& name) {
  Waiting waiting(context, network_delivery_limit);
  std::string pending = "the hosts";
  do {
    const auto view = waiting.poll<api::NetworksView>("GET", "/v1/networks");
    const auto* row = view ? find_by(view->networks(), &api::NetworkRow::name, name) : nullptr;
    if (row != nullptr) pending = manifests::join(row->pending_hosts(), ", ");
    if (pending.empty()) return;
  } while (waiting.again());
  throw Refusal{exit_timed_out,
                "the network " + name + " is stored, but has not reached " + pending,
                "see: agentctl host list"};
}

int store_network(Context& context, const NetworkCommand& options, api::NetworkRow network) {
  apply_address_options(options, network);
  if (!options.bridge.empty()) network.set_bridge(options.bridge);
  if (!options.probe.empty()) network.set_no_probe(options.probe == "no");
  // The leader refuses -1, and names the valid tags.
  if (const auto& vlan = options.vlan) {
    network.set_vlan(
        vlan->empty() || is_off(*vlan) ? 0 : manifests::parse_number<int>(*vlan).value_or(-1));
  }
  network.set_dry_run(options.dry_run);
  auto answer = value_or_throw(
      ask_view<api::ApplyAnswer>(context, "PUT", options.path(), api::to_request_json(network)));
  if (!options.bridge.empty() && !has_interface(options.bridge)) {
    answer.add_warnings("bridge " + options.bridge +
                        " does not exist on this host; to check all hosts, run: agentctl doctor");
  }
  if (!options.dry_run) wait_for_network(context, options.name);
  return print_answer(
      context, answer,
      show_changes(answer) + (options.dry_run ? "dry run: nothing was changed\n" : ""));
}

int run_network_add(Context& context, const NetworkCommand& options) {
  return store_network(context, options, {});
}

int run_network_set(Context& context, const NetworkCommand& options) {
  const auto view = api_get<api::NetworksView>(context, "/v1/networks");
  const auto* row = find_by(view.networks(), &api::NetworkRow::name, options.name);
  if (row == nullptr)
    throw Refusal{exit_not_found, "there is no network " + options.name,
                  "see: agentctl network list"};
  return store_network(context, options, *row);
}

int run_network_remove(Context& context, const NetworkCommand& options) {
  const auto answer = value_or_throw(ask_view<api::ApplyAnswer>(context, "DELETE", options.path()));
  return print_answer(context, answer, show_changes(answer));
}

std::vector<Option> declare_network_name(NetworkCommand& options) {
  return {Option("NAME", &options.name, "Name of the network").require()};
}

std::vector<Option> declare_network_settings(NetworkCommand& options) {
  std::vector<Option> all{
      declare_network_name(options).front(),
      Option("--bridge BRIDGE", &options.bridge, "Bridge on each host"),
      Option("--vlan TAG", &options.vlan, "VLAN tag on the bridge"),
      Option("--cidr CIDR", &options.cidr, "Subnet, which static addresses need")};
  add_address_options(options, all);
  all.push_back(
      Option("--probe yes|no", &options.probe, "Monitor the uplinks, the gateway and the VMs")
          .accept({"yes", "no"}));
  all.push_back(dry_run_option(options.dry_run));
  return all;
}

const Registration network_group({.name = "network", .summary = "List or change guest networks"});

const Registration network_list_subcommand({.name = "network list",
                                            .summary = "List the guest networks",
                                            .examples = {"agentctl network list"}},
                                           run_network_list);

const Registration network_add_subcommand(
    {.name = "network add",
     .summary = "Add a guest network to the cluster",
     .description = R"(
Needs --bridge. Create that bridge on each host first.
)",
     .examples = {"agentctl network add dmz --bridge br0 --vlan 20 --dhcp-servers 10.20.0.1"}},
    declare_network_settings, run_network_add);

const Registration network_set_subcommand(
    {.name = "network set",
     .summary = "Change a guest network on all hosts",
     .description = R"(
Changes only the given settings. An empty value or off clears one. No VM is
restarted, and a change that would take a VM's network away is refused.
)",
     .examples = {"agentctl network set guests --range 10.77.1.100-199 --dns 10.77.0.2"}},
    declare_network_settings, run_network_set);

const Registration network_remove_subcommand({.name = "network remove",
                                              .summary = "Remove a guest network that no VM uses",
                                              .examples = {"agentctl network remove dmz"}},
                                             declare_network_name, run_network_remove);

}  // namespace
}  // namespace cierzo::ctl
