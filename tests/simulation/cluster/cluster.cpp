#include "tests/simulation/cluster/cluster.hpp"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "tests/simulation/cluster/cluster_faults.hpp"
#include "tests/simulation/cluster/operator.hpp"
#include "tests/simulation/cluster/replica_checker.hpp"

namespace cierzo::simulation {
namespace {

using namespace std::chrono_literals;

constexpr Duration store_limit = 120s;  // Per change; there may be no quorum for a while.
// A link that a fault has broken just before the end may be noticed late, and cost one sync.
constexpr std::uint64_t late_generations_max = 4;
constexpr unsigned first_note = 100;  // The first number of resources that are only stored.

class RandomRunner {
 public:
  explicit RandomRunner(const RandomRun& random_run)
      : random_run_(random_run), cluster_(counting(random_run.cluster)), operator_(cluster_) {}

  ClusterEnd execute() {
    begin();
    if (good()) inject_faults();
    if (good()) heal_and_check();
    const auto& failures = cluster_.checker().failures();
    end_.failures.insert(end_.failures.end(), failures.begin(), failures.end());
    end_.events = cluster_.events();
    return std::move(end_);
  }

 private:
  ClusterOptions counting(ClusterOptions options) {
    options.checks_releases = true;
    options.on_event = [this](Time, const Event& event) {
      if (event.kind == "mass-failure" && event.message.find("has ended") == std::string::npos)
        ++end_.mass_failures;
      if (event.message.starts_with("promote the replica")) ++end_.promotions;
      if (event.kind == "members") ++end_.members_changed;
      if (event.message.ends_with("is being drained")) ++end_.drained;
      if (event.message.find("confirmed as down") != std::string::npos) ++end_.confirmed;
    };
    return options;
  }
  [[nodiscard]] bool good() {
    return end_.failures.empty() && cluster_.checker().failures().empty();
  }
  void fail(const std::string& what) {
    const auto ms = std::chrono::duration_cast<std::chrono::milliseconds>(cluster_.now()).count();
    end_.failures.push_back(std::to_string(ms) + " ms: " + what);
  }

  void begin() {
    if (!cluster_.run_until([this] { return cluster_.leader().has_value(); }, lead_limit)) {
      return fail("L1: no leader after the start");
    }
    for (const Declared& resource : random_run_.resources) {
      want(resource, true);
      apply(resource, true);
    }
    if (!cluster_.run_until([this] { return as_declared(); }, converge_limit)) not_as_declared();
  }

  void inject_faults() {
    if (random_run_.zones > 0) operator_.assign_zones(random_run_.cluster.hosts, random_run_.zones);
    const Time began = cluster_.now();
    for (const PlannedFault& fault : random_run_.faults) cluster_.plan_fault(fault);
    for (const Change& change : random_run_.changes) {
      cluster_.run_for(change.before);
      make(change);
      if (!good()) return;
      if (catalog_unwritable_) break;
    }
    cluster_.run_for(std::max(began + fault_period + 12s - cluster_.now(), Duration::zero()));
  }

  void make(const Change& change) {
    const std::string path = "/v1/resources/" + name_of(change.resource);
    const auto known = wanted_.find(change.resource.number);
    switch (change.what) {
      case Change::What::note:  // The resource is only stored, never started.
        return apply({first_note + notes_++, 4}, false);
      case Change::What::resize:
        want(change.resource, true);
        return apply(change.resource, true);
      case Change::What::stop:
      case Change::What::start: {
        if (known == wanted_.end()) return;
        const bool start = change.what == Change::What::start;
        want(known->second.first, start);
        ask({{name_of(change.resource)}, start ? Ensure::running : Ensure::stopped, {}},
            [&](HostId at) {
              return cluster_.request(at, "POST", path + (start ? "/start" : "/stop"));
            });
        return;
      }
      case Change::What::remove:
        if (known == wanted_.end()) return;
        wanted_.erase(known);
        return remove(change.resource);
      case Change::What::restore:
        return operator_.restore_a_disk(replicated_instances_of(change.resource));
      case Change::What::drill:
        if (known != wanted_.end() && known->second.second) drill(known->second.first);
        return;
      case Change::What::confirm:
        return operator_.confirm_lost();
      case Change::What::vote:
        return operator_.set_vote(change.host, true);
      case Change::What::no_vote:
        return operator_.set_vote(change.host, false);
      case Change::What::add:
        return operator_.add(change.host);
      case Change::What::replace:
        return operator_.replace(change.host);
      case Change::What::scrap:
        return operator_.scrap(change.host);
      case Change::What::drain:
      case Change::What::undrain:
        // Evacuation may restart any VM.
        for (const auto& [number, want] : wanted_) this->want(want.first, want.second);
        return operator_.drain(change.host, change.what == Change::What::drain);
      case Change::What::witness:
        return operator_.make_witness(change.host);
      case Change::What::timing:
        return operator_.set_timing(change.setting);
    }
  }

