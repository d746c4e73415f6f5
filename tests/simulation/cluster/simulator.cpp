#include "tests/simulation/cluster/simulator.hpp"

#include <time.h>

#include <algorithm>
#include <cstdio>
#include <utility>

#include "agent/proto/json.hpp"
#include "resources/reconciler/plan.hpp"
#include "tests/simulation/cluster/applied.hpp"
#include "tests/simulation/cluster/replica_checker.hpp"
#include "tests/support/api_messages.hpp"
#include "tests/support/converging.hpp"

namespace cierzo::simulation {
namespace {

using namespace std::chrono_literals;

constexpr Duration poll_interval = 100ms;
constexpr Duration write_every = 500ms;
constexpr Duration check_replicas_every = 250ms;
constexpr Duration check_reasons_every = 10s;
// Hosts that lose power together all become unreachable before the first is lost, unless their last
// messages were delayed.
Duration surely_away_after(const ClusterOptions& options) {
  const bool late = options.straggling > 0 || options.duplication > 0;
  return options.timing.host_lease / 2 + (late ? options.straggle_max : Duration::zero());
}

// Commands are rare, so they are duplicated this many times more often than other messages.
constexpr double commands_again = 10;

// The mutation of rule 16 (resume and incarnations): a new host lease resumes the paused VMs.
void let_run_on(SimulatedGuard& guard, const FakeProvider& hypervisor) {
  for (const auto& [name, copy] : hypervisor.vms()) {
    const guard::Generation stopped = guard.pause_number(name);
    if (stopped != 0) (void)guard.resume(name, stopped);
  }
}

// The mutation of rule 24 (migration switchover): a migrated VM resumes as soon as it has arrived.
void let_arrivals_run(FakeProvider& hypervisor) {
  for (const auto& [name, copy] : hypervisor.vms()) {
    if (copy.arrival == Arrival::whole && !copy.runs) (void)hypervisor.run(name, copy.incarnation);
  }
}

Duration cpu_now() {
  timespec now{};
  clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
  return std::chrono::seconds(now.tv_sec) + std::chrono::nanoseconds(now.tv_nsec);
}

}  // namespace

Simulator::Simulator(ClusterOptions options)
    : random(options.seed),
      options_(std::move(options)),
      ways_([this](HostId from, HostId to) {
        const bool cut = cut_.contains({from, to}) || cut_.contains({to, from});
        const std::uint32_t link = choose_link(links_between(host_of(from), to).up, 0);
        return !cut && links_.works(from, to, link, now()) && host_of(from).agent &&
               host_of(to).agent;
      }),
      checker_(
          options_.hosts + options_.spare,
          [this](HostIndex host) { return hosts_[host]->machine.clock.read(timeline_.now()); }),
      promises_(options_.hosts + options_.spare,
                [this](const std::string& what) { checker_.fail(now(), what); }),
      mass_failure_watch_(options_.hosts + options_.spare, surely_away_after(options_),
                          [this](const std::string& what) { checker_.fail(now(), what); }),
      data_([this](const std::string& what) { checker_.fail(now(), what); }),
      cloud_(
          options_.seed, [this] { return now(); },
          [this](const std::string& what) { checker_.fail(now(), what); }) {
  if (options_.migrates) {
    options_.hypervisor.reach = [this](const std::string& way) {
      const auto to = ways_.reach(way);
      return to ? host_of(*to).hypervisor.get() : nullptr;
    };
  }
  for (std::uint32_t id = 1; id <= options_.hosts + options_.spare; ++id) {
    auto host = std::make_unique<Host>();
    host->id = HostId{id};
    host->index = id - 1;
    host->name = "node" + std::to_string(id);
    host->machine.sync = options_.sync;
    if (options_.skewed_clocks) host->machine.clock.ppm = random.chance(0.5) ? 4950 : -4950;
    FakeConfig hypervisor = options_.hypervisor;
    hypervisor.mutations = options_.mutations;
    if (options_.replicates) {
      hypervisor.reach_replica = std::bind_front(&Simulator::reach_replica, this, std::cref(*host));
    }
    if (options_.make_pool_driver)
      hypervisor.make_pool_driver = std::bind_front(options_.make_pool_driver, host->id);
    host->hypervisor = std::make_unique<FakeProvider>(
        std::move(hypervisor),
        [this, &machine = host->machine] { return machine.vm_time(timeline_.now()); });
    // The guard's delay is bounded on the host's own clock. (rule 14: lost and stopped hosts)
    const Duration latest = options_.guard.max > Duration::zero()
                                ? options_.guard.max
                                : options_.timing.minus_drift(options_.timing.guard_delay);
    host->guard = std::make_unique<SimulatedGuard>(
        timeline_, host->index, host->machine, *host->hypervisor,
        Latency{options_.guard.min, latest}, random, options_.guard_mutations);
    hosts_.push_back(std::move(host));
  }
  for (const auto& host : hosts_) {
    if (host->id.value <= options_.hosts) boot(*host);
  }
}

// Destroy the agents first, because they refer to everything else.
Simulator::~Simulator() {
  for (const auto& host : hosts_) kill_agent(*host);
}

Config Simulator::config(const Host& host) const {
  Config made;
  made.self = host.id;
  made.name = host.name;
  // Configuration files are never updated. Each lists the initial machines and its own.
  for (const auto& other : hosts_) {
    if (other->id.value > options_.hosts && other->id != host.id) continue;
    made.hosts.push_back({other->id, other->name, other->name,
                          key(other->id, other->id == host.id ? host.machines : 1),
                          other->id.value <= options_.voters});
    for (std::uint32_t link = 1; link < options_.links; ++link) {
      made.hosts.back().address = SimulatedLinks::address(other->id, 0);
      made.hosts.back().more_addresses.push_back(SimulatedLinks::address(other->id, link));
    }
    if (options_.fences.contains(other->id)) {
      made.hosts.back().fence = FenceDevice{"fence_fake", {{"plug", other->name}}};
    }
  }
  made.networks = {{"lan", "10.0.0.0/8", "br0", "", {}}};
  made.timing = options_.timing;
  made.types = options_.types;
  made.replication_link = options_.replication_link;
  made.retention_min_free = options_.retention.min_free;
  made.policy_defaults.retention_period = options_.retention.period;
  made.policy_defaults.mass_failure_share = options_.mass_failure_share;
  made.policy_defaults.hung_disk_timeout = simulated_hung_disk_timeout;
  return made;
}

// Returns a fake key with the real length of 40 characters.
std::string Simulator::key(HostId host, unsigned machine) {
  std::string text = "host-" + std::to_string(host.value) + "-machine-" + std::to_string(machine);
  text.resize(40, 'x');
  return text;
}

std::vector<unsigned> Simulator::machines_of(const election::Members& members) const {
  std::vector<unsigned> known;
  for (const auto& host : hosts_) {
    unsigned machine = members.is_member(host->id) ? host->machines : 0;
    while (machine > 0 && members.key(host->id) != key(host->id, machine)) --machine;
    known.push_back(machine);
  }
  return known;
}

// ---- Time

void Simulator::step() {
  const HostIndex host = *timeline_.next(Time::max());
  const Duration began = options_.measure_cpu ? cpu_now() : Duration{};
  timeline_.step();
  if (options_.measure_cpu) hosts_[host]->traffic.cpu += cpu_now() - began;
  check(*hosts_[host]);
}

void Simulator::check(Host& host) {
  forward_events(host);
  if (has(options_.mutations, Mutation::rule_16)) let_run_on(*host.guard, *host.hypervisor);
  if (!options_.arrivals_wait) let_arrivals_run(*host.hypervisor);
  ClusterChecker::HostSnapshot snapshot;
  snapshot.host = host.index;
  snapshot.hypervisor = host.hypervisor.get();
  if (host.agent) {
    const election::Node& node = host.agent->node();
    snapshot.leader_lease_until = node.leader_lease_until();
    snapshot.cluster = &node.record().cluster;
    const Time clock = host.machine.clock.read(now());
    promises_.host_lease(now(), host.index, now() + (node.deadline() - clock));
    if (node.is_ready_to_lead(clock)) promises_.acts(host.index, node.committed());
    if (node.is_ready_to_lead(clock) && host.agent->leader() != nullptr)
      check_reasons(*host.agent->leader());
    if (options_.checks_releases && node.is_ready_to_lead(clock)) check_releases(node.committed());
    if (options_.replicates && options_.checks_replicas && node.is_ready_to_lead(clock) &&
        host.agent->leader() != nullptr && now() - replicas_checked_ >= check_replicas_every) {
      replicas_checked_ = now();
      const std::string unsafe = find_unsafe_replica(*this, *host.agent->leader());
      if (!unsafe.empty()) checker_.fail(now(), unsafe);
    }
  }
  checker_.after(now(), snapshot);
  const bool changed =
      std::exchange(host.changes, host.hypervisor->changes()) != host.hypervisor->changes();
  if (changed && options_.checks_disks) promises_.check(now(), host.index, *host.hypervisor);
  const FakeCloud::Gateway* gateway = host.guard->gateway;
  const std::size_t peers = gateway ? gateway->peers.size() : 0;
  if ((std::exchange(host.peers, peers) != peers || changed) && cloud_.launches() > 0)
    check_cloud();
  if (!host.machine.frozen && (changed || now() - host.written >= write_every)) {
    host.written = now();
    data_.check(now(), host.index, *host.hypervisor);
  }
  if (now() - copies_checked_ >= std::chrono::seconds(1)) {
    copies_checked_ = now();
    std::vector<FakeProvider*> all;
    for (const auto& other : hosts_) {
      if (other->hypervisor) all.push_back(&*other->hypervisor);
    }
    data_.check_last_copies(now(), options_.retention.period, all);
  }
}

// A released VM has a record that names its host. (rule 35: release from self-fencing)
void Simulator::check_releases(const election::Catalog& catalog) {
  if (now() - releases_checked_ < std::chrono::milliseconds(100)) return;
  releases_checked_ = now();
  for (const auto& host : hosts_) {
    if (!host->up) continue;
    for (const auto& [name, vm] : host->hypervisor->vms()) {
      if (host->guard->guarding(name) != Guarding::released) continue;
      std::string error;
      const auto record = decode_record<ReleaseRecord>(
          value_or(catalog.entries, release_prefix + name.value), error);
      if (!record || record->host != host->id)
        checker_.fail(now(), "rule 35: " + name.value + " is released without a record");
    }
  }
}

void Simulator::check_cloud() {
  const auto counts = [this](HostId id) {
    return !host_of(id).machine.frozen && now() >= host_of(id).counts_from;
  };
  cloud_.check(counts, [&](const InstanceName& name) {
    return std::ranges::any_of(hosts_, [&](const auto& host) {
      const auto vms = host->hypervisor->vms();
      const auto vm = vms.find(name);
      return counts(host->id) && vm != vms.end() && vm->second.runs;
    });
  });
}

void Simulator::check_reasons(const Leader& leader) {
  if (now() - reasons_checked_ < check_reasons_every) return;
  if (WorkScope::on_entry != nullptr) return;  // This plan would run into the injected bugs.
  reasons_checked_ = now();
  std::map<ResourceName, int> found;
  const ClusterState current = leader.cluster();
  for (const ResourceStatus& resource : cierzo::status(current, cierzo::plan(current))) {
    if (!test::converges_without_reason(resource)) continue;
    found[resource.name] = without_reason_[resource.name] + 1;
    if (found[resource.name] != 4) continue;
    checker_.fail(now(), resource.name.value + " has been converging for 30 s without a reason");
  }
  without_reason_ = std::move(found);
}

std::optional<DiskRecord> Simulator::disk_record(const InstanceName& name) const {
  const auto leads = leader();
  const Leader* leading = leads ? agent(*leads)->leader() : nullptr;
  if (leading == nullptr) return std::nullopt;
  const auto& records = leading->desired().disk_records();
  const auto record = records.find(name);
  return record == records.end() ? std::nullopt : std::optional(record->second);
}

// True when every catalog that may become the leader's has the instance's data on that host.
bool Simulator::is_recorded(const InstanceName& name, HostId host) const {
  const auto record = disk_record(name);
  return record && record->host == host && !record->abandoned;
}

std::optional<HostId> Simulator::host_of_vm(const InstanceName& name) const {
  std::optional<HostId> found;
  for (const auto& host : hosts_) {
    const auto vms = host->hypervisor->vms();
    const auto vm = vms.find(name);
    if (vm != vms.end() && (!found || vm->second.runs)) found = host->id;
  }
  return found;
}

void Simulator::forward_events(Host& host) {
  const bool has_listener = options_.on_event || options_.trace;
  if (!has_listener || !host.agent || host.agent->events().last() == host.forwarded) return;
  for (const Event& event : host.agent->events().own(host.forwarded)) {
    trace(host.name + ": " + event.message);
    if (options_.on_event) options_.on_event(now(), event);
  }
  host.forwarded = host.agent->events().last();
}

void Simulator::run_for(Duration length) {
  const Time end = now() + length;
  while (timeline_.next(end)) step();
  timeline_.skip_to(end);
}

bool Simulator::run_until(const std::function<bool()>& condition, Duration limit) {
  const Time end = now() + limit;
  while (!condition()) {
    if (now() >= end) return false;
    run_for(std::min(poll_interval, end - now()));
  }
  return true;
}

// ---- Network

// The link is a connection between two hypervisors, so it needs no agent.
FakeProvider* Simulator::reach_replica(const Host& from, const std::string& address) {
  const auto [id, link] = SimulatedLinks::parse(address);
  const Host& to = host_of(id);
  const bool cut = cut_.contains({from.id, to.id}) || cut_.contains({to.id, from.id}) ||
                   from.drops_replication || to.drops_replication ||
                   !links_.works(from.id, id, link, now());
  return cut || !to.up || to.machine.frozen ? nullptr : to.hypervisor.get();
}

bool Simulator::send(Host& from, HostId to, const PeerMessage& message) {
  if (to.value == 0 || to.value > hosts_.size()) return false;
  ++from.traffic.sent;
  if (options_.on_message) options_.on_message(from.id, to, message);
  if (const auto* command = std::get_if<Command>(&message)) {
    mass_failure_watch_.ordered(now(), *command);
    promises_.ordered(*command);
  }
  if (cut_.contains({from.id, to})) return true;
  const auto passes = [&](std::uint32_t link) {
    return links_.works(from.id, to, link, now()) &&
           (link > 0 || ports_.carry_message(from.id, to, message, now()));
  };
  if (to == from.id || options_.links == 1) {
    if (to == from.id || passes(0)) transmit(from.id, to, message, 0);
    return true;
  }
  const std::vector<bool> up = links_between(from, to).up;
  const std::uint64_t copy_id = up.size() > 1 ? redundancy(from, to).on_send(message) : 0;
  for (std::uint32_t link = 0; link < up.size(); ++link) {
    const bool is_used = copy_id != 0 || link == choose_link(up, 0);
    if (is_used && passes(link)) transmit(from.id, to, message, copy_id);
  }
  return true;
}

LinkRedundancy& Simulator::redundancy(Host& host, HostId peer) {
  // Each run of an agent needs IDs of its own.
  const auto seed = static_cast<std::uint64_t>(now().count()) * 2;
  return host.redundancy.try_emplace(peer, seed).first->second;
}

PeerLinks Simulator::links_between(const Host& from, HostId to) const {
  const auto known = from.links.find(to);
  const bool answers = host_of(to).agent && !cut_.contains({from.id, to});
  PeerLinks made{to};
  for (std::uint32_t link = 0; link < (known == from.links.end() ? 1 : known->second); ++link) {
    made.up.push_back(answers && links_.seems_up(from.id, to, link, now()));
  }
  return made;
}

// Sends over one link. Each copy of a message is lost, delayed or duplicated by itself.
void Simulator::transmit(HostId from, HostId to, const PeerMessage& message,
                         std::uint64_t copy_id) {
  // Events and surveys use no random numbers, so that their number does not change the schedule.
  if (std::holds_alternative<ReplicatedEvents>(message) ||
      std::holds_alternative<ReachMessage>(message))
    return deliver(from, to, message, copy_id, options_.network.max);
  Duration delay{};
  if (to != from) {
    if (options_.loss > 0 && random.chance(options_.loss)) return;
    const bool few = std::holds_alternative<Command>(message);
    if (options_.duplication > 0 &&
        random.chance(options_.duplication * (few ? commands_again : 1))) {
      // It has no copy ID and so is delivered, because safety must not rely on that filter.
      deliver(from, to, message, 0, random.between(options_.network.min, options_.straggle_max));
    }
    const bool straggles = options_.straggling > 0 && random.chance(options_.straggling);
    delay = random.between(options_.network.min,
                           straggles ? options_.straggle_max : options_.network.max);
    if (options_.takes_longer) delay += options_.takes_longer(message);
  }
  deliver(from, to, message, copy_id, delay);
}

void Simulator::deliver(HostId from, HostId to, const PeerMessage& message, std::uint64_t copy_id,
                        Duration delay) {
  Host& receiver = host_of(to);
  timeline_.at(
      now() + delay, receiver.index,
      [this, &receiver, from, copy_id, machine = host_of(from).machines,
       message = std::make_shared<PeerMessage>(message)] {
        if (!receiver.agent) return;
        // The receiver accepts only the machine whose key it lists.
        if (from != receiver.id && receiver.accepted_machines[from.value - 1] != machine) return;
        const auto process = receiver.process;
        const auto receive = [this, &receiver, from, copy_id, message] {
          if (options_.links > 1 && !redundancy(receiver, from).on_receive(*message, copy_id))
            return;
          ++receiver.traffic.received;
          receiver.environment->note_use(from);
          const auto* parsed = std::get_if<election::Message>(message.get());
          // Heartbeats of another cluster do not count. (rule 22: bootstrap and recovery)
          if (parsed != nullptr && std::holds_alternative<election::Heartbeat>(parsed->body) &&
              parsed->cluster == receiver.agent->node().record().cluster) {
            promises_.saw_heartbeat(receiver.index,
                                    std::get<election::Heartbeat>(parsed->body).term);
          }
          if (const auto* job = std::get_if<JobMessage>(message.get()); job && options_.run_task)
            options_.run_task(receiver.id, from, *job);
          receiver.agent->received(from, std::move(*message));
        };
        if (process->frozen) {
          process->waiting.push_back(receive);
        } else {
          receive();
        }
      });
}

// ---- Requests

Simulator::Reply Simulator::request(HostId at, const std::string& method, const std::string& target,
                                    const std::string& body) {
  auto reply = std::make_shared<std::optional<api::ApiResponse>>();
  Host& host = host_of(at);
  if (!host.agent) return reply;
  constexpr std::string_view resources = "/v1/resources/";
  if (target.starts_with(resources)) {
    const std::string resource =
        target.substr(0, target.find_first_of("/?", resources.size())).substr(resources.size());
    if (method == "DELETE") {
      for (const InstanceName& name : ever_declared_[resource]) {
        data_.excuse(name);
        if (target.ends_with("purge=true")) data_.purge(name);
      }
      if (!declared_[resource].empty()) last_deleted_[resource] = declared_[resource];
      declare(resource, {});
    } else if (target.ends_with("/undelete") && declared_[resource].empty()) {
      for (const InstanceName& name : last_deleted_[resource]) {
        checker_.may_be_replaced(name);
        data_.withdraw_excuse(name);
      }
      declare(resource, last_deleted_[resource]);
    }
  }
  if (method == "DELETE" && target.starts_with("/v1/disks/"))
    data_.purge({target.substr(target.find('=') + 1)});  // Its only parameter is the instance.
  const auto allow_other_disk = [this](const InstanceName& name) {
    data_.excuse(name);
    checker_.may_be_replaced(name);
    promises_.undeclared({name});
    promises_.declared({name});
  };
  if (target == "/v1/disks/abandon" || target == "/v1/disks/restore" ||
      target == "/v1/disks/promote") {
    allow_other_disk(
        {std::get<api::DiskRequest>(api::from_json<api::DiskRequest>(body)).instance()});
  }
  if (target.starts_with(resources) && target.ends_with("/reimage")) {
    const auto reset = std::get<api::ReimageRequest>(api::from_json<api::ReimageRequest>(body));
    const std::string lab = target.substr(0, target.rfind('/')).substr(resources.size());
    for (const InstanceName& name : ever_declared_[lab]) {
      if (name.value.ends_with("-" + reset.seats(0))) allow_other_disk(name);
    }
  }
  if (target == "/v1/hosts/confirm-lost") {
    if (const auto parsed = api::from_json<api::ConfirmRequest>(body);
        const auto* request = std::get_if<api::ConfirmRequest>(&parsed))
      note_confirmed(test::texts(request->hosts()));
  }
  if (target == "/v1/cluster/recover") {
    if (const auto parsed = api::from_json<api::RecoverRequest>(body);
        const auto* request = std::get_if<api::RecoverRequest>(&parsed))
      note_confirmed(test::texts(request->lost()));
  }
  timeline_.at(now(), host.index, [&host, reply, request = api::ApiRequest{method, target, body}] {
    if (!host.agent) return;
    host.agent->request(request, [reply](const api::ApiResponse& answer) {
      if (!*reply) *reply = answer;
    });
  });
  return reply;
}

// Counts the hosts as confirmed even without a reply, because the request may have been stored.
void Simulator::note_confirmed(const std::vector<std::string>& names) {
  for (const std::string& name : names) {
    for (const auto& host : hosts_) {
      if (host->name == name && !host->up) mass_failure_watch_.confirmed(host->index);
    }
  }
}

// Updates the checkers: disks of undeclared instances may be removed, and redeclared ones start
// empty.
void Simulator::declare(const std::string& resource, const std::set<InstanceName>& instances) {
  std::set<InstanceName> gone = std::exchange(declared_[resource], instances);
  for (const InstanceName& name : instances) gone.erase(name);
  ever_declared_[resource].insert(instances.begin(), instances.end());
  promises_.declared(instances);
  promises_.undeclared(gone);
  for (const InstanceName& name : gone) data_.scale_in(name);
  mass_failure_watch_.undeclared(gone);
}

Simulator::Reply Simulator::scale(HostId at, const std::string& resource,
                                  const api::ScaleRequest& wanted) {
  std::set<InstanceName> names = declared_[resource];
  for (const auto& [role, number] : wanted.roles()) {
    const std::string prefix = resource + "-" + role + "-";
    std::erase_if(names, [&](const InstanceName& name) { return name.value.starts_with(prefix); });
    for (int i = 1; i <= number; ++i) names.insert({prefix + std::to_string(i)});
  }
  for (const InstanceName& name : names) {  // A returning instance starts once more.
    if (!declared_[resource].contains(name)) checker_.may_be_replaced(name);
  }
  declare(resource, names);
  api::ScaleRequest confirmed = wanted;
  confirmed.set_confirm(true);
  return request(at, "POST", "/v1/resources/" + resource + "/scale", api::to_json(confirmed));
}

Simulator::Reply Simulator::apply(HostId at, const std::string& manifest, const std::string& to) {
  return apply(at, applied(manifest), to);
}

Simulator::Reply Simulator::apply(HostId at, const Applied& asked, const std::string& to) {
  if (to == "/v1/apply") {
    for (const auto& [resource, names] : asked.declared) declare(resource, names);
    data_.protect(asked.stateful);
    promises_.undeclared(asked.autoscaled);
  }
  for (const std::string& error : asked.errors) checker_.fail(now(), "manifest: " + error);
  return request(at, "POST", to, asked.body);
}

Simulator::Reply Simulator::add_cloud(HostId at, Duration timeout, const std::string& name,
                                      const std::string& gateway) {
  api::CloudRequest asked;
  api::CloudRow& row = *asked.mutable_cloud();
  row.set_name(name);
  if (!gateway.empty()) row.add_gateways(gateway);
  row.set_timeout_seconds(std::chrono::duration<double>(timeout).count());
  if (name == "uni") {
    row.set_provider("openstack");
    row.set_endpoint("https://uni:5000/v3");
    row.add_networks("net-a");
    asked.set_application_credential_id("the-credential-id");
    asked.set_application_credential_secret("the-credential-secret");
  } else {
    row.set_region("eu-west-1");
    row.add_subnets("subnet-a");
    row.add_subnets("subnet-b");
    row.set_security_group("sg-1");
    asked.set_access_key_id("the-key-id");
    asked.set_secret_access_key("the-secret-key");
  }
  return request(at, "POST", "/v1/clouds", api::to_json(asked));
}

// ---- Looking

std::optional<HostId> Simulator::leader() const {
  for (const auto& host : hosts_) {
    if (host->agent && host->agent->node().is_ready_to_lead(host->machine.clock.read(now())))
      return host->id;
  }
  return std::nullopt;
}

std::string Simulator::open_work() {
  if (!options_.replicates) return open_plan();
  const std::string planned = open_plan(ReasonCode::replica_missing);
  if (!planned.empty()) return planned;
  const std::string missing = find_missing_redundancy(*this) + find_wrong_standbys(*this);
  return missing.empty() ? missing : missing + open_plan();
}

std::string Simulator::open_plan(std::optional<ReasonCode> except) const {
  const auto leads = leader();
  const Leader* leader = leads ? agent(*leads)->leader() : nullptr;
  if (leader == nullptr) return "no leader";
  const Plan open = plan(leader->cluster());
  std::string text;
  for (const Action& action : open.actions) {
    text += to_string(action, hosts_[action.on.value - 1]->name) + "; ";
  }
  for (const Blocked& blocked : open.blocked) {
    if (blocked.reason.code == except) continue;
    text += blocked.instance.value + " waits: " + blocked.reason.text + "; ";
  }
  return text;
}

std::string Simulator::difference(const std::set<InstanceName>& running,
                                  const std::set<InstanceName>& stopped) const {
  std::map<InstanceName, std::vector<HostIndex>> copies, disks;
  std::set<InstanceName> shared;  // The instances with shared disks.
  std::string text;
  for (const auto& host : hosts_) {
    if (!host->up) continue;
    for (const auto& [name, vm] : host->hypervisor->vms()) {
      copies[name].push_back(host->index);
      if (vm.disk == 0) shared.insert(name);
      if (!vm.runs) text += name.value + " is paused on " + host->name + "; ";
    }
    for (const auto& [name, number] : host->hypervisor->overlays()) {
      disks[name].push_back(host->index);
    }
  }
  const auto differs = [&](const InstanceName& name, const char* what) {
    text += name.value + ": " + std::to_string(copies[name].size()) + " VMs, " +
            std::to_string(disks[name].size()) + " disks, " + what + "; ";
  };
  for (const InstanceName& name : running) {
    const bool has_disk = shared.contains(name) || disks[name] == copies[name];
    if (copies[name].size() != 1 || !has_disk) differs(name, "should run once");
  }
  for (const InstanceName& name : stopped) {
    if (!copies[name].empty()) differs(name, "should be stopped");
  }
  for (const auto& [name, where] : std::map(copies)) {
    if (!running.contains(name) && !stopped.contains(name)) differs(name, "should not exist");
  }
  for (const auto& [name, where] : disks) {
    if (running.contains(name) || stopped.contains(name) || copies.contains(name)) continue;
    text += name.value + ": a disk is left; ";
  }
  return text;
}

}  // namespace cierzo::simulation
