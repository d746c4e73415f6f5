#include "agent/daemon.hpp"

#include <malloc.h>
#include <unistd.h>

#include <csignal>
#include <filesystem>
#include <functional>
#include <set>
#include <thread>
#include <utility>

#include "agent/agent.hpp"
#include "agent/api/access/login.hpp"
#include "agent/api/http/front_process.hpp"
#include "agent/api/http/served_certificate.hpp"
#include "agent/api/http/server.hpp"
#include "agent/api/http/tcp_listener.hpp"
#include "agent/config/address.hpp"
#include "agent/crash_files.hpp"
#include "agent/doctor/probes.hpp"
#include "agent/guard/client/client.hpp"
#include "agent/images/tasks.hpp"
#include "agent/links/bandwidth_budget.hpp"
#include "agent/net/transport.hpp"
#include "agent/notify/curl_sender.hpp"
#include "agent/proto/api.pb.h"
#include "agent/proto/json.hpp"
#include "agent/runtime/asio.hpp"
#include "agent/runtime/asio_executor.hpp"
#include "agent/runtime/clock.hpp"
#include "agent/runtime/crash_handler.hpp"
#include "agent/runtime/log.hpp"
#include "agent/runtime/priority.hpp"
#include "agent/runtime/sd_notify.hpp"
#include "agent/selftest/task.hpp"
#include "agent/store/event_store.hpp"
#include "agent/store/sqlite_store.hpp"
#include "agent/telemetry/event_hooks.hpp"
#include "agent/tunnel/socket_tunnel.hpp"
#include "agent/worker/backup/chain_courier.hpp"
#include "agent/worker/backup/performer.hpp"
#include "agent/worker/checks/socket_probe.hpp"
#include "agent/worker/jobs/scrub_task.hpp"
#include "agent/worker/snapshot_courier.hpp"
#include "agent/worker/upgrade/programs.hpp"
#include "resources/guest/ssh/session.hpp"
#include "resources/os/host_info.hpp"
#include "resources/os/link_speed.hpp"
#include "resources/os/memory_protection.hpp"
#include "resources/os/subprocess.hpp"
#include "resources/providers/bridge/firewall_probe.hpp"
#include "resources/providers/ec2/driver.hpp"
#include "resources/providers/libvirt/factory.hpp"
#include "resources/providers/openstack/driver.hpp"
#include "resources/providers/wireguard/gateway.hpp"
#include "resources/providers/wireguard/keys.hpp"
#include "resources/storage/local/image_bases.hpp"
#include "resources/storage/local/storage_classes.hpp"

