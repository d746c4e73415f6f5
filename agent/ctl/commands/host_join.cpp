// agentctl host join [TOKEN]: adds this host to the cluster that issued the token. It exchanges
// keys, writes the configuration and starts the agent. After an interruption it can be run again
// with the same token.
#include <termios.h>
#include <unistd.h>

#include <istream>

#include "agent/cluster/join_tokens.hpp"
#include "agent/config/address.hpp"
#include "agent/config/config.hpp"
#include "agent/ctl/host_detection.hpp"
#include "agent/ctl/setup.hpp"
#include "agent/ctl/wait.hpp"
#include "agent/net/join_client.hpp"
#include "agent/proto/codec.hpp"
#include "manifests/text_file.hpp"
#include "resources/common/lookup.hpp"

namespace cierzo::ctl {
namespace {

struct JoinOptions : SetupOptions {
  std::string token;  // "-" reads it from standard input. If it is empty, the user is asked.
  std::string zone;
};

constexpr Duration online_timeout = std::chrono::seconds(20);

// Turns off the echo of the terminal while it exists.
class EchoOff {
 public:
  EchoOff() : known_(::tcgetattr(STDIN_FILENO, &before_) == 0) {
    termios hidden = before_;
    hidden.c_lflag &= ~static_cast<tcflag_t>(ECHO);
    if (known_) ::tcsetattr(STDIN_FILENO, TCSAFLUSH, &hidden);
  }
  ~EchoOff() {
    if (known_) ::tcsetattr(STDIN_FILENO, TCSAFLUSH, &before_);
  }
  EchoOff(const EchoOff&) = delete;
  EchoOff& operator=(const EchoOff&) = delete;

