// agentctl site init: makes a site of this host alone, which others join later. Everything that is
// not given is found out and said. Once more it changes nothing.
#include <unistd.h>

#include <filesystem>

#include "agent/config/config.hpp"
#include "agent/ctl/host_detection.hpp"
#include "agent/ctl/setup.hpp"

namespace cierzo::ctl {
namespace {

constexpr const char* invite_next =
    "for each further host, here: agentctl host invite; there: agentctl host join\n";

api::SetupView view_of(const Config& config, const std::string& file) {
  api::SetupView view{"unchanged", file, config.self.value, config.name, {}, {}, false, {}};
  for (const HostConfig& host : config.hosts) {
    if (host.id != config.self) continue;
    view.address = host.address;
    view.key = host.key;
  }
  return view;
}

// What is asked for and is otherwise in the file: an existing site is not changed by this.
std::vector<std::string> differences(const Setup& setup, const Config& config,
                                     const api::SetupView& view) {
  std::vector<std::string> found;
  const auto compare = [&](const char* what, const std::string& given, const std::string& there) {
    if (!given.empty() && given != there) {
      found.push_back(std::string(what) + " is '" + there + "' there, not '" + given + "'");
    }
  };
  compare("name", setup.name, view.name);
  compare("address", setup.address, view.address);
  const NetworkConfig network = config.networks.empty() ? NetworkConfig{} : config.networks.front();
  compare("bridge", setup.bridge, network.bridge);
  compare("network", setup.network, network.cidr);
  compare("gateway", setup.gateway, network.gateway);
  const bool fast = config.timing == election::fast_timing();
  compare("timing", setup.timing, fast ? "fast" : "default");
  return found;
}

int once_more(const Options& options, Terminal& terminal) {
  const Setup& setup = options.setup;
  const ConfigRead read = load_config(setup.config);
  Refusal refusal{exit_failed, {setup.config + " exists; nothing was changed", {}, {}}};
  if (!read.config) {
    for (const auto& mistake : read.diagnostics) {
      refusal.error.mistakes.push_back(to_string(mistake));
    }
    refusal.error.next = "mend it, or move it away";
    return fail(options, terminal, refusal);
  }
  api::SetupView view = view_of(*read.config, setup.config);
  refusal.error.mistakes = differences(setup, *read.config, view);
  if (!refusal.error.mistakes.empty()) {
    refusal.error.next = "edit it, then: agentd --check && systemctl restart agentd";
    return fail(options, terminal, refusal);
  }
  view.started = start_units(setup, view.warnings);
  for (const std::string& warning : view.warnings) terminal.err << "warning: " << warning << "\n";
  print(options, terminal, view, show_setup(view));
  return exit_done;
}

// What is given, else what was found.
std::string either(const std::string& given, const std::string& found) {
  return given.empty() ? found : given;
}

ConfigFile filled(const Setup& setup, std::vector<std::string>& warnings) {
  const Guess found = guess(interfaces(), default_route());
  ConfigFile file;
  file.name = either(setup.name, host_name());
  file.address = either(setup.address, found.address);
  file.key_file = setup.key_file;
  if (!setup.timing.empty()) file.settings.push_back({"timing.profile", setup.timing});
  if (file.address.empty()) {
    throw SetupError{"where other hosts reach this one is not clear: it has no default route",
                     "say it: agentctl site init --address ADDRESS"};
  }
  api::NetworkRow network{"guests", {}, either(setup.bridge, found.bridge), {}, {}};
  const bool as_found = network.bridge == found.bridge;
  network.cidr = either(setup.network, as_found ? found.cidr : std::string());
  network.gateway = either(setup.gateway, as_found ? found.gateway : std::string());
  if (!network.bridge.empty() && !network.cidr.empty()) {
    file.networks.push_back(network);
    if (!has_interface(network.bridge)) {
      warnings.push_back("there is no bridge " + network.bridge + " here yet");
    }
  } else if (!setup.bridge.empty() || !setup.network.empty()) {
    throw SetupError{"guests need a bridge and its network",
                     "say both: agentctl site init --bridge br0 --network 10.77.0.0/16"};
  } else {
    warnings.push_back(
        "no bridge that guests could use was found: VMs have no network before networks: in " +
        setup.config +
        " names one and agentd is restarted. For a site of one host libvirt's own will do: "
        "/usr/share/doc/cierzo/docs/howto.md, \"On one machine\"");
  }
  return file;
}

}  // namespace

int cluster_init(const Options& options, Terminal& terminal) {
  const Setup& setup = options.setup;
  std::error_code ignored;
  if (std::filesystem::exists(std::filesystem::symlink_status(setup.config, ignored))) {
    return once_more(options, terminal);
  }
  api::SetupView view;
  try {
    ConfigFile file = filled(setup, view.warnings);
    view.key = own_keys(setup.key_file).public_key;
    file.hosts.push_back({file.id, file.name, file.address, view.key, true, false});
    write_config(setup.config, config_text(file));
    view.change = "created";
    view.file = setup.config;
    view.id = file.id;
    view.name = file.name;
    view.address = file.address;
    for (const api::NetworkRow& network : file.networks) {
      terminal.err << "guests: " << network.cidr << " on " << network.bridge
                   << (network.gateway.empty() ? ", no gateway" : ", gateway " + network.gateway)
                   << "\n";
    }
  } catch (const SetupError& error) {
    return fail(options, terminal, {exit_failed, {error.text, {}, error.next}});
  }
  view.started = start_units(setup, view.warnings);
  for (const std::string& warning : view.warnings) terminal.err << "warning: " << warning << "\n";
  print(options, terminal, view, show_setup(view));
  terminal.err << invite_next;
  return exit_done;
}

}  // namespace cierzo::ctl