namespace cierzo {
namespace {

using namespace std::chrono_literals;

constexpr Duration exit_delay = 50ms;         // Lets the last messages leave before the exit.
constexpr Duration removed_peer_linger = 1s;  // Lets a removed host learn of its removal.
// The guard kills a stalled agent after a second, so the culprit must be noted before that.
constexpr Duration stall_check_every = 400ms, stall_cpu_time = 500ms;
constexpr Duration exhausted_exit_delay = 5s;  // Lets the last quarantine be stored.
constexpr unsigned exit_timeout_seconds = 10;
// DNS lookups use the thread pool of the clouds, whose calls wait for the network too.
constexpr const char* name_lookup_strand = "cloud name lookup";
constexpr Duration name_lookup_timeout = 800ms;     // Leaves time to answer an AddressTest.
constexpr Duration migration_lookup_timeout = 20s;  // Outlasts a name server that is down.

// The configuration has no peers, because Agent::start() sets the members.
TransportConfig transport_config(const Config& config, const election::Node& node) {
  TransportConfig made;
  made.format_level = [&node] { return node.record().format_level; };
  made.self = config.self;
  made.listen = config.listen;
  made.secret_key = config.secret_key;
  made.software = software_version;
  made.data_link = config.migration_link;
  return made;
}

constexpr Duration port_release_limit = std::chrono::milliseconds(500);

// Hashing needs no network, but a bandwidth limit may have been set to spare the disks.
constexpr std::uint64_t hash_rate_factor = 8;

LibvirtConfig provider_config(const Config& config, const HostNetworks& networks = {}) {
  LibvirtConfig made;
  made.uri = config.hypervisor;
  made.images_directory = config.images;
  made.state_directory = config.state;
  made.networks = networks;
  made.capacity = config.capacity;
  made.virtualization = config.virtualization;
  made.shared_storage = config.shared_storage;
  made.storage_classes = config.storage_classes;
  made.host_name = config.name;
  made.replication = config.replication;
  made.replication.hash_rate = config.bandwidth_limit.value_or(0) * hash_rate_factor;
  const std::string listens_on = host_of(endpoint_of(config.listen.front()).value_or(""));
  // A replica's server has a single address, and must be reachable over every link.
  if (listens_on != "*" && config.listen.size() == 1) made.replication.address = listens_on;
  made.ceph = config.ceph;
  made.trusted_vms = config.trusted_vms;
  made.shared_addresses = config.shared_addresses;
  made.saved_rules_file = std::filesystem::path(config.socket).replace_extension("nft").string();
  made.keeper_program = std::filesystem::read_symlink("/proc/self/exe");
  return made;
}

CloudKey make_ssh_key_pair() {
  SshKey key = make_ssh_key();
  return {std::move(key.private_key), std::move(key.public_key)};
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

class Daemon final : private PeerNetwork, private AgentProcess {
 public:
  // Locks the state directory, binds the sockets and connects to the hypervisor.
  Daemon(asio::io_context& io, const Config& config)
      : io_(io),
        boot_(boot_id()),
        store_(io, config.state, boot_,
               [this](const std::string& reason) { stop_after_store_failure(reason); }),
        events_(config.state, events_kept_max, [](const std::string& line) { log::warning(line); }),
        audit_(
            config.state, events_kept_max, [](const std::string& line) { log::warning(line); },
            "audit"),
        logins_{login::SessionTable([clock = Clock()]() mutable { return clock.now(); }),
                api::find_groups(config.operators, !config.operators_given, config.readers,
                                 config.admins),
                login::check_password, std::bind_front(&Agent::request, &agent_)},
        drivers_(make_libvirt_drivers(provider_config(config, networks_))),
        gateway_(wireguard::make_gateway(networks_, config.state + "/cloud-ssh")),
        guard_(make_guard(config, boot_)),
        crashes_(config.guard.shared_memory, boot_),
        check_probe_(io),
        executor_(io),
        hooks_(executor_, hook_directory(config.hooks)),
        membership_file_(executor_, config),
        agent_(config, boot_, dependencies(config)),
        transport_config_(transport_config(config, agent_.node())),
        tunnel_(tunnel_config(config), log_),
        bandwidth_(
            executor_, *drivers_->transfers, *this, log_,
            {config.self, config.bandwidth_limit, config.migration_link, read_link_speed_to}),
        backups_(*drivers_->backup, *drivers_->transfers, config.state + "/backup"),
        chains_(executor_, *this, *drivers_->backup, config.state + "/backup"),
        snapshots_(executor_, *this, *drivers_,
                   [&io](std::function<void()> call) { asio::post(io, std::move(call)); }),
        doctor_(executor_, *this,
                doctor::make_host_probes(
                    config, networks_, tunnel_config(config).address, resolve_address,
                    [](const auto& all) { return bridge::FirewallProbe().probe(all); }),
                cierzo::random_id()),
        tasks_(executor_, *this, std::bind_front(&Daemon::perform_task, this, config)),
        server_(std::make_unique<api::Server>(io, config.socket, logins_.access,
                                              std::bind_front(&Agent::request, &agent_))) {
    open_transport();
    if (!config.http.address.empty()) {
      web_ = std::make_unique<TcpListener>(io, config.http, tokens_, logins_,
                                           std::bind_front(&Agent::request, &agent_));
    }
    if (store_.loaded().created) {
      log::info("found no state in " + config.state + "; starting with an empty state");
    }
  }

  // Reports readiness to systemd. The constructor has opened all sockets.
  void start() {
    agent_.start();
    reload_on_hangup();
    systemd::notify("READY=1");
    if (const auto every = systemd::watchdog_every()) feed_watchdog(*every);
    trim_heap();
    watch_for_stalls();
  }
  void stop() {
    systemd::notify("STOPPING=1");
    agent_.stop();
  }
  [[nodiscard]] int exit_code() const { return exit_code_; }
  void finish_writes() { store_.finish_writes(); }

 private:
  // Heartbeats pass through the main loop and through the thread that libzmq starts here.
  void open_transport() {
    raise_priority([this] { transport_.emplace(io_, transport_config_, transport_events()); });
  }

  // Runs on the main loop, so systemd notices when the loop hangs.
  void feed_watchdog(Duration every) {
    systemd::notify("WATCHDOG=1");
    executor_.after(every, [this, every] { feed_watchdog(every); });
  }

  void reload_on_hangup() {
    hangups_.async_wait([this](boost::system::error_code error, int) {
      if (error) return;
      if (web_) web_->reload_certificate();
      reload_on_hangup();
    });
  }

  // By itself, glibc returns only the free end of each arena to the kernel.
  void trim_heap() {
    // The call waits for every arena's lock, which a starved thread may hold. It also takes the
    // main loop's, and so needs that priority.
    executor_.offload(
        {Pool::usage, "heap"}, std::chrono::seconds(20),
        [] { raise_priority([] { ::malloc_trim(0); }); }, [](CallEnd) {});
    executor_.after(std::chrono::seconds(20), [this] { trim_heap(); });
  }

  void watch_for_stalls() {
    expect_progress_within(stall_cpu_time);
    executor_.after(stall_check_every, [this] { watch_for_stalls(); });
    if (!executor_.is_exhausted() || std::exchange(is_restarting_, true)) return;
    executor_.after(exhausted_exit_delay, [] {
      log::error("restarting the agent to free the threads and memory of abandoned computations");
      ::_exit(2);  // An orderly exit could outlast the host lease.
    });
  }

  void stop_after_store_failure(const std::string& reason) {
    log::error("stopping the agent: " + reason);
    exit_code_ = 2;
    io_.stop();
  }

  std::string random_id() override { return cierzo::random_id(); }

  void agent_stopped() override {
    server_->close();
    web_.reset();
    executor_.after(exit_delay, [this] { io_.stop(); });
  }

  void agent_excluded(const std::string& reason) override {
    log::error(describe_exclusion(reason));
    exit_code_ = exit_excluded;
    io_.stop();
  }

  // The `images` of the task's part are the paths of disks that may need the image.
  void delete_image(const jobs::Task& task, const std::string& directory) {
    for (const std::string& disk : task.part().images()) {
      if (needs_image_file(disk, directory + "/" + task.image()))
        refuse("the disk " + disk + " needs " + task.image());
    }
    require_ok(drivers_->images.remove(task.image(), task.dry_run()));
  }

  // Runs on the task's thread.
  void perform_task(const Config& config, RunningTask& running) {
    switch (running.task.kind()) {
      case jobs::IMPORT:
        return images::perform_import(running, config.socket);
      case jobs::IMAGE_DELETE:
        return delete_image(running.task, config.images);
      case jobs::SCRUB:
        return perform_scrub(running, *drivers_->scrub);
      case jobs::BUILD:
        return images::perform_build(running, config.socket);
      case jobs::SELFTEST:
        return selftest::perform_task(running, config.socket, networks_.list());
      case jobs::CLONE:
        return backups_.clone(running, *drivers_);
      case jobs::REHEARSAL:
        return backups_.rehearse(running, *drivers_);
      case jobs::SNAPSHOT:
        return backups_.take_snapshot(running, *drivers_->snapshots);
      default:
        return backups_.perform(running);
    }
  }

  AgentDependencies dependencies(const Config& config) {
    AgentDependencies made{executor_, store_,   *drivers_, *guard_, *this,
                           *this,     &tunnel_, &events_,  &hooks_, run_fence};
    made.clouds = {
        {{"ec2", &ec2_}, {"openstack", &openstack_}}, wireguard::make_key_pair, make_ssh_key_pair};
    made.drivers.checks = &check_probe_;
    made.gateway = gateway_.get();
    // A sanitizer's own locks can hang a fork, and it could not report from the confinement.
#if !defined(__SANITIZE_ADDRESS__) && !defined(__SANITIZE_THREAD__)
    made.may_fork = true;
#endif
    made.membership_file = &membership_file_;
    if (store_.loaded().durable.record.cluster.empty())
      made.former_membership = find_former_membership(config);
    if (const auto& former = made.former_membership) {
      // The host's disks may have the formats of the former cluster's level.
      if (const auto level = former->cluster.format_level; !made.format_levels.supports(level)) {
        throw FormatLevelError("according to " + former->evidence + ", " +
                               election::explain_unsupported_level(level, made.format_levels));
      }
      log::warning("this host has lost its state, and waits for its cluster; see: agentctl status");
    }
    made.audit_archive = &audit_;
    made.tokens = &tokens_;
    made.logins = &logins_;
    made.tasks = &tasks_;
    made.networks = networks_;
    made.doctor = &doctor_;
    made.on_departure = std::bind_front(&ChainCourier::send, &chains_);
    made.crashes = crashes_.history();
    made.upgrade =
        make_upgrade_performer({config.upgrade_program, config.reboot_program,
                                config.state + "/upgrade", boot_, runs_in_systemd_unit()});
    made.send_notification = notification_sender_.function();
    return made;
  }

  bool send(HostId to, const PeerMessage& message) override {
    return transport_ && transport_->send(to, message);
  }
  void set_invited(const std::set<std::string>& keys) override {
    transport_->set_invited(invited_ = keys);
  }
  // A socket has its key from its creation, and libzmq closes the old one on a thread of its own.
  // If another program takes the port meanwhile, the agent ends, and systemd starts it again.
  void use_secret_key(const std::string& key) override {
    transport_config_.secret_key = key;
    transport_config_.peers = peers_;
    transport_.reset();
    for (const Time give_up = executor_.now() + port_release_limit; !transport_;) {
      try {
        open_transport();
      } catch (const std::runtime_error&) {
        if (executor_.now() > give_up) throw;
        std::this_thread::sleep_for(std::chrono::milliseconds(2));
      }
    }
    transport_->set_invited(invited_);
  }
  std::vector<PeerLinks> peer_links() const override { return transport_->links(); }
  bool has_waiting_report(HostId host) const override {
    return transport_->has_waiting_report(host);
  }
  Duration discover_links(HostId host) override { return transport_->discover_links(host); }
  void send_probes(HostId host, std::uint32_t link, ProbeCount count) override {
    transport_->send_probes(host, link, count);
  }
  std::optional<ProbeRound> collect_probes(HostId host) override {
    return transport_->collect_probes(host);
  }
  void test_address(HostId host, const std::string& address,
                    std::function<void(bool)> done) override {
    resolve(address, name_lookup_timeout, [this, host, done](const std::string& resolved) {
      transport_->test_address(host, resolved, done);
    });
  }

  // The connection to a removed host stays open briefly. That to a replaced host does not.
  void set_members(const election::Members& members) override {
    std::vector<Peer> peers;
    for (const election::Member& member : members.all()) {
      peers.push_back({member.id, member.name, member.addresses(), member.key, member.next_key,
                       !stay_connected(members, transport_config_.self, member.id),
                       members.is_voter(member.id)});
    }
    std::vector<Peer> with_removed = peers;
    for (const Peer& peer : peers_) {
      const election::Member* member = members.find(peer.id);
      if (member == nullptr) with_removed.push_back(peer);
      if (member == nullptr || (member->key != peer.public_key && member->key != peer.next_key))
        tunnel_.disconnect(peer.id);
    }
    peers_ = std::move(peers);
    std::map<HostId, std::vector<std::string>> addresses;
    for (const Peer& peer : peers_) addresses[peer.id] = addresses_of(peer.id);
    bandwidth_.set_addresses(std::move(addresses));
    transport_->set_peers(std::move(with_removed));
    executor_.after(removed_peer_linger, [this] { transport_->set_peers(peers_); });
  }

  Transport::Events transport_events() {
    return {[this](HostId from, PeerMessage message) {
              if (const auto* request = std::get_if<BandwidthRequest>(&message))
                return bandwidth_.received(from, *request);
              if (const auto* grant = std::get_if<BandwidthGrant>(&message))
                return bandwidth_.received(from, *grant);
              if (const auto* chains = std::get_if<BackupChains>(&message))
                return chains_.received(*chains);
              if (const auto* request = std::get_if<SnapshotRequest>(&message))
                return snapshots_.received(from, *request);
              if (auto* blocks = std::get_if<SnapshotBlocks>(&message))
                return snapshots_.received(std::move(*blocks));
              if (const auto* checkup = std::get_if<DoctorMessage>(&message))
                return doctor_.received(from, *checkup);
              agent_.received(from, std::move(message));
            },
            [this](HostId peer, bool up) {
              if (!up) agent_.connection_broken(peer);
            },
            [this](const api::JoinRequest& request, const JoinReply& answer) {
              const api::Identity host{api::Role::admin, "invited host", "cluster link"};
              agent_.request(
                  {"POST", "/v1/cluster/join", api::to_request_json(request), {}, host},
                  [answer](const api::ApiResponse& done) { answer(done.status, done.body); });
            },
            [](const std::string& line) { log::info(line); },
            [this](HostId peer, const std::string& reason) { agent_.peer_refused(peer, reason); }};
  }

  SocketTunnelConfig tunnel_config(const Config& config) {
    const LibvirtConfig provider = provider_config(config);
    // The address may name an interface.
    const std::string& address = provider.replication.address;
    return {provider.migration_directory,
            [uri = config.hypervisor] { return hypervisor_socket(uri); },
            has_dns_name(address) ? "" : address,
            provider.replication.first_port,
            provider.replication.last_port,
            [this](HostId host) { return transport_->data_addresses(host); },
            [this](const std::string& name, const std::function<void(std::string)>& found) {
              resolve(name, migration_lookup_timeout,
                      [found](const std::string& resolved) { found(without_port(resolved)); });
            },
            std::bind_front(&Daemon::addresses_of, this),
            [this](std::function<void()> call) { asio::post(io_, std::move(call)); }};
  }

  std::vector<std::string> addresses_of(HostId host) const {
    std::vector<std::string> all;
    if (const auto peer = std::ranges::find(peers_, host, &Peer::id); peer != peers_.end())
      for (const std::string& address : peer->addresses) all.push_back(without_port(address));
    return all;
  }

  // Replaces a DNS name in the address. The result is empty if that fails.
  void resolve(const std::string& address, Duration timeout,
               const std::function<void(const std::string&)>& done) {
    if (!has_dns_name(address)) return done(address);
    offload<std::string>(
        executor_, {Pool::cloud, name_lookup_strand}, timeout,
        [address] { return resolve_address(address); },
        [done](const std::optional<std::string>& resolved) { done(resolved.value_or("")); });
  }

  asio::io_context& io_;
  asio::signal_set hangups_{io_, SIGHUP};
  const std::string boot_;
  SqliteStore store_;
  EventStore events_, audit_;
  api::TokenTable tokens_;
  api::Logins logins_;
  const HostNetworks networks_{};
  const std::shared_ptr<const HostDrivers> drivers_;
  ec2::Driver ec2_;
  openstack::Driver openstack_;
  const std::unique_ptr<GatewayDriver> gateway_;
  const std::unique_ptr<Guard> guard_;
  CrashFiles crashes_;
  SocketProbe check_probe_;
  AsioExecutor executor_;  // Declared after the drivers, so its threads end first.
  EventHooks hooks_;
  notify::CurlSender notification_sender_;
  MembershipFile membership_file_;
  Agent agent_;  // May precede the transport, since it sends nothing before start().
  TransportConfig transport_config_;
  std::optional<Transport> transport_;  // Empty only after use_secret_key() has thrown.
  std::set<std::string> invited_;
  LogSink log_;
  SocketTunnel tunnel_;
  BandwidthBudget bandwidth_;
  BackupPerformer backups_;
  ChainCourier chains_;
  SnapshotCourier snapshots_;
  doctor::Service doctor_;
  TaskRunner tasks_;
  std::unique_ptr<api::Server> server_;
  std::unique_ptr<TcpListener> web_;
  std::vector<Peer> peers_;  // The members of the last set_members().
  int exit_code_ = 0;
  bool is_restarting_ = false;
};

}  // namespace

std::string describe_exclusion(const std::string& reason) {
  return "this host cannot take part in the cluster: " + reason +
         ". Then run: systemctl start agentd. Its state and its disks are intact, so keep them";
}

MissingPrerequisites missing_prerequisites(const Config& config) {
  MissingPrerequisites missing;
  try {
    (void)api::find_groups(config.operators, !config.operators_given, config.readers,
                           config.admins);
  } catch (const std::exception& error) {
    missing.groups.emplace_back(error.what());
  }
  namespace fs = std::filesystem;
  std::error_code ignored;
  const auto need = [&](const std::string& key, const std::string& path, bool is_dir) {
    const bool there = is_dir ? fs::is_directory(path, ignored) : fs::exists(path, ignored);
    if (!there)
      missing.files.push_back(key + (is_dir ? ": directory " : ": file ") + path +
                              " does not exist");
  };
  need("images", config.images, true);
  for (const auto& [name, directory] : config.storage_classes) {
    if (const std::string problem = configured_class_problem(name, directory); !problem.empty())
      missing.files.push_back("storage.classes." + name + ": " + problem);
  }
  if (!config.guard.program.empty()) need("guard.program", config.guard.program, false);
  for (const std::string& is_dir : config.types_given) need("types", is_dir, true);
  const HttpConfig& http = config.http;
  const std::size_t before = missing.files.size();
  if (!http.certificate.empty()) need("http.certificate", http.certificate, false);
  if (!http.key.empty()) need("http.key", http.key, false);
  if (!http.address.empty() && missing.files.size() == before) {
    api::ServedCertificate certificate(http.certificate, http.key);
    certificate.reload();
    if (const std::string problem = certificate.problem(wall_seconds()); !problem.empty())
      missing.files.push_back("http.certificate: " + problem);
    need("http.listen", api::front_program(), false);
  }
  for (const HostConfig& host : config.hosts) {
    if (!host.fence) continue;
    if (host.fence->agent.starts_with('/')) need("hosts[].fence.agent", host.fence->agent, false);
    for (const char* option : {"passwd_file", "passwd_script", "community_file"}) {
      const auto file = host.fence->options.find(option);
      if (file != host.fence->options.end()) {
        need("hosts[].fence.options." + std::string(option), file->second, false);
      }
    }
  }
  return missing;
}

int run_daemon(const Config& config) {
  static volatile std::sig_atomic_t exit_code = 0;
  log::start(config.log_level);
  log::on_every_line({"host", config.name});
  install_crash_handler();
  if (const std::string problem = protect_own_memory(); !problem.empty()) log::info(problem);
  asio::io_context io(1);
  {
    Daemon daemon(io, config);
    asio::signal_set signals(io, SIGTERM, SIGINT);
    signals.async_wait([&](boost::system::error_code error, int) {
      if (error) return;
      daemon.stop();
      // A second signal skips the graceful stop.
      signals.async_wait([&io](boost::system::error_code again, int) {
        if (!again) io.stop();
      });
    });
    daemon.start();
    log::info("agentd " + std::string(software_version) + " started on " + config.name);
    // An exception must end the process at once, as a crash: the destructors wait for hung calls.
    [&io]() noexcept { io.run(); }();
    // A hanging hypervisor call must not prevent the exit. All state is on disk already.
    exit_code = daemon.exit_code();
    std::signal(SIGALRM, [](int) { ::_exit(exit_code); });
    ::alarm(exit_timeout_seconds);
    if (exit_code == exit_excluded) {
      // The guard still watches, and would kill an agent whose destructors wait for a slow call.
      // systemd would then miss the exit status, and restart it.
      daemon.finish_writes();  // The stored format level refuses the next start.
      ::_exit(exit_excluded);
    }
  }
  log::info("agentd stopped");
  return exit_code;
}

}  // namespace cierzo
