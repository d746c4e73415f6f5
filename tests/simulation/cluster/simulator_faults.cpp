// Fault injection for the simulated cluster.
#include <cstdio>
#include <utility>

#include "agent/cluster/catalog_keys.hpp"
#include "agent/links/topology.hpp"
#include "agent/proto/api.pb.h"
#include "agent/proto/json.hpp"
#include "agent/runtime/log.hpp"
#include "resources/common/lookup.hpp"
#include "tests/simulation/cluster/simulator.hpp"
#include "tests/support/drivers/replication.hpp"

namespace cierzo::simulation {

void Simulator::trace(const std::string& line) const {
  if (!options_.trace) return;
  std::fprintf(stderr, "%9.3f s  %s\n", std::chrono::duration<double>(now()).count(), line.c_str());
}

void Simulator::boot(Host& host) {
  if (host.scrapped || std::exchange(host.up, true)) return;
  host.boot = "boot-" + host.name + "-" + std::to_string(++host.boots);
  host.machine.clock.booted = now();
  host.machine.hangs_until = Time{};
  host.guard->boot();
  mass_failure_watch_.boots(host.index);
  start_agent(host);
}

void Simulator::power_cut(Host& host) {
  checker_.fault_ends_all(host.index);
  if (host.up) mass_failure_watch_.loses_power(now(), host.index, *host.hypervisor);
  kill_agent(host);
  if (!std::exchange(host.up, false)) return;
  thaw_host(host);
  host.machine.clock.booted = Time{-1};  // Cancels this boot's pending calls.
  host.guard->kill();
  host.hypervisor->lose_power();
  check(host);
}

// Cuts the power like a management controller, whatever state the host is in.
FenceResult Simulator::fence(const FenceDevice& device) {
  for (const auto& host : hosts_) {
    if (host->name != device.options.at("plug")) continue;
    if (options_.fences_failing.contains(host->id)) return {false, "no route to its controller"};
    power_cut(*host);
    return {true, {}};
  }
  return {false, "no such plug"};
}

void Simulator::lose_disks(Host& host) {
  // A host that is destroyed before a leader has seen a VM run there leaves no trace of its data.
  for (const InstanceName& name : data_.destroy_disks(host.index)) {
    if (!is_recorded(name, host.id)) data_.excuse(name);
  }
  power_cut(host);
  promises_.disks_lost(host.index);
  promises_.forgets(host.index);
  host.lost_disks = true;
  host.disk = {};
  host.history.clear();
  host.hypervisor->lose_disks();
}

void Simulator::AgentEnvironment::set_members(const election::Members& members) {
  host_.accepted_machines = simulator_.machines_of(members);
  const election::Member* own = members.find(host_.id);
  host_.links.clear();
  auto before = std::exchange(on_demand_, {});
  if (own == nullptr || simulator_.options_.links == 1) return;
  for (const election::Member& member : members.all()) {
    if (member.id == host_.id || member.id.value > simulator_.hosts()) continue;
    const std::size_t more = std::min(own->more_addresses.size(), member.more_addresses.size());
    host_.links[member.id] = static_cast<std::uint32_t>(1 + more);
    if (more > 0 && !stay_connected(members, host_.id, member.id))
      on_demand_[member.id] = before[member.id];
  }
}

std::vector<PeerLinks> Simulator::AgentEnvironment::peer_links() const {
  std::vector<PeerLinks> all;
  for (const auto& [peer, count] : host_.links) {
    const OnDemand* use = find_value(on_demand_, peer);
    const Time now = host_.executor->now();
    const bool is_known =
        use == nullptr ||
        (use->opened_at + 10 * simulator_.options_.network.min <= now && now < use->closes_at);
    all.push_back(is_known ? simulator_.links_between(host_, peer) : PeerLinks{peer});
  }
  return all;
}

void Simulator::AgentEnvironment::note_use(HostId peer) {
  OnDemand* use = find_value(on_demand_, peer);
  if (use == nullptr) return;
  const Time now = host_.executor->now();
  if (now >= use->closes_at) use->opened_at = now;
  use->closes_at = now + on_demand_idle_timeout;
}

Duration Simulator::AgentEnvironment::discover_links(HostId host) {
  note_use(host);
  if (!on_demand_.contains(host)) return {};
  return std::max<Duration>(
      on_demand_[host].opened_at + link_discovery_time - host_.executor->now(), {});
}

// Probes are no events, so they cost little. The peer's kernel answers even without an agent.
void Simulator::AgentEnvironment::send_probes(HostId host, std::uint32_t link, ProbeCount count) {
  Simulator& cluster = simulator_;
  if (host.value > cluster.hosts()) return;
  ProbeRound& round =
      probes_[host].emplace(ProbeRound{count, {}, cluster.options_.network.max, 1500});
  const auto is_open = [&](HostId from, HostId to) {
    return !cluster.cut_.contains({from, to}) &&
           cluster.links_.works(from, to, link, cluster.now());
  };
  if (!cluster.is_up(host) || !is_open(host_.id, host) || !is_open(host, host_.id)) return;
  for (unsigned i = 0; i < count.small + count.large; ++i) {
    const std::size_t bytes = i < count.small ? 0 : round.large_bytes;
    if (link > 0 || (cluster.ports_.carry_packet(host_.id, host, bytes, cluster.now()) &&
                     cluster.ports_.carry_packet(host, host_.id, bytes, cluster.now()))) {
      ++(i < count.small ? round.answered.small : round.answered.large);
    }
  }
}

void Simulator::AgentEnvironment::test_address(HostId host, const std::string& address,
                                               std::function<void(bool)> done) {
  const auto [owner, link] = SimulatedLinks::parse(address);
  const bool reached = owner == host && simulator_.host_of(host).agent &&
                       simulator_.links_.works(host_.id, host, link, simulator_.now());
  host_.executor->after(reached ? simulator_.options_.network.max : address_test_timeout,
                        [done = std::move(done), reached] { done(reached); });
}

void Simulator::AgentEnvironment::store_events(std::vector<Event> events) {
  std::vector<Event>& history = host_.history;
  history.insert(history.end(), events.begin(), events.end());
  if (history.size() <= 2 * events_kept_max) return;
  history.erase(history.begin(), history.end() - events_kept_max);
}

void Simulator::end_agent_soon(Host& host) {
  timeline_.at(now(), host.index, [this, &host] {
    keep_one(host);
    kill_agent(host);
  });
}

void Simulator::start_agent(Host& host) {
  if (host.agent || !host.up || host.machine.frozen || host.machine.disk_full) return;
  const election::FormatLevels levels =
      options_.format_levels ? options_.format_levels(host.id) : supported_format_levels;
  // The real store makes this check.
  const std::uint32_t level = host.disk.state.durable.record.format_level;
  host.exclusion = levels.supports(level) ? "" : election::explain_unsupported_level(level, levels);
  if (!host.exclusion.empty()) return;
  ++host.agent_runs;
  host.forwarded = 0;
  host.redundancy.clear();
  host.machine.computing_max = options_.computing_max;
  host.process = std::make_shared<Process>();
  host.executor = std::make_unique<HostExecutor>(timeline_, host.index, host.machine,
                                                 options_.hypervisor_call, random, host.process);
  SimulatedStore::Hooks hooks;
  hooks.on_write = [this, &host](const Batch& batch) {
    for (const Command& command : batch.received) promises_.takes(host.index, command.id);
    if (!batch.persist.catalog) return;
    const std::uint32_t known = std::max(host.agent->node().record().format_level, 1U);
    for (const election::CatalogChange& change : batch.persist.catalog->changes) {
      if (!is_listed_catalog_key(change.key, known))
        checker_.fail(now(), "catalog_keys.hpp does not list " + change.key + " for this level");
    }
  };
  hooks.failed = [this, &host] { end_agent_soon(host); };
  host.store = std::make_unique<SimulatedStore>(host.disk, host.boot, *host.executor, timeline_,
                                                host.machine, random, std::move(hooks));
  if (options_.migrates) host.tunnel = ways_.tunnel(host.id);
  host.environment = std::make_unique<AgentEnvironment>(*this, host);
  AgentDependencies dependencies{*host.executor, *host.store,       host.hypervisor->drivers(),
                                 *host.guard,    *host.environment, *host.environment};
  dependencies.tunnel = host.tunnel.get();
  dependencies.event_archive = host.environment.get();
  dependencies.run_fence_agent = [this](const FenceDevice& device) { return fence(device); };
  dependencies.autoscale.run_program = [this](auto&, auto&, const std::string& json) {
    return options_.scaling_program ? options_.scaling_program(json) : ProgramCount{};
  };
  // The simulation begins on Monday, 5 January 2026, at 00:00 UTC.
  dependencies.autoscale.wall_seconds = [this, id = host.id] {
    return 1767571200 + now() / std::chrono::seconds(1) +
           (options_.clock_error ? options_.clock_error(id) : 0);
  };
  dependencies.send_notification = [this, id = host.id](const notify::Target& target,
                                                        const notify::Delivery& delivery) {
    const auto& receive = options_.receive_notification;
    return receive ? receive(id, target, delivery.payload) : Outcome{};
  };
  if (options_.upgrade) {
    dependencies.upgrade = [this, id = host.id, boot = host.boot](const jobs::UpgradeOrder& order,
                                                                  jobs::UpgradeReport& report) {
      options_.upgrade(id, boot, order, report);
    };
  }
  dependencies.clouds = cloud_.drivers();
  dependencies.format_levels = levels;
  dependencies.gateway = host.guard->gateway = &cloud_.add_gateway(host.id);
  host.agent =
      std::make_unique<Agent>(config(host), host.boot, std::move(dependencies), options_.mutations);
  host.agent->start();
  check(host);
}

// Restarts a dead guard before the agent fails. See ClusterOptions::guard_or_agent.
void Simulator::keep_one(Host& host) {
  const bool may = options_.guard_or_agent && host.up && !host.machine.frozen;
  if (may && !host.guard->alive(Time{})) host.guard->start();
}

void Simulator::kill_agent(Host& host) {
  if (!host.agent) return;
  host.process->alive = false;
  host.process->ended = now();
  host.hypervisor->listen({});
  host.hypervisor->replication().forget_links();
  host.guard->gateway->agent_ended = true;
  host.agent.reset();
  host.tunnel.reset();
  ways_.lose(host.id);
  host.store->cut_short();
  host.store.reset();
  host.executor.reset();
  check(host);
}

// The kernel closes a killed process's connections, so its peers notice. A power cut is silent.
void Simulator::break_connections(HostId with) {
  for (const auto& host : hosts_) {
    if (host->id == with || !host->agent || cut_.contains({with, host->id})) continue;
    const Duration delay = random.between(options_.network.min, options_.network.max);
    host->executor->at(now() + delay,
                       [agent = host->agent.get(), with] { agent->connection_broken(with); });
  }
}

void Simulator::freeze(Host& host) {
  if (host.agent) host.process->frozen = true;
}

void Simulator::thaw(Host& host) {
  if (!host.agent || host.machine.frozen || !std::exchange(host.process->frozen, false)) return;
  for (auto& then : std::exchange(host.process->waiting, {})) host.executor->post(std::move(then));
}

void Simulator::freeze_host(Host& host) {
  if (!host.up || std::exchange(host.machine.frozen, true)) return;
  checker_.fault_ends_all(host.index);  // The frozen VMs may be replaced.
  host.machine.frozen_since = now();
  checker_.frozen(host.index);
  freeze(host);
}

void Simulator::thaw_host(Host& host) {
  if (!std::exchange(host.machine.frozen, false)) return;
  host.machine.frozen_in_all += now() - host.machine.frozen_since;
  // Its VMs may run for an instant before its guard does. (rule S2: no duplicate VM)
  const Duration excused = host.machine.clock.true_length(options_.timing.guard_delay);
  host.counts_from = now() + excused;
  timeline_.at(now() + excused, host.index, [this, &host, thaws = ++host.thaws] {
    if (thaws == host.thaws && !host.machine.frozen) checker_.counts_again(now(), host.index);
  });
  thaw(host);
  for (auto& call : std::exchange(host.machine.waiting, {})) {
    timeline_.at(now(), host.index, std::move(call));
  }
}

void Simulator::plan_fault(const PlannedFault& fault) {
  timeline_.at(now() + fault.after, 0, [this, it = fault.fault] { inject(it); });
}

namespace {

// Returns the fault's host field, or null if it has none.
HostId* host_in(Fault& fault) {
  return std::visit(
      [](auto& it) -> HostId* {
        if constexpr (requires { it.host; }) {
          return &it.host;
        } else {
          return nullptr;
        }
      },
      fault);
}

}  // namespace

std::optional<HostId> Simulator::resolve(HostId host) {
  if (host == current_leader) return leader();
  if (host != some_primary && host != some_replica) return host;
  const auto leads = leader();
  const Leader* leading = leads ? agent(*leads)->leader() : nullptr;
  if (leading == nullptr) return std::nullopt;
  std::vector<HostId> hosts;
  for (const auto& [name, record] : leading->desired().disk_records()) {
    if (record.replication.replica == HostId{} || record.host == HostId{}) continue;
    hosts.push_back(host == some_primary ? record.host : record.replication.replica);
  }
  if (hosts.empty()) return std::nullopt;
  return hosts[random.below(hosts.size())];
}

void Simulator::inject(const Fault& ordered) {
  Fault fault = ordered;
  if (HostId* const named = host_in(fault); named != nullptr) {
    const auto host = resolve(*named);
    if (!host) return;
    *named = *host;
  }
  trace("-- " + to_string(fault));
  struct Happen {
    Simulator& cluster;
    void operator()(const fault::KillAgent& it) const {
      cluster.keep_one(cluster.host_of(it.host));
      cluster.kill_agent(cluster.host_of(it.host));
      cluster.break_connections(it.host);
    }
    void operator()(const fault::StartAgent& it) const {
      cluster.start_agent(cluster.host_of(it.host));
    }
    void operator()(const fault::RestartAgent& it) const {
      (*this)(fault::KillAgent{it.host});
      Host& host = cluster.host_of(it.host);
      cluster.timeline_.at(cluster.now() + it.after, host.index,
                           [&cluster = cluster, &host] { cluster.start_agent(host); });
    }
    void operator()(const fault::StopAgent& it) const {
      Host& host = cluster.host_of(it.host);
      if (!host.agent || host.process->frozen) return;
      cluster.mass_failure_watch_.is_stopped(host.index);
      host.agent->stop();
    }
    void operator()(const fault::AnnounceShutdown& it) const {
      // Any VM may still move to the host before the shutdown takes effect.
      for (const auto& host : cluster.hosts_) {
        for (const auto& [name, disk] : host->hypervisor->overlays())
          cluster.checker().may_be_replaced(name);
        for (const auto& [name, vm] : host->hypervisor->vms())
          cluster.checker().may_be_replaced(name);
      }
      api::HostHandoverRequest request;
      request.set_host("node" + std::to_string(it.host.value));
      request.set_migration_seconds(std::chrono::duration<double>(it.migrate_for).count());
      (void)cluster.request(it.host, "POST", "/v1/hosts/handover", api::to_json(request));
    }
    void operator()(const fault::LoseDisks& it) const {
      cluster.lose_disks(cluster.host_of(it.host));
    }
    void operator()(const fault::NewMachine& it) const {
      cluster.lose_disks(cluster.host_of(it.host));
      ++cluster.host_of(it.host).machines;
    }
    void operator()(const fault::FreezeHost& it) const {
      cluster.freeze_host(cluster.host_of(it.host));
    }
    void operator()(const fault::ThawHost& it) const {
      cluster.thaw_host(cluster.host_of(it.host));
    }
    void operator()(const fault::Switch&) const {
      for (const auto& host : cluster.hosts_) (*this)(fault::Isolate{host->id});
    }
    void operator()(const fault::PowerCut& it) const {
      cluster.power_cut(cluster.host_of(it.host));
    }
    void operator()(const fault::Boot& it) const { cluster.boot(cluster.host_of(it.host)); }
    void operator()(const fault::Freeze& it) const {
      cluster.keep_one(cluster.host_of(it.host));
      cluster.freeze(cluster.host_of(it.host));
    }
    void operator()(const fault::Thaw& it) const { cluster.thaw(cluster.host_of(it.host)); }
    void operator()(const fault::Isolate& it) const {
      for (const auto& other : cluster.hosts_) {
        if (other->id == it.host) continue;
        cluster.cut_.insert({it.host, other->id});
        cluster.cut_.insert({other->id, it.host});
      }
    }
    void operator()(const fault::Cut& it) const { cluster.cut_.insert({it.from, it.to}); }
    void operator()(const fault::FailCable& it) const {
      cluster.links_.set_failed(it.host, it.link, it.is, cluster.now(), it.incoming_only);
    }
    void operator()(const fault::FailLinkSwitch& it) const {
      cluster.links_.set_failed(HostId{}, it.link, it.is, cluster.now());
    }
    void operator()(const fault::ImpairPort& it) const { cluster.ports_.impair(it, cluster.now()); }
    void operator()(const fault::Heal&) const { cluster.cut_.clear(); }
    void operator()(const fault::Lose& it) const { cluster.options_.loss = it.share; }
    void operator()(const fault::KillGuard& it) const {
      Host& host = cluster.host_of(it.host);
      const bool alone = !host.agent || host.process->frozen;
      if (!alone || !cluster.options_.guard_or_agent) host.guard->kill();
    }
    void operator()(const fault::StartGuard& it) const {
      Host& host = cluster.host_of(it.host);
      if (host.machine.frozen)
        return host.machine.waiting.push_back([&host] { start_guard(host); });
      start_guard(host);
    }
    static void start_guard(Host& host) {
      if (host.up && !host.guard->alive(Time{})) host.guard->start();
    }
    void operator()(const fault::HangHypervisor& it) const {
      cluster.host_of(it.host).machine.hangs_until = cluster.now() + it.length;
    }
    void operator()(const fault::StopHypervisor& it) const {
      cluster.host_of(it.host).hypervisor->set_hypervisor_answers(false);
    }
    void operator()(const fault::StartHypervisor& it) const {
      cluster.host_of(it.host).hypervisor->set_hypervisor_answers(true);
    }
    void operator()(const fault::FailStarts& it) const {
      cluster.host_of(it.host).hypervisor->fail_next(
          "create",
          it.time_out ? Outcome{FailureKind::timeout, "creating the VM timed out"}
          : it.locked ? Outcome{FailureKind::locked, "its disk is locked by another host"}
                      : Outcome{FailureKind::other, "cannot set up its cgroup"},
          it.times);
    }
    void operator()(const fault::FailMigrations& it) const {
      cluster.host_of(it.host).hypervisor->fail_next(
          it.unacknowledged ? "hand_over" : "migrate",
          {FailureKind::other,
           it.unacknowledged ? "the connection was lost" : "unsupported device"},
          it.times);
    }
    void operator()(const fault::FillDisk& it) const { fill(it.host, true); }
    void operator()(const fault::FreeDisk& it) const { fill(it.host, false); }
    void fill(HostId id, bool full) const {
      Host& host = cluster.host_of(id);
      host.machine.disk_full = full;
      host.hypervisor->set_disk_full(full);
    }
    void operator()(const fault::StallPlanning& it) const {
      cluster.host_of(it.host).machine.stalls_planning = true;
    }
    void operator()(const fault::SlowDisk& it) const {
      const bool healed = it.takes == Duration::zero();
      cluster.host_of(it.host).machine.sync =
          healed ? cluster.options_.sync : Latency{it.takes, it.takes};
    }
    void operator()(const fault::FailStandbys& it) const {
      using How = fault::FailStandbys::How;
      FakeProvider& hypervisor = cluster.provider(it.host);
      for (const Standby& standby : hypervisor.standbys()) {
        if (it.how == How::crash) hypervisor.crash(standby.instance);
        if (it.how == How::hang) hypervisor.hang_guest(standby.instance);
        if (it.how == How::takeover)
          hypervisor.fail_next("take_over", {FailureKind::other, "cannot attach a volume"}, 1);
      }
    }
    void operator()(const fault::CrashGuest& it) const {
      for (const auto& host : cluster.hosts_) {
        if (!host->hypervisor->vms().contains(it.instance)) continue;
        cluster.checker_.fault_ends(host->index, it.instance);
        host->hypervisor->crash(it.instance);
        cluster.check(*host);
      }
    }
    void operator()(const fault::RebootGuest& it) const {
      for (const auto& host : cluster.hosts_) host->hypervisor->reboot_guest(it.instance);
    }
    void operator()(const fault::SilenceGuest& it) const {
      if (it.silent) cluster.silenced_.insert(it.instance);
      for (const auto& host : cluster.hosts_)
        host->hypervisor->set_guest_silent(it.instance, it.silent);
    }
    void operator()(const fault::KillReplicaServers& it) const {
      cluster.provider(it.host).replication().kill_servers();
    }
    void operator()(const fault::BreakLinks& it) const {
      cluster.provider(it.host).replication().break_links();
    }
    void operator()(const fault::HangLinks& it) const {
      cluster.host_of(it.host).drops_replication = it.is;
    }
    void operator()(const fault::FillReplicas& it) const {
      cluster.provider(it.host).replication().set_full(it.is);
    }
    void operator()(const fault::LeaveSpace& it) const {
      Host& host = cluster.host_of(it.host);
      if (it.bytes) cluster.checker_.fault_ends_all(host.index);
      host.hypervisor->set_space_left(it.bytes);
    }
    void operator()(const fault::SlowVmDisks& it) const {
      cluster.host_of(it.host).hypervisor->set_disk_latency(it.takes);
    }
    void operator()(const fault::HangDisk& it) const {
      Host& host = cluster.host_of(it.host);
      if (it.is) cluster.checker_.fault_ends_all(host.index);
      host.hypervisor->set_disk_hangs(it.is, it.with_polls);
    }
    void operator()(const fault::FailDisk& it) const {
      const auto on = cluster.host_of_vm(it.instance);
      if (it.is) cluster.failing_disks_.insert(it.instance);
      for (const auto& host : cluster.hosts_) {
        if (it.is && host->id != on) continue;
        host->hypervisor->set_disk_fails(it.instance, it.is);
        cluster.check(*host);
      }
    }
    void operator()(const fault::InterruptReplication& it) const {
      cluster.provider(it.host).replication().interrupt_next_step([&cluster = cluster, it] {
        cluster.plan_fault({{}, fault::RestartAgent{it.host, it.restart_after}});
      });
    }
  };
  std::visit(Happen{*this}, fault);
  if (const HostId* const named = host_in(fault)) check(host_of(*named));
}

void Simulator::heal() {
  trace("-- healed");
  cut_.clear();
  links_.repair_all(now());
  ports_.repair_all();
  options_.loss = options_.duplication = options_.straggling = 0;
  for (const InstanceName& name : std::exchange(silenced_, {})) {
    inject(fault::SilenceGuest{name, false});
  }
  for (const InstanceName& name : std::exchange(failing_disks_, {})) {
    inject(fault::FailDisk{name, false});
  }
  for (const auto& host : hosts_) {
    host->drops_replication = false;
    host->hypervisor->replication().set_full(false);
    host->hypervisor->set_space_left(std::nullopt);
    host->hypervisor->set_disk_hangs(false, false);
    host->hypervisor->set_disk_latency({});
    host->hypervisor->replication().interrupt_next_step({});
    for (const Fault& healed : std::vector<Fault>{
             fault::ThawHost{host->id}, fault::FreeDisk{host->id}, fault::SlowDisk{host->id, {}},
             fault::StartHypervisor{host->id}, fault::HangHypervisor{host->id, {}}}) {
      inject(healed);
    }
    host->hypervisor->forget_failures();
    boot(*host);
    host->guard->start();
    start_agent(*host);
    thaw(*host);
  }
}

}  // namespace cierzo::simulation