 private:
  termios before_{};
  bool known_;
};

// Prefer a pipe or the terminal, because every user of the host can read the arguments.
std::string read_token(Context& context, const JoinOptions& options) {
  if (!options.token.empty() && options.token != "-") return options.token;
  std::string line;
  if (options.token == "-") {
    std::getline(context.in, line);
    return manifests::plain_text(line);
  }
  if (!context.interactive) {
    throw Refusal{exit_failed, "no token was given, and there is no terminal",
                  "pass the output of agentctl host invite with: agentctl host join - < FILE"};
  }
  {
    const EchoOff hidden;  // This discards pending input, so it precedes the prompt.
    context.err << "Join token from agentctl host invite: " << std::flush;
    std::getline(context.in, line);
  }
  context.err << "\n";
  return line;
}

// Returns the advice for a host that already belongs to a cluster, usually because `cluster init`
// was run on every host. The new cluster would stop its VMs as orphans.
std::string leave_cluster_hint(const std::string& config) {
  const ConfigRead read = load_config(config);
  const std::string state = read.config ? read.config->state : "/var/lib/cierzo";
  const std::string clear = "systemctl stop agentd && rm " + quote_argument(config) + " " +
                            quote_argument(state) + "/*.db*";
  return "see: agentctl host list. If this host was removed, or is the only one and has no "
         "resources, run: " +
         clear +
         "; then join again. Otherwise, first remove it from its cluster (docs/guides/hosts.md), "
         "or back up and delete the resources of a single host";
}

api::JoinView read_join_response(const api::ApiResponse& response) {
  if (api::JoinView view; response.status == 200 && !api::parse_json(response.body, view))
    return view;
  if (api::ErrorView error; response.status != 200 && !api::parse_json(response.body, error))
    throw to_refusal(response.status, error);
  throw Refusal{exit_failed, "cannot parse the cluster's response",
                "check that all hosts run the same version"};
}

// Adapts the cluster's networks to the bridge of this host.
void adapt_networks(const SetupOptions& options, ConfigFile& file, Warnings& warnings) {
  const auto* self = find_by(file.hosts, &api::MemberRow::id, file.id);
  if (self != nullptr && self->witness()) return;
  const std::string first = file.networks.empty() ? "" : file.networks.front().bridge();
  for (api::NetworkRow& network : file.networks) {
    // A network on another bridge must stay apart from the first.
    if (!options.bridge.empty() && options.bridge != first && network.bridge() == first) {
      network.set_bridge(options.bridge);
      network.set_of_cluster(false);
    }
    if (!has_interface(network.bridge())) {
      warnings.Add("bridge " + network.bridge() + " of network " + network.name() +
                   " does not exist on this host; create it, or set another bridge and `cluster: "
                   "false` in " +
                   options.config);
    }
  }
}

// Waits until the leader reports the new host as online.
void wait_until_online(Context& context, const api::SetupView& view) {
  Waiting waiting(context, online_timeout);
  do {
    const auto answer = waiting.ask<api::StatusView>("GET", "/v1/hosts");
    const auto* status = std::get_if<api::StatusView>(&answer);
    if (status == nullptr || !status->has_leader()) continue;
    for (const api::HostRow& host : status->hosts()) {
      if (host.id() == view.id() && host.state() == api::HostState::online) return;
    }
  } while (waiting.again());
  print_warnings(context, view.warnings());
  throw Refusal{exit_timed_out, view.name() + " has joined the cluster, but is not online yet",
                "see: agentctl host list; journalctl -u agentd"};
}

// The host has joined whatever the result is, so this only adds warnings.
void warn_of_unmigratable_vms(Context& context, api::SetupView& view) {
  Waiting waiting(context, online_timeout);
  do {
    const auto answer =
        waiting.ask<api::DescribeView>("GET", "/v1/describe/" + encode_path_segment(view.name()));
    const auto* host = std::get_if<api::DescribeView>(&answer);
    if (host == nullptr || !host->has_compatibility()) continue;
    for (const std::string& text : host->compatibility().obstacles())
      view.add_warnings(text + "; see docs/guides/virtual-hardware.md#cpu-model");
    return;
  } while (waiting.again());
  view.add_warnings(view.name() +
                    " has not reported its CPU yet; for the running VMs that it cannot take, run: "
                    "agentctl describe " +
                    view.name());
}

// Explains how many hosts will vote.
std::string describe_voters(std::size_t hosts) {
  const std::size_t wanted = recommended_voters(hosts);
  return "the cluster now has " + std::to_string(hosts) + " hosts and " +
         (wanted == 1 ? "1 voter; with a third host, all three vote"
                      : std::to_string(wanted) + " voters, once they are online") +
         "; see: agentctl host list\n";
}

int run_host_join(Context& context, const JoinOptions& options) {
  api::SetupView view;
  view.set_file(options.config);
  if (is_path_taken(options.config)) {
    throw Refusal{
        exit_failed,
        options.config + " exists: this host already belongs to a cluster; nothing was changed",
        leave_cluster_hint(options.config)};
  }
  api::JoinView cluster;
  try {
    std::string error;
    const auto token = decode_token(read_token(context, options), error);
    if (!token) throw Refusal{exit_failed, "invalid token: " + error, ""};
    const std::string first = endpoint_of(token->members(0).address()).value_or("");
    view.set_name(!options.name.empty()    ? options.name
                  : !token->name().empty() ? token->name()
                                           : host_name());
    view.set_address(options.address.empty() ? address_towards(first) : options.address);
    const auto endpoint = endpoint_of(view.address());
    if (!endpoint) {
      throw Refusal{exit_failed, "cannot detect the address of this host",
                    "specify it with: agentctl host join --address ADDRESS"};
    }
    const KeyPair keys = load_or_create_keys(options.key_file);
    view.set_key(keys.public_key);
    const std::string listen = "*" + endpoint->substr(endpoint->rfind(':'));
    api::JoinRequest request;
    request.set_name(view.name());
    request.set_address(view.address());
    request.set_key(view.key());
    request.set_lowest_format_level(supported_format_levels.lowest);
    request.set_highest_format_level(supported_format_levels.highest);
    if (!options.zone.empty()) request.set_zone(options.zone);
    const api::ApiResponse response =
        ask_to_join(*token, request, listen, keys,
                    [&](const std::string& text) { context.err << text << "\n"; });
    cluster = read_join_response(response);
    ConfigFile file{cluster.id(),
                    view.name(),
                    view.address(),
                    options.key_file,
                    {cluster.members().begin(), cluster.members().end()},
                    {cluster.networks().begin(), cluster.networks().end()},
                    {cluster.settings().begin(), cluster.settings().end()},
                    options.local_console};
    adapt_networks(options, file, *view.mutable_warnings());
    write_config(options.config, config_text(file));

  } catch (const KeyError& error) {
    throw Refusal{exit_failed, error.what()};
  }
  view.set_change("created");
  view.set_id(cluster.id());
  set_up_console(view);
  view.set_started(start_units(options, *view.mutable_warnings()));
  if (view.started()) wait_until_online(context, view);
  if (view.started()) warn_of_unmigratable_vms(context, view);
  finish_setup(context, view);
  context.err << describe_voters(static_cast<std::size_t>(cluster.members_size()));
  return exit_done;
}

std::vector<Option> declare_host_join(JoinOptions& options) {
  std::vector<Option> all = declare_setup_options(options);
  all.insert(
      all.begin(),
      Option(
          "TOKEN", &options.token,
          "Join token, or - for standard input (default: prompt). Other users can see arguments"));
  all.push_back(Option("--zone ZONE", &options.zone, "Rack or room of this host"));
  return all;
}

const Registration host_join_subcommand(
    {.name = "host join",
     .summary = "Join this host to a cluster",
     .description = R"(
Writes the configuration, the host key and the web console's certificate, then
starts the guard and the agent.
The leader assigns votes automatically, to an odd number of hosts up to seven.
After an interruption, run it again with the same token. Needs root.
)",
     .examples = {"agentctl host join", "ssh node1 agentctl host invite | agentctl host join -"}},
    declare_host_join, run_host_join);

}  // namespace
}  // namespace cierzo::ctl
