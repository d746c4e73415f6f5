#include "agent/daemon.hpp"

#include <filesystem>
#include <functional>
#include <set>
#include <utility>

#include "agent/agent.hpp"
#include "agent/api/http/server.hpp"
#include "agent/api/http/tcp_listener.hpp"
#include "agent/guard/client/client.hpp"
#include "agent/net/transport.hpp"
#include "agent/proto/api.pb.h"
#include "agent/proto/json.hpp"
#include "agent/runtime/asio.hpp"
#include "agent/runtime/asio_executor.hpp"
#include "agent/runtime/clock.hpp"
#include "agent/runtime/log.hpp"
#include "agent/runtime/sd_notify.hpp"
#include "agent/store/event_store.hpp"
#include "agent/store/sqlite_store.hpp"
#include "agent/telemetry/event_hooks.hpp"
#include "agent/worker/socket_tunnel.hpp"
#include "resources/os/host_info.hpp"
#include "resources/providers/libvirt/factory.hpp"

namespace cierzo {
namespace {

using namespace std::chrono_literals;

constexpr Duration goodbye = 50ms;  // For the last messages to leave.
constexpr Duration farewell = 1s;   // For a host that was removed to hear of it.

TransportConfig transport_config(const Config& config) {
  TransportConfig made;
  made.self = config.self;
  made.listen = config.listen;
  made.secret_key = config.secret_key;
  for (const HostConfig& host : config.hosts) {  // Until start(): the agent knows better.
    made.peers.push_back({host.id, host.name, host.address, host.key});
  }
  made.software = software_version;
  return made;
}

LibvirtConfig provider_config(const Config& config) {
  LibvirtConfig made;
  made.uri = config.hypervisor;
  made.images_directory = config.images;
  made.state_directory = config.state;
  made.networks = config.networks;
  made.capacity = config.capacity;
  made.virtualization = config.virtualization;
  made.shared_storage = config.shared_storage;
  return made;
}

SocketTunnelConfig tunnel_config(const Config& config) {
  return {provider_config(config).migration_directory,
          [uri = config.hypervisor] { return hypervisor_socket(uri); }};
}

std::unique_ptr<Guard> make_guard(const Config& config, const std::string& boot) {
  if (config.guard.require) {
    return std::make_unique<GuardClient>(
        GuardClientConfig{config.guard.shared_memory, boot, config.guard.program});
  }
  log::warning(
      "self-fencing is disabled (guard.require is false): if this host is isolated, its VMs can "
      "run twice");
  return std::make_unique<NoGuard>();
}

}  // namespace

class Daemon::Impl final : private PeerNetwork, private AgentProcess, private TunnelCarrier {
 public:
  Impl(asio::io_context& io, const Config& config)
      : io_(io),
        boot_(boot_id()),
        store_(io, config.state, boot_, [this](const std::string& reason) { give_up(reason); }),
        events_(config.state, events_kept_max, [](const std::string& line) { log::warning(line); }),
        drivers_(make_libvirt_drivers(provider_config(config))),
        guard_(make_guard(config, boot_)),
        executor_(io),
        hooks_(executor_, hook_directory(config.hooks)),
        agent_(config, boot_, dependencies()),
        transport_(io, transport_config(config), transport_events()),
        tunnel_(io, tunnel_config(config), *this, log_),
        server_(std::make_unique<api::Server>(
            io, config.socket,
            api::find_groups(config.operators, !config.operators_given, config.readers),
            std::bind_front(&Agent::request, &agent_))) {
    if (!config.http.address.empty()) {
      web_ =
          std::make_unique<TcpListener>(io, config.http, std::bind_front(&Agent::request, &agent_));
    }
    if (store_.loaded().created) {
      log::info("found no state in " + config.state + "; starting with an empty state");
    }
  }

  // The control socket and the agents' port are open already: systemd may go on.
  void start() {
    agent_.start();
    systemd::notify("READY=1");
    if (const auto every = systemd::watchdog_every()) feed_watchdog(*every);
  }
  void stop() {
    systemd::notify("STOPPING=1");
    agent_.stop();
  }
  [[nodiscard]] int exit_code() const { return exit_code_; }

 private:
  // By the main loop: whatever stops it stops this.
  void feed_watchdog(Duration every) {
    systemd::notify("WATCHDOG=1");
    executor_.after(every, [this, every] { feed_watchdog(every); });
  }

  void give_up(const std::string& reason) {
    log::error("stopping the agent: " + reason);
    exit_code_ = 2;
    io_.stop();
  }

  std::string random_id() override { return cierzo::random_id(); }

