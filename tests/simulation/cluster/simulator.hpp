// A whole simulated cluster. Every host runs the production Agent, in virtual time and on one
// thread. Only the network, clocks, disks, hypervisors and guests are fakes. A run is
// deterministic.
#pragma once
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "agent/agent.hpp"
#include "agent/links/redundancy.hpp"
#include "agent/proto/api.pb.h"
#include "tests/simulation/cluster/applied.hpp"
#include "tests/simulation/cluster/checker.hpp"
#include "tests/simulation/cluster/data_checker.hpp"
#include "tests/simulation/cluster/fault.hpp"
#include "tests/simulation/cluster/guarantees.hpp"
#include "tests/simulation/cluster/guard.hpp"
#include "tests/simulation/cluster/links.hpp"
#include "tests/simulation/cluster/mass_failure_checker.hpp"
#include "tests/simulation/cluster/ports.hpp"
#include "tests/simulation/cluster/process.hpp"
#include "tests/simulation/cluster/timeline.hpp"
#include "tests/simulation/cluster/tunnel.hpp"
#include "tests/simulation/random.hpp"
#include "tests/support/drivers/provider.hpp"

namespace cierzo::simulation {

// How long a cluster that starts, or has healed, may take to elect a leader and to converge.
inline constexpr Duration lead_limit = std::chrono::seconds(20);
inline constexpr Duration converge_limit = std::chrono::minutes(11);  // Two backoffs of 5 minutes.

inline std::string node_name(HostId host) { return "node" + std::to_string(host.value); }

// Most tests are about what a failover does, so they do not wait for it.
inline election::Timing timing_without_failover_delay() {
  election::Timing timing = election::default_timing();
  timing.failover_delay = {};
  return timing;
}

struct ClusterOptions {
  std::uint64_t seed = 1;
  unsigned hosts = 3;
  unsigned voters = 3;  // The first hosts are the voters.
  unsigned spare = 0;   // Extra machines that are powered off and not members.
  // Keeps either the guard or the agent alive on every host, by restarting one before the other
  // fails. S2 is not guaranteed if both are gone.
  bool guard_or_agent = false;
  election::Timing timing = timing_without_failover_delay();
  Latency network{std::chrono::microseconds(100), std::chrono::microseconds(500)};
  Latency sync{std::chrono::milliseconds(1), std::chrono::milliseconds(6)};
  Latency hypervisor_call{std::chrono::microseconds(500), std::chrono::milliseconds(5)};
  Duration computing_max{};  // See Machine.
  double loss = 0;
  double duplication = 0;  // Share of messages that arrive again, up to straggle_max later.
  double straggling = 0;   // Share of messages that take up to straggle_max.
  Duration straggle_max = std::chrono::seconds(3);
  bool skewed_clocks = true;  // Clock rates are at the extremes of the allowed drift.
  FakeConfig hypervisor{};
  // The hosts with a fence device, and those whose device fails.
  std::set<HostId> fences{}, fences_failing{};
  // The guard's latency. A max of 0 means guard_delay.
  Latency guard{std::chrono::microseconds(10), {}};
  Mutations mutations{};
  guard::Mutations guard_mutations{};
  bool trace = false;  // Print faults and events to stderr.
  // Called for every event that an agent emits.
  std::function<void(Time now, const Event& event)> on_event{};
  // Called for every message when it is sent.
  std::function<void(HostId from, HostId to, const PeerMessage& message)> on_message{};
  // Returns an extra delay for a message between two hosts.
  std::function<Duration(const PeerMessage& message)> takes_longer{};
  // Stands for every autoscaling program. It gets the JSON input.
  std::function<ProgramCount(const std::string& json)> scaling_program{};
  // Stands for every mail server and webhook.
  std::function<Outcome(HostId from, const notify::Target&, const std::string& payload)>
      receive_notification{};
  // Stands for PerformUpgradeOrder on every host.
  std::function<void(HostId, const std::string& boot, const jobs::UpgradeOrder&,
                     jobs::UpgradeReport&)>
      upgrade{};
  // Stands for the TaskRunner of every host. It answers with Simulator::send_from().
  std::function<void(HostId at, HostId from, const JobMessage&)> run_task{};
  std::vector<std::string> types{};  // Config::types
  // Returns the seconds that a host's wall clock is ahead.
  std::function<std::int64_t(HostId)> clock_error{};
  // FakeConfig::make_pool_driver of each host.
  std::function<std::unique_ptr<StorageDriver>(HostId, StorageDriver& files)> make_pool_driver{};
  RetentionPolicy retention{};
  bool measure_cpu = false;  // Measure each agent's CPU time.
  double mass_failure_share = 0.5;
  bool migrates = false;  // Enables live migration.
  // False disables rule 24 (migration switchover), so migrated VMs resume at once.
  bool arrivals_wait = true;
  bool replicates = false;      // Enables replicated disks.
  bool checks_replicas = true;  // Compares each replica that is in sync with the writes.
  bool checks_disks = true;     // Checks that an instance keeps its disk. (guarantees.hpp)
  std::uint32_t links = 1;      // The addresses of each initial host, for up to 254 hosts.
  std::uint32_t replication_link = 0;
  // Compares the guards with the catalog. A recovery or a false confirmation would fail that.
  bool checks_releases = false;
  // Returns the format levels of the release that is installed on a host.
  std::function<election::FormatLevels(HostId)> format_levels{};
};

class Simulator {
 public:
  explicit Simulator(ClusterOptions options);
  ~Simulator();
  Simulator(const Simulator&) = delete;
  Simulator& operator=(const Simulator&) = delete;

