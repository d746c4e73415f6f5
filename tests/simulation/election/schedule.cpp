#include "tests/simulation/election/schedule.hpp"

#include <algorithm>
#include <set>

#include "tests/simulation/election/network.hpp"

namespace cierzo::simulation {
namespace {

using namespace election;
using namespace std::chrono_literals;

constexpr Duration faults_end = 25s;
constexpr Duration schedule_length = 30s;
// A lease, the wait of a restarted voter, a few round trips, and the wait for inherited host
// leases. (rule L1: timely election)
constexpr Duration heal_limit = 3s;

Options random_options(std::uint64_t seed, const Mutations& mutations) {
  Random random(seed ^ 0x5eed);
  Options options;
  options.seed = seed;
  options.mutations = mutations;
  options.timing = random.chance(0.15) ? fast_timing() : default_timing();
  const std::uint64_t voters = random.chance(0.5) ? 3 : 1 + random.below(9);
  const std::uint64_t others = random.below(3);
  for (std::uint64_t i = 1; i <= voters + others; ++i) {
    const auto id = static_cast<std::uint32_t>(i);
    options.members.push_back({HostId{id}, "node" + std::to_string(id), true});
  }
  for (std::uint64_t i = 0; i < others; ++i)  // Non-voters can have any ID.
    for (;;) {
      Member& member = options.members[random.below(options.members.size())];
      if (!member.voter) continue;
      member.voter = false;
      break;
    }
  // Half of the clusters have spare machines and change their membership.
  const std::uint64_t spares = random.chance(0.5) ? 1 + random.below(3) : 0;
  for (std::uint64_t i = 0; i < spares; ++i) {
    HostId id{static_cast<std::uint32_t>(options.members.size() + 1)};
    options.members.push_back({id, "node" + std::to_string(id.value), true});
    options.spares.insert(id);
  }
  options.delay_min = 100us;
  options.delay_max = random.chance(0.3) ? Duration{8ms} : Duration{1ms};
  options.sync_max = random.chance(0.3) ? Duration{20ms} : Duration{3ms};
  options.loss = random.chance(0.5) ? 0 : 0.02;
  options.duplication = 0.02;
  options.straggling = 0.01;
  if (seed % 4 == 0) options.reluctant = Random(~seed).next();
  return options;
}

class Schedule {
 public:
  Schedule(std::uint64_t seed, const Mutations& mutations, bool trace)
      : options_(random_options(seed, mutations)),
        sim_(with_trace(options_, trace)),
        random_(seed * 31 + 7),
        timings_(seed * 37 + 5),
        disks_(seed * 41 + 3),
        maintenances_(seed * 43 + 11) {}

  Outcome run() {
    observe();
    start();
    while (sim_.now() < faults_end && sim_.checker.failures().empty()) {
      sim_.run_for(random_.between(5ms, 600ms));
      fault();
      if (disks_.chance(0.2)) stall_disk();
      write();
      if (timings_.chance(0.1)) change_timing();
      // Few hosts are lost during a maintenance, so most schedules have none.
      if (options_.seed % 3 == 0 && maintenances_.chance(0.25)) maintain_network();
      if (!options_.spares.empty() && random_.chance(0.4)) change_members();
      if (!options_.spares.empty() && random_.chance(0.2)) partition_and_exchange();
      restart_some();
    }
    if (sim_.checker.failures().empty()) heal_and_check();
    outcome_.failures = sim_.checker.failures();
    outcome_.events = sim_.events;
    outcome_.leaderless = sim_.leaderless();
    return outcome_;
  }

 private:
  static Options with_trace(Options options, bool trace) {
    options.trace = trace;
    return options;
  }

  void observe() {
    sim_.on_fact = [this](HostId, const Fact& fact) {
      if (std::holds_alternative<WriteCommitted>(fact)) ++outcome_.acknowledged;
      if (std::holds_alternative<HostLost>(fact)) ++outcome_.lost_hosts;
      if (std::holds_alternative<LeaderLeaseBegan>(fact)) ++outcome_.terms;
      if (std::holds_alternative<MembersChanged>(fact)) ++outcome_.members_changed;
    };
  }

  void start() {
    // Use the two extremes of the allowed clock drift.
    for (const Member& member : sim_.members())
      sim_.set_rate(member.id, random_.chance(0.5) ? 4950 : -4950);
    if (random_.chance(0.3)) sim_.set_loss(0.3);  // Until a fault changes it.
    for (const Member& member : sim_.members()) {
      sim_.run_for(random_.between(0ms, 300ms));
      sim_.start_agent(member.id);
    }
  }

  HostId anyone() { return sim_.members()[random_.below(sim_.members().size())].id; }

  // Half of the faults hit the leader.
  HostId victim() {
    const auto leader = sim_.leader();
    return leader && random_.chance(0.5) ? *leader : anyone();
  }