  // Additional faults strike between the request and the start of the new VMs.
  void drill(const Declared& resource) {
    want(resource, true);
    const std::set<InstanceName> names =
        resource.shared ? instances_of(resource) : replicated_instances_of(resource);
    if (!operator_.drill(name_of(resource), *names.begin())) return;
    const ClusterOptions& options = random_run_.cluster;
    const Duration period = 6 * (options.hypervisor_call.max + options.sync.max);
    for (const auto& fault : draw_replication_faults(cluster_.random, options.hosts, names, period))
      cluster_.plan_fault(fault);
    cluster_.run_for(period);
  }

  // Records the desired state, and allows one more start of each instance.
  void want(const Declared& resource, bool running) {
    for (const InstanceName& name : instances_of(resource))
      cluster_.checker().may_be_replaced(name);
    wanted_[resource.number] = {resource, running};
  }

  void apply(const Declared& resource, bool running) {
    ask({{name_of(resource)}, running ? Ensure::running : Ensure::stopped, resource.instances},
        [&](HostId at) { return cluster_.apply(at, manifest(resource, running)); });
  }

  void remove(const Declared& resource) {
    ask({{name_of(resource)}, Ensure::absent, {}}, [&](HostId at) {
      return cluster_.request(at, "DELETE", "/v1/resources/" + name_of(resource));
    });
  }

  // Retries the request on random hosts until it is stored.
  void ask(const Promises::Write& write, const Operator::Ask& how) {
    const auto noted = [&](HostId at) {
      if (cluster_.agent(at) != nullptr) cluster_.promises().asked(write);
      return how(at);
    };
    const auto answer = operator_.ask(noted, store_limit);
    // The quorum is gone until the cluster is healed. The request is repeated then.
    if (!answer) catalog_unwritable_ = true;
    if (!answer) return;
    const bool stored = answer->status == 200;
    cluster_.promises().answered(write, stored);
    if (stored) ++end_.acknowledged;
    if (stored || answer->status == 404) return;  // 404: an earlier attempt removed it.
    // A start that would need new disks is refused. Follow the refusal's advice.
    constexpr std::string_view hint = "agentctl host undrain node";
    if (const std::size_t at = answer->body.find(hint); at != std::string::npos) {
      const auto host = std::stoul(answer->body.substr(at + hint.size()));
      operator_.drain(HostId{static_cast<std::uint32_t>(host)}, false);
      return ask(write, how);
    }
    fail("refused: " + answer->body);
  }

  [[nodiscard]] std::string difference() const {
    std::set<InstanceName> running, stopped;
    for (const auto& [number, want] : wanted_) {
      (want.second ? running : stopped).merge(instances_of(want.first));
    }
    return cluster_.difference(running, stopped);
  }
  [[nodiscard]] bool as_declared() {
    return cluster_.leader() && difference().empty() && cluster_.open_work().empty();
  }
  void not_as_declared() {
    fail("not converged: " + difference() + "plan: " + cluster_.open_work());
  }

  [[nodiscard]] bool await_convergence() {
    const Time give_up = cluster_.now() + converge_limit;
    while (!cluster_.run_until([this] { return as_declared(); }, 10s)) {
      if (cluster_.now() >= give_up) return false;
      operator_.abandon_destroyed_disks();
    }
    return true;
  }

  [[nodiscard]] std::ptrdiff_t count_degraded_hosts() const {
    const auto leads = cluster_.leader();
    const Leader* leader = leads ? cluster_.agent(*leads)->leader() : nullptr;
    if (leader == nullptr) return 0;
    return std::ranges::count_if(leader->cluster().hosts,
                                 [](const HostView& host) { return host.degraded.has_value(); });
  }