  // ---- Time
  [[nodiscard]] Time now() const { return timeline_.now(); }
  [[nodiscard]] std::uint64_t events() const { return timeline_.events(); }
  void run_for(Duration length);
  // Checks the condition every 100 ms. Returns false on timeout.
  bool run_until(const std::function<bool()>& condition, Duration limit);
  // Schedules a fault.
  void plan_fault(const PlannedFault& fault);

  // ---- Faults. One that names a host by its role (fault.hpp) does nothing if there is none.
  void inject(const Fault& fault);
  void scrap(HostId host, bool is = true) { host_of(host).scrapped = is; }  // Prevents boots.
  void heal();  // Repairs all faults, boots all hosts and ends message loss.

  // ---- Requests, as agentctl makes them. The Reply is filled in as virtual time advances.
  using Reply = std::shared_ptr<std::optional<api::ApiResponse>>;
  Reply request(HostId at, const std::string& method, const std::string& target,
                const std::string& body = {});
  // Applies a manifest with the built-in types. Errors in it become failures of the checker.
  Reply apply(HostId at, const std::string& manifest, const std::string& to = "/v1/apply");
  Reply apply(HostId at, const Applied& asked, const std::string& to = "/v1/apply");
  // Like agentctl scale. Surplus instances may lose their disks.
  Reply scale(HostId at, const std::string& resource, const api::ScaleRequest& wanted);

  // Like `agentctl cloud add aws`, with the subnets subnet-a and subnet-b. The name `uni` gives
  // an OpenStack with the network net-a.
  Reply add_cloud(HostId at, Duration timeout = cloud_timeout_default,
                  const std::string& name = "aws", const std::string& gateway = {});

  void send_from(HostId from, HostId to, const PeerMessage& message) {
    (void)send(host_of(from), to, message);
  }

