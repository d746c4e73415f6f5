// agentctl cluster init: creates a cluster that consists of this host. It detects and prints the
// settings that are not given. Running it again changes nothing.
#include "agent/cluster/membership_file.hpp"
#include "agent/cluster/networks.hpp"
#include "agent/config/config.hpp"
#include "agent/ctl/host_detection.hpp"
#include "agent/ctl/setup.hpp"
#include "manifests/join.hpp"
#include "resources/common/lookup.hpp"

namespace cierzo::ctl {
namespace {

struct InitOptions : SetupOptions, AddressOptions {
  std::string timing;  // "default", "fast" or empty.
};

constexpr const char* invite_hint =
    "to add a host, run here: agentctl host invite; then on the new host: agentctl host join\n";

api::SetupView view_of(const Config& config, const std::string& file) {
  api::SetupView view;
  view.set_change("unchanged");
  view.set_file(file);
  view.set_id(config.self.value);
  view.set_name(config.name);
  for (const HostConfig& host : config.hosts) {
    if (host.id != config.self) continue;
    view.set_address(host.address);
    view.set_key(host.key);
  }
  return view;
}

// Lists the options that contradict the existing configuration, which is never changed.
std::vector<std::string> differences(const InitOptions& options, const Config& config,
                                     const api::SetupView& view) {
  std::vector<std::string> found;
  const auto compare = [&](const char* what, const std::string& given,
                           const std::string& existing) {
    if (!given.empty() && given != existing) {
      found.push_back(std::string(what) + " is '" + existing + "' in the file, not '" + given +
                      "'");
    }
  };
  compare("name", options.name, view.name());
  compare("address", options.address, view.address());
  const bool fast = config.timing == election::fast_timing();
  compare("timing", options.timing, fast ? "fast" : "default");
  if (options.local_console && !config.http.is_loopback())
    compare("http.listen", "127.0.0.1", config.http.listen);
  return found;
}

// Refuses options that contradict the network with which the cluster has started.
void require_same_network(const InitOptions& options, const Config& config) {
  const NetworkConfig first = config.networks.empty() ? NetworkConfig{} : config.networks.front();
  api::NetworkRow row = network_row(first);
  apply_address_options(options, row);
  if (!options.bridge.empty()) row.set_bridge(options.bridge);
  NetworkConfig wanted = network_of_row(row);
  if (normalize_network(wanted).empty() && wanted == first) return;
  throw Refusal{exit_failed, options.config + " exists with another network; nothing was changed",
                "to change the networks, see: agentctl network --help",
                describe_network_change(first, wanted)};
}

void warn_of_lost_state(const std::string& file, Warnings& warnings) {
  const ConfigRead read = load_config(file);
  if (!read.config || is_path_taken(read.config->state + "/state.db")) return;
  if (const auto former = find_former_membership(*read.config)) {
    warnings.Add(former->evidence +
                 " shows that this host has been in a cluster, so no new one is created yet; for "
                 "the next step, see: agentctl status");
  }
}

int check_existing_config(Context& context, const InitOptions& options) {
  const ConfigRead read = load_config(options.config);
  Refusal refusal{exit_failed, options.config + " exists; nothing was changed"};
  if (!read.config) {
    for (const auto& problem : read.diagnostics) {
      refusal.details.push_back(to_string(problem));
    }
    refusal.hint = "fix the errors, or move the file away";
    throw refusal;
  }
  api::SetupView view = view_of(*read.config, options.config);
  refusal.details = differences(options, *read.config, view);
  if (!refusal.details.empty()) {
    refusal.hint = "edit the file, then run: agentd --check && systemctl restart agentd";
    throw refusal;
  }
  require_same_network(options, *read.config);
  warn_of_lost_state(options.config, *view.mutable_warnings());
  set_up_console(view);
  view.set_started(start_units(options, *view.mutable_warnings()));
  finish_setup(context, view);
  return exit_done;
}

std::string given_or(const std::string& given, const std::string& found) {
  return given.empty() ? found : given;
}

// Detects the DHCP and DNS servers that the options do not give.
void detect_servers(const InitOptions& options, NetworkConfig& network, Warnings& warnings) {
  const DhcpSurvey survey = options.dhcp_servers ? DhcpSurvey{} : survey_dhcp(network.bridge);
  if (!options.dhcp_servers) network.dhcp_servers = survey.servers;
  if (!options.dns) network.dns = choose_guest_dns(host_name_servers(), network);
  if (!options.dns && network.dns.empty()) network.dns = choose_guest_dns(survey.dns, network);
  const std::string command = "agentctl network set " + network.name;
  if (network.gateway.empty() && !options.gateway && !network.cidr.empty()) {
    warnings.Add("guests have no gateway, so they reach only " + network.cidr +
                 "; run: " + command + " --gateway ADDRESS");
  }
  if (network.dns.empty() && !network.cidr.empty()) {
    warnings.Add("guests have no DNS server, which cloud images need; run: " + command +
                 " --dns ADDRESS");
  }
  if (network.range.empty() && network.dhcp_servers.empty()) {
    warnings.Add("new VMs get no address by themselves; run: " + command +
                 " --range FIRST-LAST (or --dhcp-servers ADDRESS)");
  }
  for (const std::string& address : survey.addresses) {
    if (std::ranges::count(range_addresses(network), address) == 0) continue;
    warnings.Add("a DHCP server offers " + address +
                 ", which is in the range for new VMs; choose another with: " + command +
                 " --range FIRST-LAST");
  }
}

// Returns the cluster's first network, or none if there is no bridge.
std::optional<NetworkConfig> detect_network(const InitOptions& options, const Guess& found,
                                            Warnings& warnings) {
  const std::string bridge = given_or(options.bridge, found.bridge);
  api::NetworkRow row;
  const std::vector<Interface> all = interfaces();
  if (const Interface* own = find_by(all, &Interface::name, bridge))
    row.set_cidr(network_of_interface(*own));
  if (bridge == found.bridge && in_network(found.gateway, options.cidr.value_or(row.cidr())))
    row.set_gateway(found.gateway);
  apply_address_options(options, row);
  NetworkConfig network = network_of_row(row);
  if (bridge.empty() && network == NetworkConfig{}) return std::nullopt;
  network.name = "guests";
  network.bridge = bridge;
  network.of_cluster = true;
  Refusal refusal{exit_failed, "the VM network is invalid; nothing was changed",
                  "specify it like this: agentctl cluster init --bridge br0 --cidr 10.77.0.0/16"};
  if (bridge.empty()) refusal.details.push_back("bridge: none was detected");
  for (const auto& [key, message] : normalize_network(network))
    refusal.details.push_back(key + ": " + message);
  for (const std::string& server : network.dns) {
    if (const std::string why = dns_server_error(server); !why.empty())
      refusal.details.push_back("dns: " + server + " " + why);
  }
  if (!refusal.details.empty()) throw refusal;
  if (!has_interface(bridge)) warnings.Add("bridge " + bridge + " does not exist on this host yet");
  detect_servers(options, network, warnings);
  return network;
}

ConfigFile detect_settings(const InitOptions& options, Warnings& warnings) {
  const Guess found = guess(interfaces(), default_route());
  ConfigFile file;
  file.name = given_or(options.name, host_name());
  file.address = given_or(options.address, found.address);
  file.key_file = options.key_file;
  file.local_console = options.local_console;
  if (!options.timing.empty()) {
    api::SettingRow& profile = file.settings.emplace_back();
    profile.set_key("timing.profile");
    profile.set_value(options.timing);
  }
  if (file.address.empty()) {
    throw Refusal{exit_failed,
                  "cannot detect the address of this host, because it has no default route",
                  "specify it with: agentctl cluster init --address ADDRESS"};
  }
  if (const auto network = detect_network(options, found, warnings)) {
    file.networks.push_back(network_row(*network));
  } else {
    warnings.Add(
        "no bridge for VMs was found, so VMs have no network; see: agentctl network add --help. A "
        "single host can use libvirt's bridge; see "
        "/usr/share/doc/cierzo/docs/guides/hosts.md#one-host");
  }
  return file;
}

int run_cluster_init(Context& context, const InitOptions& options) {
  if (is_path_taken(options.config)) return check_existing_config(context, options);
  api::SetupView view;
  ConfigFile file = detect_settings(options, *view.mutable_warnings());
  view.set_key(load_or_create_keys(options.key_file).public_key);
  api::MemberRow& self = file.hosts.emplace_back();
  self.set_id(file.id);
  self.set_name(file.name);
  self.set_address(file.address);
  self.set_key(view.key());
  self.set_voter(true);
  write_config(options.config, config_text(file));
  view.set_change("created");
  view.set_file(options.config);
  view.set_id(file.id);
  view.set_name(file.name);
  view.set_address(file.address);
  for (const api::NetworkRow& network : file.networks) {
    context.err << "VM network " << network.name() << ":\n  "
                << manifests::join(describe_network_change({}, network_of_row(network)), "\n  ")
                << "\n";
  }
  warn_of_lost_state(options.config, *view.mutable_warnings());
  set_up_console(view);
  view.set_started(start_units(options, *view.mutable_warnings()));
  finish_setup(context, view);
  context.err << invite_hint;
  return exit_done;
}

const Registration cluster_group({.name = "cluster",
                                  .summary = "Create, tune or recover a cluster"});

std::vector<Option> declare_cluster_init(InitOptions& options) {
  std::vector<Option> all = declare_setup_options(options);
  all.push_back(Option("--cidr CIDR", &options.cidr, "Subnet of the VMs on the bridge"));
  add_address_options(options, all);
  all.push_back(
      Option("--timing PROFILE", &options.timing,
             "Timing profile: default, or fast for quicker failover on a reliable network")
          .accept({"default", "fast"}));
  return all;
}

const Registration cluster_init_subcommand(
    {.name = "cluster init",
     .summary = "Create a cluster on this host",
     .description = R"(
Writes the configuration, the host key and the web console's certificate, then
starts the guard and the agent. It never overwrites a file. Needs root.
It detects the VM network with its gateway and its DNS and DHCP servers. The
value off leaves a setting empty.
)",
     .examples = {"agentctl cluster init --range 10.77.1.100-199",
                  "agentctl cluster init --bridge br0 --cidr 10.77.0.0/16"}},
    declare_cluster_init, run_cluster_init);

}  // namespace
}  // namespace cierzo::ctl