  void fault() {
    const HostId host = victim();
    switch (random_.below(16)) {
      case 0:
      case 1:
        if (!sim_.running(host)) return;
        sim_.kill_agent(host);
        sim_.run_for(random_.chance(0.5) ? Duration{5ms} : random_.between(5ms, 1500ms));
        return sim_.start_agent(host);
      case 2:
        return sim_.kill_agent(host);
      case 3:
        return sim_.power_off(host);
      case 4:
      case 5:
      case 6:
        return random_.chance(0.5) ? sim_.pause_agent(host) : sim_.resume_agent(host);
      case 7:
      case 8:
        return sim_.cut(host, anyone());
      case 9:
        return sim_.cut_both(host, anyone());
      case 10:
        return sim_.isolate(host);
      case 11:
      case 12:
        return sim_.heal_all();
      case 13:
        return sim_.set_loss(random_.chance(0.5) ? 0 : 0.3);
      case 14:
        return random_.chance(0.3) ? lose_disk(host) : stop_and_start(host);
      case 15:
        if (random_.chance(0.5)) return sim_.set_straggling(random_.chance(0.5) ? 0.01 : 0.3);
        return sim_.stop_cleanly(host);
    }
  }

  // Some stalls are longer than Outbox tolerates. None outlasts the faults.
  void stall_disk() {
    const HostId host = sim_.members()[disks_.below(sim_.members().size())].id;
    const Duration length = disks_.between(100ms, disks_.chance(0.2) ? 6000ms : 1500ms);
    if (sim_.now() + length < faults_end) sim_.stall_disk(host, length);
  }

  void stop_and_start(HostId host) {
    if (!sim_.running(host)) return;
    if (random_.chance(0.5)) return sim_.hand_over(host, anyone());
    sim_.release(host);
    sim_.run_for(random_.between(0ms, 50ms));
    sim_.kill_agent(host);
    sim_.start_agent(host);
  }

  // Returns how many voters with disks exceed the quorum. Negative if there are too few.
  int spare_disks(const Members& members) const {
    int spare = 100;
    for (const auto* voters : {&members.present_voters(), &members.former_voters()}) {
      if (voters->empty()) continue;
      const auto with_state = std::count_if(voters->begin(), voters->end(), [&](HostId id) {
        return id != HostId{} && sim_.has_disk(id) && sim_.key(id) == members.key(id);
      });
      spare = std::min(spare,
                       static_cast<int>(with_state) - static_cast<int>(quorum_of(voters->size())));
    }
    return spare;
  }

  // Disk loss must leave a quorum with state in every known membership, as S3 assumes.
  bool may_lose_disk(HostId host) const {
    const auto known = sim_.known_members();
    return sim_.has_disk(host) && std::all_of(known.begin(), known.end(), [&](const auto& members) {
             return spare_disks(members) >= 1;
           });
  }

  void lose_disk(HostId host) {
    if (!may_lose_disk(host)) return;
    sim_.kill_agent(host);
    sim_.lose_disk(host);
    if (random_.chance(0.5)) sim_.start_agent(host);
  }

  // ---- Membership (rule 23: membership changes)

  // Makes a change as an administrator would: adds, removes or replaces a host or a vote.
  void change_members() {
    const auto leader = sim_.leader();
    if (!leader) return;
    std::vector<Member> to;
    for (const Member& member : sim_.node(*leader).members().all())
      if (!member.leaving) to.push_back(member);
    const HostId host = anyone();
    const auto at =
        std::find_if(to.begin(), to.end(), [&](const Member& m) { return m.id == host; });
    if (at == to.end()) {
      const bool votes = random_.chance(0.3);  // Add and admit it in one change.
      to.push_back({host, "node" + std::to_string(host.value), votes, false, "", sim_.key(host)});
    } else if (at->voter) {
      if (random_.chance(0.3) && may_lose_disk(host)) {
        sim_.replace_host(host);
        at->key = sim_.key(host);
        if (random_.chance(0.7)) sim_.start_agent(host);
      } else if (random_.chance(0.3)) {
        to.erase(at);
      } else {
        at->voter = false;
      }
    } else {
      if (random_.chance(0.4)) someone_else_stops_voting(to);
      at->voter = true;
    }
    const HostId asked = random_.chance(0.9) ? *leader : anyone();
    sim_.change_members(asked, std::move(to));
  }

  void someone_else_stops_voting(std::vector<Member>& members) {
    Member& other = members[random_.below(members.size())];
    other.voter = false;
  }