  void heal_and_check() {
    cluster_.heal();
    const Time healed = cluster_.now();
    if (!cluster_.run_until([this] { return cluster_.leader().has_value(); }, lead_limit)) {
      return fail("L1: no leader after healing");
    }
    if (!operator_.finish())
      return fail("a destroyed host cannot be replaced or removed: " + operator_.refusal());
    // An unanswered request may have taken effect late, so repeat the final state.
    operator_.drain_again();
    for (const auto& [number, want] : wanted_) apply(want.first, want.second);
    for (const Declared& resource : random_run_.resources) {
      if (!wanted_.contains(resource.number)) remove(resource);
    }
    if (!good()) return;
    std::uint64_t generations = 0;
    std::ptrdiff_t degraded_hosts = 0;
    // A fault that has lasted until the healing can be diagnosed just after it. Its host is then
    // evacuated, so the cluster must converge again.
    do {
      if (!await_convergence()) return not_as_declared();
      end_.healed_after = cluster_.now() - healed;
      generations = count_generations(cluster_);
      degraded_hosts = count_degraded_hosts();
      cluster_.run_for(3s);
    } while (end_.healed_after < lead_limit && count_degraded_hosts() > degraded_hosts);
    // The state must be stable, apart from configuring guests that have just booted.
    if (!cluster_.run_until([this] { return as_declared(); }, lead_limit)) return not_as_declared();
    if (count_generations(cluster_) > generations + late_generations_max) {
      fail("replicas keep changing without a fault");
    }
    const std::string left = operator_.could_leave();
    if (!left.empty()) fail("still on a drained host: " + left);
    const std::string repeated = cluster_.checker().started_too_often();
    if (!repeated.empty()) fail(repeated);
  }

