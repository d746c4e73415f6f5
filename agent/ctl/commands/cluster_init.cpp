// agentctl cluster init: creates a cluster that consists of this host. It detects and prints the
// settings that are not given. Running it again changes nothing.
#include "agent/config/config.hpp"
#include "agent/ctl/host_detection.hpp"
#include "agent/ctl/setup.hpp"

namespace cierzo::ctl {
namespace {

struct InitOptions : SetupOptions {
  std::string network, gateway;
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
  const NetworkConfig first = config.networks.empty() ? NetworkConfig{} : config.networks.front();
  compare("bridge", options.bridge, first.bridge);
  compare("network", options.network, first.cidr);
  compare("gateway", options.gateway, first.gateway);
  const bool fast = config.timing == election::fast_timing();
  compare("timing", options.timing, fast ? "fast" : "default");
  if (options.local_console && !config.http.is_loopback())
    compare("http.listen", "127.0.0.1", config.http.listen);
  return found;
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
  set_up_console(view);
  view.set_started(start_units(options, *view.mutable_warnings()));
  finish_setup(context, view);
  return exit_done;
}

std::string given_or(const std::string& given, const std::string& found) {
  return given.empty() ? found : given;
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
  api::NetworkRow network;
  network.set_name("guests");
  network.set_bridge(given_or(options.bridge, found.bridge));
  const bool is_detected = network.bridge() == found.bridge;
  network.set_cidr(given_or(options.network, is_detected ? found.cidr : std::string()));
  network.set_gateway(given_or(options.gateway, is_detected ? found.gateway : std::string()));
  if (!network.bridge().empty() && !network.cidr().empty()) {
    file.networks.push_back(network);
    if (!has_interface(network.bridge())) {
      warnings.Add("bridge " + network.bridge() + " does not exist on this host yet");
    }
  } else if (!options.bridge.empty() || !options.network.empty()) {
    throw Refusal{exit_failed, "the VM network needs both a bridge and an address range",
                  "specify both with: agentctl cluster init --bridge br0 --network 10.77.0.0/16"};
  } else {
    warnings.Add(
        "no bridge for VMs was found, so VMs have no network; add one under networks: in " +
        options.config +
        " and restart agentd. A single host can use libvirt's bridge; see "
        "/usr/share/doc/cierzo/docs/guides/small-clusters.md");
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
    context.err << "VM network: " << network.cidr() << " on " << network.bridge()
                << (network.gateway().empty() ? ", no gateway" : ", gateway " + network.gateway())
                << "\n";
  }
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
  all.insert(
      all.end(),
      {Option("--network CIDR", &options.network, "VM network on the bridge (default: detected)"),
       Option("--gateway ADDRESS", &options.gateway, "Gateway of the VM network"),
       Option("--timing PROFILE", &options.timing,
              "Timing profile: default, or fast for quicker failover on a reliable network")
           .accept({"default", "fast"})});
  return all;
}

const Registration cluster_init_subcommand(
    {.name = "cluster init",
     .summary = "Create a cluster on this host",
     .description = R"(
Writes the configuration, the host key and the web console's certificate, then
starts the guard and the agent. It never overwrites a file. Needs root.
)",
     .examples = {"agentctl cluster init --bridge br0 --network 10.77.0.0/16"}},
    declare_cluster_init, run_cluster_init);

}  // namespace
}  // namespace cierzo::ctl