  // ---- Inspection
  [[nodiscard]] unsigned agent_runs(HostId host) const { return host_of(host).agent_runs; }
  void trace(const std::string& line) const;  // Prints it if ClusterOptions::trace is set.
  [[nodiscard]] bool is_frozen(HostId host) const { return host_of(host).machine.frozen; }
  [[nodiscard]] std::optional<HostId> leader() const;                // The ready leader.
  [[nodiscard]] std::size_t hosts() const { return hosts_.size(); }  // Includes the spares.
  // Returns the public key of the machine that currently has this ID.
  [[nodiscard]] std::string key(HostId host) const { return key(host, host_of(host).machines); }
  [[nodiscard]] bool is_up(HostId host) const { return host_of(host).up; }
  [[nodiscard]] const FakeProvider& hypervisor(HostId host) const {
    return *host_of(host).hypervisor;
  }
  // For injecting faults into guests.
  [[nodiscard]] FakeProvider& provider(HostId host) { return *host_of(host).hypervisor; }
  // For simulating a faulty agent's calls.
  [[nodiscard]] SimulatedGuard& guard(HostId host) { return *host_of(host).guard; }
  [[nodiscard]] const Agent* agent(HostId host) const { return host_of(host).agent.get(); }
  [[nodiscard]] Agent* agent(HostId host) { return host_of(host).agent.get(); }
  [[nodiscard]] FakeCloud& cloud() { return cloud_; }
  [[nodiscard]] ClusterChecker& checker() { return checker_; }
  [[nodiscard]] Promises& promises() { return promises_; }
  [[nodiscard]] DataChecker& data() { return data_; }
  struct Traffic {
    std::uint64_t sent = 0, received = 0;  // Includes messages to itself.
    Duration cpu{};                        // Real CPU time, with measure_cpu.
  };
  [[nodiscard]] Traffic traffic(HostId host) const { return host_of(host).traffic; }
  // Describes how the hypervisors differ from the desired state, or returns an empty string. Each
  // of `running` must have exactly one VM and one disk. Each of `stopped` must have no VM, but may
  // have old disks. Nothing else may exist.
  [[nodiscard]] std::string difference(const std::set<InstanceName>& running,
                                       const std::set<InstanceName>& stopped) const;
  // Describes the leader's pending actions and blocked instances, or returns an empty string.
  [[nodiscard]] std::string open_plan(std::optional<ReasonCode> except = {}) const;
  // Describes what a cluster without faults still has to do, or returns an empty string. A disk may
  // lack a replica only if no other host is in use.
  [[nodiscard]] std::string open_work();
  // Returns why the last agent of the host has refused the format level, or an empty string.
  [[nodiscard]] const std::string& exclusion(HostId host) const { return host_of(host).exclusion; }
  [[nodiscard]] bool has_lost_disks(HostId host) const { return host_of(host).lost_disks; }
  // Returns the record in the leader's catalog, or none.
  [[nodiscard]] std::optional<DiskRecord> disk_record(const InstanceName& name) const;
  // Returns the host that has the instance's VM, preferably a running one, or none.
  [[nodiscard]] std::optional<HostId> host_of_vm(const InstanceName& name) const;

  Random random;

 private:
  struct Host;

  // Connects one host's agent to the simulated network, process table and disk.
  class AgentEnvironment final : public PeerNetwork, public AgentProcess, public EventArchive {
   public:
    AgentEnvironment(Simulator& simulator, Host& host) : simulator_(simulator), host_(host) {}
    bool send(HostId to, const PeerMessage& message) override {
      note_use(to);
      return simulator_.send(host_, to, message);
    }
    void set_members(const election::Members& members) override;
    std::vector<PeerLinks> peer_links() const override;
    Duration discover_links(HostId host) override;
    void send_probes(HostId host, std::uint32_t link, ProbeCount count) override;
    std::optional<ProbeRound> collect_probes(HostId host) override {
      return std::exchange(probes_[host], std::nullopt);
    }
    // Opens the connection to a peer, or keeps it open, if it is on demand.
    void note_use(HostId peer);
    void test_address(HostId host, const std::string& address,
                      std::function<void(bool)> done) override;
    std::string random_id() override { return "id-" + std::to_string(++simulator_.ids_); }
    void agent_stopped() override { simulator_.end_agent_soon(host_); }
    void agent_excluded(const std::string& reason) override {
      host_.exclusion = reason;
      simulator_.end_agent_soon(host_);
    }
    std::vector<Event> loaded() override { return host_.history; }
    void store_events(std::vector<Event> events) override;

   private:
    struct OnDemand {
      Time opened_at{}, closes_at{};
    };

    Simulator& simulator_;
    Host& host_;
    std::map<HostId, std::optional<ProbeRound>> probes_;
    std::map<HostId, OnDemand> on_demand_;  // Only with several links; opening is a mere delay.
  };