  void agent_stopped() override {
    server_->close();
    web_.reset();
    executor_.after(goodbye, [this] { io_.stop(); });
  }

  AgentDependencies dependencies() {
    return {executor_, store_,   *drivers_, *guard_, *this,
            *this,     &tunnel_, &events_,  &hooks_, run_fence};
  }

  bool send(HostId to, const PeerMessage& message) override { return transport_.send(to, message); }
  void set_invited(const std::set<std::string>& keys) override { transport_.set_invited(keys); }

  // A host that was removed is spoken to for a moment longer; one under another key is not.
  void set_members(const election::Members& members) override {
    std::vector<Peer> peers;
    for (const election::Member& member : members.all())
      peers.push_back({member.id, member.name, member.address, member.key});
    std::vector<Peer> with_removed = peers;
    for (const Peer& peer : peers_)
      if (!members.is_member(peer.id)) with_removed.push_back(peer);
    peers_ = std::move(peers);
    transport_.set_peers(std::move(with_removed));
    executor_.after(farewell, [this] { transport_.set_peers(peers_); });
  }

  Transport::Events transport_events() {
    return {[this](HostId from, PeerMessage message) {
              if (auto* part = std::get_if<TunnelPart>(&message)) {
                return tunnel_.received(from, std::move(*part));
              }
              agent_.received(from, std::move(message));
            },
            [this](HostId peer, bool up) {
              if (!up) agent_.connection_broken(peer);
            },
            [this](const api::JoinRequest& request, const JoinReply& answer) {
              agent_.request(
                  {"POST", "/v1/cluster/join", api::to_json(request), 0, 0},
                  [answer](const api::ApiResponse& done) { answer(done.status, done.body); });
            },
            [](const std::string& line) { log::info(line); },
            [this](HostId peer, const std::string& reason) { agent_.peer_refused(peer, reason); }};
  }

  bool send_part(HostId to, const TunnelPart& part) override { return transport_.send(to, part); }
  void set_tunnel_open(HostId other, bool is_open) override {
    transport_.set_tunnel_open(other, is_open);
  }

  asio::io_context& io_;
  const std::string boot_;
  SqliteStore store_;
  EventStore events_;
  const std::shared_ptr<const HostDrivers> drivers_;
  const std::unique_ptr<Guard> guard_;
  AsioExecutor executor_;  // Its pool is idle before the drivers are destroyed.
  EventHooks hooks_;
  Agent agent_;  // Sends nothing before start(), so the transport may come after it.
  Transport transport_;
  LogSink log_;
  SocketTunnel tunnel_;
  std::unique_ptr<api::Server> server_;
  std::unique_ptr<TcpListener> web_;
  std::vector<Peer> peers_;  // The members, as the agent last named them.
  int exit_code_ = 0;
};

MissingPrerequisites missing_prerequisites(const Config& config) {
  MissingPrerequisites lacks;
  try {
    (void)api::find_groups(config.operators, !config.operators_given, config.readers);
  } catch (const std::exception& error) {
    lacks.groups.emplace_back(error.what());
  }
  namespace fs = std::filesystem;
  std::error_code ignored;
  const auto need = [&](const std::string& key, const std::string& path, bool folder) {
    const bool there = folder ? fs::is_directory(path, ignored) : fs::exists(path, ignored);
    if (!there)
      lacks.files.push_back(key + (folder ? ": directory " : ": file ") + path + " does not exist");
  };
  need("images", config.images, true);
  if (!config.guard.program.empty()) need("guard.program", config.guard.program, false);
  for (const std::string& folder : config.types_given) need("types", folder, true);
  const HttpConfig& http = config.http;
  if (!http.certificate.empty()) need("http.certificate", http.certificate, false);
  if (!http.key.empty()) need("http.key", http.key, false);
  if (!http.tokens.empty()) need("http.tokens", http.tokens, false);
  for (const HostConfig& host : config.hosts) {
    if (!host.fence) continue;
    if (host.fence->agent.starts_with('/')) need("hosts[].fence.agent", host.fence->agent, false);
    for (const char* option : {"passwd_file", "passwd_script"}) {
      const auto file = host.fence->options.find(option);
      if (file != host.fence->options.end()) {
        need("hosts[].fence.options." + std::string(option), file->second, false);
      }
    }
  }
  return lacks;
}

Daemon::Daemon(asio::io_context& io, const Config& config)
    : impl_(std::make_unique<Impl>(io, config)) {}
Daemon::~Daemon() = default;
void Daemon::start() { impl_->start(); }
void Daemon::stop() { impl_->stop(); }
int Daemon::exit_code() const { return impl_->exit_code(); }

}  // namespace cierzo