  // Repeatedly partitions the cluster while the leader replaces voters by hosts on its side.
  // (rule 23: membership changes)
  void partition_and_exchange() {
    sim_.heal_all();
    sim_.run_for(random_.between(100ms, 600ms));  // Let the others catch up.
    std::set<HostId> here;
    for (std::uint64_t times = 1 + random_.below(4); times > 0; --times) {
      if (!sim_.run_until([this] { return sim_.leader().has_value(); }, 1s)) break;
      const HostId leader = *sim_.leader();
      // Partitions often recur in the same place.
      if (here.count(leader) == 0 || random_.chance(0.5)) here = half_with(leader);
      partition(here);
      for (std::uint64_t changes = random_.below(3); changes > 0; --changes) {
        sim_.run_for(random_.between(1ms, 8ms));
        exchange_voter(leader, here);
      }
      // Heal between the two writes of a change, or after the other side has elected a leader.
      sim_.run_for(random_.chance(0.5) ? random_.between(1ms, 30ms) : random_.between(600ms, 2s));
      sim_.heal_all();
      if (random_.chance(0.5)) lose_stores_beyond(here);
    }
    sim_.intercept = {};
  }

  // Drops only Stores, like a path with a wrong MTU. The other side votes again but misses writes.
  void lose_stores_beyond(const std::set<HostId>& here) {
    sim_.intercept = [here](HostId, HostId to, const Message& message) {
      return Fate{here.count(to) == 0 && std::holds_alternative<Store>(message.body), {}};
    };
  }

  std::set<HostId> half_with(HostId host) {
    std::set<HostId> half{host};
    for (const Member& member : sim_.members())
      if (random_.chance(0.5)) half.insert(member.id);
    return half;
  }

  // The other hosts stay connected, or are all isolated so that none can lead.
  void partition(const std::set<HostId>& here) {
    const bool scattered = random_.chance(0.5);
    for (const Member& one : sim_.members())
      for (const Member& other : sim_.members())
        if (one.id != other.id && here.count(other.id) == 0 &&
            (scattered || here.count(one.id) > 0))
          sim_.cut_both(one.id, other.id);
  }

  void exchange_voter(HostId leader, const std::set<HostId>& here) {
    if (!sim_.running(leader)) return;
    std::vector<Member> to;
    for (const Member& member : sim_.node(leader).members().all())
      if (!member.leaving) to.push_back(member);
    std::vector<Member*> out, in;
    const bool anybody = random_.chance(0.3);  // Otherwise only unreachable voters.
    for (Member& member : to) {
      const bool hears = here.count(member.id) > 0;
      if (member.voter && member.id != leader && (anybody || !hears)) out.push_back(&member);
      if (!member.voter && hears) in.push_back(&member);
    }
    if (out.empty() || in.empty()) return;
    out[random_.below(out.size())]->voter = false;
    in[random_.below(in.size())]->voter = true;
    sim_.change_members(leader, std::move(to));
  }

  // Registers the keys of replaced machines. Returns true when none is left.
  bool all_keys_known() {
    const auto leader = sim_.leader();
    if (!leader || !sim_.ready(*leader)) return false;
    std::vector<Member> to;
    bool known = true;
    for (const Member& member : sim_.node(*leader).members().all()) {
      if (!member.leaving) to.push_back(member);
      if (!known || member.key == sim_.key(member.id)) continue;
      known = false;
      to.back().key = sim_.key(member.id);
    }
    if (!known) sim_.change_members(*leader, std::move(to));
    return known && !sim_.node(*leader).members().is_changing_voters();
  }

  void restart_some() {
    for (const Member& member : sim_.members()) {
      if (!sim_.running(member.id) && random_.chance(0.2)) sim_.start_agent(member.id);
      if (sim_.is_paused(member.id) && random_.chance(0.2)) sim_.resume_agent(member.id);
    }
  }

  void write() {
    const auto leader = sim_.leader();
    const std::string key = "k" + std::to_string(random_.below(4));
    sim_.write(leader && random_.chance(0.9) ? *leader : anyone(), key);
  }

  // Changes the timing while leases of the previous timing are still valid.
  void change_timing() {
    const auto leader = sim_.leader();
    if (!leader) return;
    Timing timing = timings_.chance(0.5) ? fast_timing() : default_timing();
    timing.leader_lease = timings_.between(timing.leader_lease, 3 * timing.leader_lease / 2);
    timing.host_lease = timings_.between(3 * timing.leader_lease, 5 * timing.leader_lease);
    // The longest so far.
    if (timings_.chance(0.3)) timing.host_lease = default_timing().host_lease;
    sim_.change_timing(*leader, timing);
  }

  // Begins, lengthens, shortens or ends a network maintenance. (rule 34: long leases)
  void maintain_network() {
    const Duration length =
        maintenances_.chance(0.5) ? Duration{0} : maintenances_.between(1s, 12s);
    if (const auto leader = sim_.leader()) sim_.maintain_network(*leader, length);
  }

