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

constexpr const char* invite_next =
    "for each further host, here: agentctl host invite; there: agentctl host join\n";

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
  const auto compare = [&](const char* what, const std::string& given, const std::string& there) {
    if (!given.empty() && given != there) {
      found.push_back(std::string(what) + " is '" + there + "' there, not '" + given + "'");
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
  return found;
}

int check_existing_config(Context& context, const InitOptions& options) {
  const ConfigRead read = load_config(options.config);
  Refusal refusal{exit_failed, options.config + " exists; nothing was changed"};
  if (!read.config) {
    for (const auto& problem : read.diagnostics) {
      refusal.details.push_back(to_string(problem));
    }
    refusal.next = "mend it, or move it away";
    throw refusal;
  }
  api::SetupView view = view_of(*read.config, options.config);
  refusal.details = differences(options, *read.config, view);
  if (!refusal.details.empty()) {
    refusal.next = "edit it, then: agentd --check && systemctl restart agentd";
    throw refusal;
  }
  view.set_started(start_units(options, *view.mutable_warnings()));
  print_setup(context, view);
  return exit_done;
}

std::string either(const std::string& given, const std::string& found) {
  return given.empty() ? found : given;
}

ConfigFile filled(const InitOptions& options, Warnings& warnings) {
  const Guess found = guess(interfaces(), default_route());
  ConfigFile file;
  file.name = either(options.name, host_name());
  file.address = either(options.address, found.address);
  file.key_file = options.key_file;
  if (!options.timing.empty()) {
    api::SettingRow& profile = file.settings.emplace_back();
    profile.set_key("timing.profile");
    profile.set_value(options.timing);
  }
  if (file.address.empty()) {
    throw Refusal{exit_failed,
                  "where other hosts reach this one is not clear: it has no default route",
                  "say it: agentctl cluster init --address ADDRESS"};
  }
  api::NetworkRow network;
  network.set_name("guests");
  network.set_bridge(either(options.bridge, found.bridge));
  const bool as_found = network.bridge() == found.bridge;
  network.set_cidr(either(options.network, as_found ? found.cidr : std::string()));
  network.set_gateway(either(options.gateway, as_found ? found.gateway : std::string()));
  if (!network.bridge().empty() && !network.cidr().empty()) {
    file.networks.push_back(network);
    if (!has_interface(network.bridge())) {
      warnings.Add("there is no bridge " + network.bridge() + " here yet");
    }
  } else if (!options.bridge.empty() || !options.network.empty()) {
    throw Refusal{exit_failed, "guests need a bridge and its network",
                  "say both: agentctl cluster init --bridge br0 --network 10.77.0.0/16"};
  } else {
    warnings.Add(
        "no bridge that guests could use was found: VMs have no network before networks: in " +
        options.config +
        " names one and agentd is restarted. For a cluster of one host libvirt's own will do: "
        "/usr/share/doc/cierzo/docs/howto.md, \"On one machine\"");
  }
  return file;
}

int run_cluster_init(Context& context, const InitOptions& options) {
  if (path_exists(options.config)) return check_existing_config(context, options);
  api::SetupView view;
  ConfigFile file = filled(options, *view.mutable_warnings());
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
    context.err << "guests: " << network.cidr() << " on " << network.bridge()
                << (network.gateway().empty() ? ", no gateway" : ", gateway " + network.gateway())
                << "\n";
  }

  view.set_started(start_units(options, *view.mutable_warnings()));
  print_setup(context, view);
  context.err << invite_next;
  return exit_done;
}

const Registration cluster_group({140, "cluster",
                                  "make a cluster, or make it anew where its voters are lost",
                                  "agentctl cluster init"});

std::vector<Option> declare_cluster_init(InitOptions& options) {
  std::vector<Option> all = declare_setup_options(options);
  all.insert(all.end(),
             {Option("--network CIDR", &options.network, "of the guests on that bridge"),
              Option("--gateway ADDRESS", &options.gateway, "of the guests"),
              Option("--timing PROFILE", &options.timing,
                     "fast, for a quiet network: replaces a lost host's VMs sooner; or default")
                  .accept({"default", "fast"})});
  return all;
}

const Registration cluster_init_subcommand(
    {10, "cluster init", "as root: make a cluster of this host, which others then join",
     "agentctl cluster init --bridge br0 --network 10.77.0.0/16"},
    declare_cluster_init, run_cluster_init);

}  // namespace
}  // namespace cierzo::ctl
