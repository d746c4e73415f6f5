// What `site init` and `host join` have in common: this host's key, its configuration, its units.
#pragma once
#include <string>
#include <vector>

#include "agent/config/host_keys.hpp"
#include "agent/ctl/api_client.hpp"
#include "agent/ctl/subcommand.hpp"

namespace cierzo::ctl {

// The options of `site init` and `host join`. An empty value is detected.
struct SetupOptions {
  std::string name, address, bridge;
  std::string config = default_config_file, key_file = default_key_file;
  bool no_start = false;
};

[[nodiscard]] std::vector<Option> declare_setup_options(SetupOptions& options);

using Warnings = google::protobuf::RepeatedPtrField<std::string>;

// What a new configuration says.
struct ConfigFile {
  std::uint32_t id = 1;
  std::string name, address, key_file;
  std::vector<api::MemberRow> hosts;
  std::vector<api::NetworkRow> networks;
  std::vector<api::SettingRow> settings;
};

// As YAML, with the comments that its next reader needs. Pure.
[[nodiscard]] std::string config_text(const ConfigFile& file);

// A sentence for fail(), with the next step.
struct SetupError {
  std::string text, next;
};

// This host's keys: those of the file, or new ones that it then holds. Throws SetupError.
[[nodiscard]] KeyPair own_keys(const std::string& file);

// Checks the text as agentd would, and makes the file with it, whole or not at all; never
// overwrites one. Throws SetupError.
void write_config(const std::string& path, const std::string& text);

// Starts guard and agent and has them started at each boot. False: they do not run; a warning says
// why, and what to do.
[[nodiscard]] bool start_units(const SetupOptions& setup, Warnings& warnings);

// Of what `site init` and `host join` have done.
[[nodiscard]] std::string show_setup(const api::SetupView& view);

}  // namespace cierzo::ctl