  const RandomRun& random_run_;
  ClusterEnd end_;
  Simulator cluster_;
  Operator operator_;
  std::map<unsigned, std::pair<Declared, bool>> wanted_;  // By number; true if it should run.
  unsigned notes_ = 0;
  bool catalog_unwritable_ = false;
};

// The seed's value decides the size, so that any 500 consecutive seeds include a large cluster and
// most clusters are small. Seed 12500 is the first with the largest size.
enum class Size { small, medium, large, largest };
Size size_of(std::uint64_t seed) {
  if (seed % 25'000 == 12'500) return Size::largest;
  if (seed % 500 == 0) return Size::large;
  return seed % 20 == 0 ? Size::medium : Size::small;
}

void draw_cluster(Random& random, RandomRun& random_run) {
  ClusterOptions& cluster = random_run.cluster;
  cluster.guard_or_agent = true;
  const auto pick = [&](unsigned low, unsigned high) {
    return low + static_cast<unsigned>(random.below(high - low + 1));
  };
  unsigned resources = 2, least = 4, most = 8;
  switch (size_of(random_run.seed)) {
    case Size::small:
      cluster.hosts = pick(1, random.chance(0.2) ? 12 : 6);
      cluster.voters = pick(1, std::min(cluster.hosts, 9U));
      break;
    case Size::medium:
      cluster.hosts = pick(13, 50);
      cluster.voters = pick(3, 9);
      resources = 3;
      least = 10;
      most = 50;
      break;
    case Size::large:
      cluster.hosts = pick(100, 300);
      cluster.voters = pick(5, 9);
      resources = 3;
      least = 100;
      most = 150;
      break;
    case Size::largest:
      cluster.hosts = 1000;
      cluster.voters = pick(5, 9);
      resources = 3;
      least = 100;
      most = 200;
      break;
  }
  unsigned instances = 0;
  for (unsigned number = 1; number <= resources; ++number) {
    random_run.resources.push_back({number, pick(least, most)});
    instances += most + 8;  // Includes room for scaling out.
  }
  // All instances must fit on half of the hosts.
  const unsigned each = 4 + 2 * instances / std::max(1U, cluster.hosts);
  cluster.hypervisor.memory_total_kib = each * 1024ULL * 1024;
  cluster.hypervisor.cpus_total = static_cast<int>(each);
  if (random.chance(0.3)) cluster.timing = election::fast_timing();
  if (cluster.seed % 3 == 0) cluster.timing.failover_delay = 5s;
  cluster.hypervisor.boot = random.between(500ms, 4s);
  cluster.hypervisor_call.max = random.between(2ms, 300ms);
  cluster.sync.max = random.between(1ms, 40ms);
  if (random.chance(0.3)) cluster.loss = 0.02;
  if (random.chance(0.3)) cluster.duplication = 0.05;
  if (random.chance(0.3)) cluster.straggling = 0.02;
  cluster.computing_max = random_run.seed % 3 == 0 ? 500ms : 20ms;
}

void draw_changes(Random& random, RandomRun& random_run) {
  using What = Change::What;
  const std::uint64_t count = 4 + random.below(8);
  for (std::uint64_t i = 0; i < count; ++i) {
    Change change;
    change.before = random.between(0ms, 5s);
    change.resource = random_run.resources[random.below(random_run.resources.size())];
    const std::uint64_t which = random.below(10);
    if (which == 6) change.what = What::stop;
    if (which == 7) change.what = What::start;
    if (which == 8) change.what = What::remove;
    if (which == 3) change.what = What::confirm;
    if (which == 4 || which == 5 || which == 9) {
      change.what = What::resize;
      change.resource.instances =
          4 + static_cast<unsigned>(random.below(change.resource.instances + 4));
    }
    random_run.changes.push_back(change);
  }
}

// Either removes votes or destroys one machine. Both together could lose the quorum for good.
void draw_members(Random& random, RandomRun& random_run) {
  using What = Change::What;
  const unsigned hosts = random_run.cluster.hosts;
  random_run.cluster.spare = 1;
  const bool loses = random_run.cluster.voters >= 3 && random.chance(0.6);
  const auto any_host = [&] { return HostId{static_cast<std::uint32_t>(1 + random.below(hosts))}; };
  std::vector<Change> changes;
  for (std::uint64_t i = 1 + random.below(3); i > 0; --i) {
    Change change;
    change.host = any_host();
    change.what = !loses && random.chance(0.4) ? What::no_vote : What::vote;
    changes.push_back(change);
  }
  if (random.chance(0.5)) {
    const HostId spare{hosts + 1};
    changes.insert(changes.begin(), Change{What::add, {}, spare, {}});
    changes.push_back(Change{What::vote, {}, spare, {}});
  }
  if (loses) {
    const What what = random.chance(0.7) ? What::replace : What::scrap;
    const auto at = static_cast<std::ptrdiff_t>(random.below(changes.size() + 1));
    changes.insert(changes.begin() + at, Change{what, {}, any_host(), {}});
  }
  // Interleave them with the other changes, in order.
  auto at = random_run.changes.begin();
  for (Change& change : changes) {
    change.before = random.between(0ms, 3s);
    at += static_cast<std::ptrdiff_t>(
        random.below(static_cast<std::uint64_t>(random_run.changes.end() - at) + 1));
    at = random_run.changes.insert(at, change) + 1;
  }
}

// Drains one host at a time, as an administrator would.
void draw_drains(Random& random, RandomRun& random_run) {
  using What = Change::What;
  std::vector<Change> changes;
  const HostId host{static_cast<std::uint32_t>(1 + random.below(random_run.cluster.hosts))};
  changes.push_back({What::drain, {}, host, random.between(0ms, 5s)});
  if (random.chance(0.5)) changes.push_back({What::undrain, {}, host, random.between(0ms, 10s)});
  auto at = random_run.changes.begin();
  for (const Change& change : changes) {
    at += static_cast<std::ptrdiff_t>(
        random.below(static_cast<std::uint64_t>(random_run.changes.end() - at) + 1));
    at = random_run.changes.insert(at, change) + 1;
  }
}

// Adds timing changes, and attempts to make a host with VMs a witness.
void draw_settings(Random& random, RandomRun& random_run) {
  using What = Change::What;
  static const std::vector<std::pair<std::string, std::string>> settings = {
      {"profile", "fast"},
      {"profile", "default"},
      {"host_lease", "4s"},
      {"leader_lease", "300ms"},
      {"destroy_after", "9s"}};
  std::vector<Change> changes;
  if (random.chance(0.15)) {
    for (std::uint64_t i = 1 + random.below(2); i > 0; --i) {
      changes.push_back(
          {What::timing, {}, {}, random.between(0ms, 3s), settings[random.below(settings.size())]});
    }
  }
  if (random_run.cluster.voters > 2 && random.chance(0.1)) {
    const HostId host{static_cast<std::uint32_t>(1 + random.below(random_run.cluster.voters))};
    changes.push_back({What::witness, {}, host, random.between(0ms, 3s), {}});
  }
  for (const Change& change : changes) {
    const auto at = random.below(random_run.changes.size() + 1);
    random_run.changes.insert(random_run.changes.begin() + static_cast<std::ptrdiff_t>(at), change);
  }
}

// Gives some resources shared disks for the whole run.
void draw_disks(Random& random, RandomRun& random_run) {
  for (Declared& resource : random_run.resources) {
    resource.shared = random.chance(0.3);
    for (Change& change : random_run.changes) {
      if (change.resource.number == resource.number) change.resource.shared = resource.shared;
    }
  }
}

// Enables live migration, with drains and failing migrations.
void draw_migrations(Random& random, RandomRun& random_run) {
  random_run.cluster.migrates = true;
  random_run.cluster.hypervisor.migration = random.between(200ms, 8s);
  for (std::uint64_t i = 1 + random.below(2); i > 0; --i) draw_drains(random, random_run);
  for (std::uint64_t i = random.below(4); i > 0; --i) {
    const HostId host{static_cast<std::uint32_t>(1 + random.below(random_run.cluster.hosts))};
    const fault::FailMigrations fault{host, static_cast<int>(1 + random.below(3)),
                                      random.chance(0.7)};
    random_run.faults.push_back({random.between(0ms, fault_period), fault});
  }
}

// Replicates the disks of the resources that are not shared, and adds the faults of replication.
void draw_replication(Random& random, RandomRun& random_run) {
  using Replicated = Declared::Replicated;
  std::set<InstanceName> names;
  for (Declared& resource : random_run.resources) {
    if (resource.shared) continue;
    const bool all = resource.instances <= 8 && random.chance(0.25);
    resource.replicated = all ? Replicated::all : Replicated::one;
    resource.three_copies = random_run.cluster.hosts >= 5 && !all && random.chance(0.5);
    names.merge(replicated_instances_of(resource));
    for (Change& change : random_run.changes) {
      if (change.resource.number != resource.number) continue;
      change.resource.replicated = resource.replicated;
      change.resource.three_copies = resource.three_copies;
      if (change.what == Change::What::note && random.chance(0.2)) {
        change.what = Change::What::restore;
      }
    }
  }
  if (names.empty()) return;
  ClusterOptions& cluster = random_run.cluster;
  cluster.replicates = true;
  cluster.hypervisor.replica_sync = random.between(200ms, 5s);
  cluster.hypervisor.memory_total_kib *= 2;  // Each replica reserves the memory of its VM.
  for (PlannedFault& fault : draw_replication_faults(random, cluster.hosts, names, fault_period)) {
    random_run.faults.push_back(std::move(fault));
  }
  // The slow replica is dropped after about 17 s. Only a long sync leaves time for other faults.
  if (cluster.hypervisor.replica_sync > 4s)
    random_run.faults.push_back({3s, fault::SlowVmDisks{some_replica, 1500ms}});
}

// Gives the replicated resources standbys, which fail.
void draw_standbys(Random& random, RandomRun& random_run) {
  const auto add_to = [](Declared& resource) {
    resource.standby = resource.replicated != Declared::Replicated::none;
  };
  for (Declared& resource : random_run.resources) add_to(resource);
  for (Change& change : random_run.changes) add_to(change.resource);
  for (std::uint64_t i = random.below(4); i > 0; --i) {
    const HostId host{static_cast<std::uint32_t>(1 + random.below(random_run.cluster.hosts))};
    const fault::FailStandbys fault{host, static_cast<fault::FailStandbys::How>(random.below(3))};
    random_run.faults.push_back({random.between(0ms, fault_period), fault});
  }
}

// One drill comes first, because a cluster with faults refuses most of them.
void draw_drills(Random& random, RandomRun& random_run) {
  for (Change& change : random_run.changes) {
    if (change.what == Change::What::note) change.what = Change::What::drill;
  }
  // All roles of the last resource are stateful, and a drill refuses their local disks.
  const bool may_be_last = random_run.resources.back().replicated != Declared::Replicated::one;
  const Declared& resource = may_be_last && random.chance(0.5) ? random_run.resources.back()
                                                               : random_run.resources.front();
  random_run.changes.insert(random_run.changes.begin(), {Change::What::drill, resource, {}});
}

// Gives the hosts redundant links, which fail.
void draw_links(Random& random, RandomRun& random_run) {
  ClusterOptions& cluster = random_run.cluster;
  cluster.links = random.chance(0.8) ? 2 : 3;
  cluster.replication_link = static_cast<std::uint32_t>(random.below(cluster.links));
  for (PlannedFault& fault : draw_link_faults(random, cluster, fault_period)) {
    random_run.faults.push_back(std::move(fault));
  }
}

}  // namespace

RandomRun cluster_of(std::uint64_t seed) {
  Random random(seed * 2 + 1);
  RandomRun random_run;
  random_run.seed = seed;
  random_run.cluster.seed = seed;
  draw_cluster(random, random_run);
  draw_changes(random, random_run);
  if (random_run.cluster.hosts > 1 && random.chance(0.35)) draw_members(random, random_run);
  random_run.faults = draw_faults(random, random_run);
  if (random_run.cluster.hosts > 2 && random.chance(0.4)) draw_drains(random, random_run);
  draw_disks(random, random_run);
  if (random_run.cluster.hosts > 2 && random.chance(0.6)) draw_migrations(random, random_run);
  Random settings(seed * 2 + 0x7e57);  // Separate, so that it does not affect the other choices.
  draw_settings(settings, random_run);
  const bool can_replicate = random_run.cluster.hosts > 1 && size_of(seed) == Size::small;
  if (can_replicate && settings.chance(0.5)) draw_replication(settings, random_run);
  if (can_replicate && settings.chance(0.3)) draw_links(settings, random_run);
  if (random_run.cluster.replicates && settings.chance(0.5)) draw_standbys(settings, random_run);
  if (random_run.cluster.replicates && settings.chance(0.3)) random_run.zones = 2;
  if (random_run.cluster.replicates && settings.chance(0.5)) draw_drills(settings, random_run);
  return random_run;
}

std::string to_string(const RandomRun& random_run) {
  const auto ms = [](Duration time) {
    return std::to_string(std::chrono::duration_cast<std::chrono::milliseconds>(time).count()) +
           " ms";
  };
  std::string text = "seed " + std::to_string(random_run.seed) + ": " +
                     std::to_string(random_run.cluster.hosts) + " hosts, " +
                     std::to_string(random_run.cluster.voters) + " voters";
  for (const Declared& resource : random_run.resources) {
    text += ", " + name_of(resource) + " of " + std::to_string(resource.instances);
    if (resource.shared) text += " on shared disks";
    if (resource.standby) text += " with standbys and";
    if (resource.replicated != Declared::Replicated::none) {
      text += " with " + std::to_string(replicated_instances_of(resource).size()) + " replicated";
    }
  }
  if (random_run.zones > 0) text += ", with zones";
  if (random_run.cluster.migrates) text += ", with live migration";
  if (random_run.cluster.links > 1)
    text += ", with " + std::to_string(random_run.cluster.links) + " links";
  std::vector<PlannedFault> faults = random_run.faults;
  std::stable_sort(faults.begin(), faults.end(),
                   [](const auto& a, const auto& b) { return a.after < b.after; });
  for (const PlannedFault& planned : faults) {
    text += "\n  " + ms(planned.after) + "  " + to_string(planned.fault);
  }
  constexpr const char* names[] = {"note",  "resize",  "stop",    "start",   "remove", "restore",
                                   "drill", "confirm", "promote", "demote",  "add",    "replace",
                                   "scrap", "drain",   "undrain", "witness", "timing"};
  for (const Change& change : random_run.changes) {
    text += "\n  then after " + ms(change.before) + ": " +
            names[static_cast<std::size_t>(change.what)] + " ";
    if (change.what == Change::What::confirm) {
      text += "the hosts that are down";
    } else if (change.what == Change::What::timing) {
      text += change.setting.first + "=" + change.setting.second;
    } else if (change.what > Change::What::confirm) {
      text += "host " + std::to_string(change.host.value);
    } else {
      text += name_of(change.resource) + " of " + std::to_string(change.resource.instances);
    }
  }
  return text;
}

ClusterEnd run(const RandomRun& random_run) { return RandomRunner(random_run).execute(); }

}  // namespace cierzo::simulation