  // True if all voters that the host knows were replaced while it was away. It then trusts no host,
  // and needs an administrator.
  bool stranded(HostId host, const Members& members) const {
    const auto& voters = members.present_voters();
    return std::none_of(voters.begin(), voters.end(), [&](HostId voter) {
      return sim_.node(host).members().key(voter) == sim_.key(voter);
    });
  }

  bool all_healthy(HostId leader) {
    const Members& members = sim_.node(leader).members();
    for (const HostStatus& status : sim_.node(leader).hosts(sim_.clock(leader))) {
      const bool fine =
          status.liveness == Liveness::online && (!members.is_voter(status.id) || status.has_state);
      if (!fine && !stranded(status.id, members)) return false;
    }
    return !members.is_changing_voters();
  }

  std::string describe_unhealthy_hosts() {
    const auto leader = sim_.leader();
    if (!leader) return "; no leader";
    const Node& node = sim_.node(*leader);
    std::string text = node.members().is_changing_voters() ? "; the members are changing" : "";
    for (const HostStatus& status : node.hosts(sim_.clock(*leader)))
      if (status.liveness != Liveness::online || !status.has_state)
        text +=
            "; " + node.members().name(status.id) +
            (status.liveness == Liveness::online ? " is online without state" : " is not online");
    return text;
  }

  void heal_and_check() {
    sim_.heal_all();
    sim_.cancel_stops();
    sim_.set_loss(0);
    sim_.set_straggling(0);
    for (const Member& member : sim_.members()) {
      // A host that still uses its configuration file may list only removed hosts.
      if (sim_.running(member.id) && sim_.node(member.id).members().version() == Stamp{})
        sim_.kill_agent(member.id);
      sim_.start_agent(member.id);
      sim_.resume_agent(member.id);
    }
    const auto led = [this] {
      const auto leader = sim_.leader();
      return leader && sim_.ready(*leader);
    };
    // A change may have made voters without disks indispensable, so no quorum has state.
    // (rule 22: bootstrap and recovery)
    const auto hopeless = [this] { return spare_disks(sim_.known_members().back()) < 0; };
    if (!sim_.run_until(led, heal_limit)) {
      if (hopeless()) return;
      return sim_.checker.fail(sim_.now(), "L1: no leader " + text(heal_limit) + " after healing");
    }
    for (int i = 0; i < 60 && !all_keys_known(); ++i) sim_.run_for(200ms);
    const auto healthy = [&] { return led() && all_healthy(*sim_.leader()); };
    if (!sim_.run_until(healthy, heal_limit)) {
      if (!led() && hopeless()) return;
      return sim_.checker.fail(
          sim_.now(), "L1: not every host is online with its state" + describe_unhealthy_hosts());
    }
    // A leader lease from before the healing may end during the write, for example after a voter's
    // restart (rule 7: voter restart). Then the next leader must acknowledge a write.
    const auto acknowledged_next = [&] {
      return sim_.run_until(led, heal_limit) && write_is_acknowledged();
    };
    if (!write_is_acknowledged() && !acknowledged_next())
      return sim_.checker.fail(sim_.now(), "L1: a write is not acknowledged");
    sim_.run_for(500ms);  // A lease from before the healing may still end.
    if (!sim_.run_until(led, heal_limit))
      return sim_.checker.fail(sim_.now(), "L1: the leader was lost after healing");
    const HostId leader = *sim_.leader();
    sim_.checker.reads(sim_.now(), leader, sim_.node(leader).committed());
    const std::vector<HostId> voters = sim_.node(leader).members().voters();
    if (sim_.now() < schedule_length) sim_.run_for(schedule_length - sim_.now());
    if (!sim_.run_until(led, heal_limit))
      return sim_.checker.fail(sim_.now(), "L1: no leader at the end");
    // A change of voters from before the healing may still complete and remove the leader.
    // (rule 23: membership changes)
    const bool same_voters = sim_.node(*sim_.leader()).members().voters() == voters;
    if (same_voters && sim_.leader() != leader)
      sim_.checker.fail(sim_.now(), "L1: the leader changed without a fault");
  }

  // May fail if the leader has just met a higher promise, which makes the outcome unknown.
  bool write_is_acknowledged() {
    const auto leader = sim_.leader();
    const std::uint64_t value = leader ? sim_.write(*leader, "k0") : 0;
    return sim_.run_until([&] { return sim_.is_acknowledged(value); }, 500ms);
  }

  Options options_;
  SimulatedNetwork sim_;
  Random random_;
  Random timings_;  // Separate, so that timing changes do not affect the other choices.
  Random disks_;
  Random maintenances_;
  Outcome outcome_;
};

}  // namespace

Outcome run_schedule(std::uint64_t seed, const Mutations& mutations, bool trace) {
  return Schedule(seed, mutations, trace).run();
}

}  // namespace cierzo::simulation