  struct Host {
    HostId id;
    HostIndex index = 0;
    std::string name;
    bool up = false, scrapped = false, lost_disks = false;
    bool drops_replication = false;  // No packet of a replica's link gets in or out.
    unsigned boots = 0, thaws = 0, agent_runs = 0;
    unsigned machines = 1;                    // How many machines have had this ID.
    std::vector<unsigned> accepted_machines;  // By host: the machine that this agent accepts, or 0.
    std::map<HostId, std::uint32_t> links;    // To each member, as this agent knows them.
    std::map<HostId, LinkRedundancy> redundancy;
    std::string boot;
    std::string exclusion;
    Machine machine;
    Disk disk;
    std::vector<Event> history;  // The events stored on its disk.
    Traffic traffic{};
    std::uint64_t forwarded = 0;  // The last event that was forwarded.
    std::uint64_t changes = 0;    // The hypervisor's change counter at the last check.
    std::size_t peers = 0;        // Those of its gateway at the last check.
    Time counts_from{};           // Its guard has had the time to act since the last thaw.
    Time written{};               // When its applications last wrote.
    std::unique_ptr<FakeProvider> hypervisor;
    std::unique_ptr<SimulatedGuard> guard;
    // The current run of the agent.
    std::shared_ptr<Process> process;
    std::unique_ptr<HostExecutor> executor;
    std::unique_ptr<SimulatedStore> store;
    std::unique_ptr<MigrationTunnel> tunnel;
    std::unique_ptr<AgentEnvironment> environment;
    std::unique_ptr<Agent> agent;
  };

  Host& host_of(HostId id) { return *hosts_[id.value - 1]; }
  [[nodiscard]] const Host& host_of(HostId id) const { return *hosts_[id.value - 1]; }
  [[nodiscard]] std::optional<HostId> resolve(HostId host);
  void step();
  void check(Host& host);
  void check_releases(const election::Catalog& catalog);
  void check_cloud();
  void check_reasons(const Leader& leader);
  [[nodiscard]] bool is_recorded(const InstanceName& name, HostId host) const;
  [[nodiscard]] FakeProvider* reach_replica(const Host& from, const std::string& address);
  bool send(Host& from, HostId to, const PeerMessage& message);
  void transmit(HostId from, HostId to, const PeerMessage& message, std::uint64_t copy_id);
  void deliver(HostId from, HostId to, const PeerMessage& message, std::uint64_t copy_id,
               Duration delay);
  [[nodiscard]] LinkRedundancy& redundancy(Host& host, HostId peer);
  [[nodiscard]] PeerLinks links_between(const Host& from, HostId to) const;
  [[nodiscard]] Config config(const Host& host) const;

  void boot(Host& host);
  void power_cut(Host& host);
  FenceResult fence(const FenceDevice& device);
  void start_agent(Host& host);
  void kill_agent(Host& host);
  void break_connections(HostId with);
  void freeze(Host& host);
  void thaw(Host& host);
  void freeze_host(Host& host);
  void thaw_host(Host& host);
  void lose_disks(Host& host);
  void end_agent_soon(Host& host);
  void keep_one(Host& host);
  static std::string key(HostId host, unsigned machine);
  [[nodiscard]] std::vector<unsigned> machines_of(const election::Members& members) const;
  void forward_events(Host& host);

  ClusterOptions options_;
  Timeline timeline_;
  std::vector<std::unique_ptr<Host>> hosts_;
  std::set<std::pair<HostId, HostId>> cut_;
  SimulatedLinks links_;
  SimulatedPorts ports_{options_.seed};
  Ways ways_;
  ClusterChecker checker_;
  Promises promises_;
  MassFailureWatch mass_failure_watch_;
  DataChecker data_;
  FakeCloud cloud_;
  Time reasons_checked_{}, replicas_checked_{}, releases_checked_{}, copies_checked_{};
  std::map<ResourceName, int> without_reason_;  // Consecutive checks without a reason.
  void note_confirmed(const std::vector<std::string>& names);
  void declare(const std::string& resource, const std::set<InstanceName>& instances);

  std::map<std::string, std::set<InstanceName>> declared_;  // By resource, as last requested.
  std::map<std::string, std::set<InstanceName>> ever_declared_;
  std::map<std::string, std::set<InstanceName>> last_deleted_;
  std::set<InstanceName> silenced_, failing_disks_;
  std::uint64_t ids_ = 0;
};

}  // namespace cierzo::simulation
