#include "tests/simulation/cluster/recovery.hpp"

#include <algorithm>
#include <utility>

#include "agent/proto/json.hpp"
#include "tests/simulation/cluster/operator.hpp"
#include "tests/support/api_messages.hpp"

namespace cierzo::simulation {
namespace {

using namespace std::chrono_literals;

constexpr Duration recovery_fault_period = 12s;  // How long the faults last.
constexpr Duration recover_limit = 60s;
constexpr Duration recovery_store_limit = 60s;
constexpr Duration join_time = 10s;  // A booted host needs a host lease and a call to join.

class RecoveryRun {
 public:
  explicit RecoveryRun(const Recovery& recovery)
      : recovery_(recovery), cluster_(recovery.cluster), operator_(cluster_) {}

  RecoveryEnd execute() {
    begin();
    if (good()) lose_voters();
    if (good()) recover();
    if (good()) come_back();
    if (good()) check();
    const auto& failures = cluster_.checker().failures();
    end_.failures.insert(end_.failures.end(), failures.begin(), failures.end());
    end_.events = cluster_.events();
    return std::move(end_);
  }

 private:
  [[nodiscard]] bool good() {
    return end_.failures.empty() && cluster_.checker().failures().empty();
  }
  void fail(const std::string& what) {
    const auto ms = std::chrono::duration_cast<std::chrono::milliseconds>(cluster_.now()).count();
    end_.failures.push_back(std::to_string(ms) + " ms: " + what);
  }
  void must_lead(const std::string& when) {
    const auto leads = [this] { return cluster_.leader().has_value(); };
    if (!cluster_.run_until(leads, lead_limit)) fail("L1: no leader in " + when);
  }
  void apply(const Declared& resource) {
    const auto answer = operator_.ask(
        [&](HostId at) { return cluster_.apply(at, manifest(resource)); }, recovery_store_limit);
    if (!answer) return fail("cannot store " + cierzo::simulation::name_of(resource));
    if (answer->status != 200) fail("refused: " + answer->body);
  }
  void must_be_as_declared(const std::set<InstanceName>& running) {
    const auto is_so = [&] {
      return cluster_.leader() && cluster_.difference(running, {}).empty() &&
             cluster_.open_work().empty();
    };
    for (const Time give_up = cluster_.now() + converge_limit; cluster_.now() < give_up;) {
      if (cluster_.run_until(is_so, 10s)) return;
      operator_.abandon_destroyed_disks();
    }
    fail("not converged: " + cluster_.difference(running, {}) + "plan: " + cluster_.open_work());
  }

  void begin() {
    must_lead("the new cluster");
    if (good()) apply(recovery_.old);
    if (good()) must_be_as_declared(instances_of(recovery_.old));
  }

  void lose_voters() {
    (void)cluster_.apply(cluster_.leader().value_or(recovery_.survivor), manifest(recovery_.late));
    cluster_.run_for(recovery_.late_by);
    for (const LostVoter& lost : recovery_.lost) {
      if (lost.back == LostVoter::Back::without_state) {
        cluster_.inject(fault::LoseDisks{lost.host});
      } else {
        cluster_.inject(fault::PowerCut{lost.host});
      }
      cluster_.scrap(lost.host);
    }
    for (const PlannedFault& fault : recovery_.faults) cluster_.plan_fault(fault);
  }

  // Retries the recovery on the surviving voter until that has a new cluster ID.
  void recover() {
    api::RecoverRequest request;
    for (const LostVoter& lost : recovery_.lost) request.add_lost(node_name(lost.host));
    const std::string former = cluster_of(recovery_.survivor);
    const Time give_up = cluster_.now() + recover_limit;
    std::string said = "no answer";
    while (cluster_.now() < give_up) {
      // systemd would restart a killed agent.
      cluster_.inject(fault::StartAgent{recovery_.survivor});
      const auto reply = cluster_.request(recovery_.survivor, "POST", "/v1/cluster/recover",
                                          api::to_json(request));
      (void)cluster_.run_until([&] { return reply->has_value(); }, 3s);
      const std::string cluster = cluster_of(recovery_.survivor);
      if (!cluster.empty() && !former.empty() && cluster != former) {
        cluster_.run_for(recovery_fault_period);
        return;
      }
      if (reply->has_value()) said = (**reply).body;
      cluster_.run_for(500ms);
    }
    fail("not recovered: " + said);
  }
  [[nodiscard]] std::string cluster_of(HostId host) const {
    const Agent* agent = cluster_.agent(host);
    return agent == nullptr ? std::string() : agent->node().record().cluster;
  }

  void come_back() {
    cluster_.heal();  // The lost voters stay off.
    healed_ = cluster_.now();
    must_lead("the recovered cluster");
    for (const LostVoter& lost : recovery_.lost) {
      if (lost.back == LostVoter::Back::never || !good()) continue;
      cluster_.scrap(lost.host, false);
      cluster_.inject(fault::Boot{lost.host});
      cluster_.run_for(join_time);
    }
  }

  void check() {
    for (const Declared& resource : {recovery_.old, recovery_.late}) apply(resource);
    std::set<InstanceName> running = instances_of(recovery_.old);
    running.merge(instances_of(recovery_.late));
    if (good()) must_be_as_declared(running);
    end_.healed_after = cluster_.now() - healed_;
    const std::string cluster = cluster_of(recovery_.survivor);
    for (std::uint32_t id = 1; id <= cluster_.hosts(); ++id) {
      if (cluster_.is_up(HostId{id}) && cluster_of(HostId{id}) != cluster)
        fail(node_name(HostId{id}) + " has not joined the recovered cluster");
    }
  }

  const Recovery& recovery_;
  RecoveryEnd end_;
  Simulator cluster_;
  Operator operator_;
  Time healed_{};
};

}  // namespace

void add_passing_fault(Random& random, HostId host, Duration period,
                       std::vector<PlannedFault>& faults) {
  const Duration at = random.between(0ms, period);
  const Duration until = at + random.between(5ms, 4s);
  const auto add = [&](Fault begins, Fault ends) {
    faults.push_back({at, std::move(begins)});
    faults.push_back({until, std::move(ends)});
  };
  switch (random.below(8)) {
    case 0:
      return faults.push_back({at, fault::RestartAgent{host, random.between(5ms, 700ms)}});
    case 1:
      return add(fault::PowerCut{host}, fault::Boot{host});
    case 2:
      return add(fault::Isolate{host}, fault::Heal{});
    case 3:
      return add(fault::Freeze{host}, fault::Thaw{host});
    case 4:
      return add(fault::FreezeHost{host}, fault::ThawHost{host});
    case 5:
      return add(fault::StopHypervisor{host}, fault::StartHypervisor{host});
    case 6:
      return add(fault::Lose{0.3}, fault::Lose{0.01});
    default:
      return faults.push_back({at, fault::HangHypervisor{host, until - at}});
  }
}

Recovery recovery_of(std::uint64_t seed) {
  Random random(seed * 2 + 1);
  const auto pick = [&](unsigned low, unsigned high) {
    return low + static_cast<unsigned>(random.below(high - low + 1));
  };
  Recovery recovery;
  recovery.seed = recovery.cluster.seed = seed;
  ClusterOptions& cluster = recovery.cluster;
  cluster.guard_or_agent = true;
  cluster.hosts = pick(2, 7);
  cluster.voters = pick(2, std::min(cluster.hosts, 5U));
  if (random.chance(0.3)) cluster.timing = election::fast_timing();
  cluster.hypervisor.boot = random.between(500ms, 4s);
  cluster.hypervisor_call.max = random.between(2ms, 300ms);
  cluster.sync.max = random.between(1ms, 40ms);
  if (random.chance(0.3)) cluster.loss = 0.02;
  if (random.chance(0.3)) cluster.duplication = 0.05;
  if (random.chance(0.3)) cluster.straggling = 0.02;
  recovery.old = {1, pick(4, 8)};
  recovery.late = {2, pick(4, 6)};
  recovery.late_by = random.chance(0.5) ? random.between(0ms, 100ms) : random.between(0ms, 8s);

  std::vector<HostId> voters;
  for (std::uint32_t id = 1; id <= cluster.voters; ++id) voters.push_back(HostId{id});
  for (std::size_t i = voters.size(); i > 1; --i) std::swap(voters[i - 1], voters[random.below(i)]);
  const unsigned fewest =
      cluster.voters - static_cast<unsigned>(election::quorum_of(cluster.voters)) + 1;
  for (unsigned left = pick(fewest, cluster.voters - 1); left > 0; --left) {
    recovery.lost.push_back({voters.back(), static_cast<LostVoter::Back>(random.below(3))});
    voters.pop_back();
  }
  recovery.survivor = voters.front();
  std::vector<HostId> others = voters;
  for (std::uint32_t id = cluster.voters + 1; id <= cluster.hosts; ++id)
    others.push_back(HostId{id});
  for (std::uint64_t i = random.below(7); i > 0; --i) {
    add_passing_fault(random, others[random.below(others.size())], recovery_fault_period,
                      recovery.faults);
  }
  if (random.chance(0.4)) {
    cluster.replicates = true;
    cluster.hypervisor.memory_total_kib *= 2;
    recovery.old.replicated = recovery.late.replicated = Declared::Replicated::one;
  }
  return recovery;
}

std::string to_string(const Recovery& recovery) {
  constexpr const char* backs[] = {"gone for good", "back without its state",
                                   "back with its state"};
  std::string text = "seed " + std::to_string(recovery.seed) + ": " +
                     std::to_string(recovery.cluster.hosts) + " hosts, " +
                     std::to_string(recovery.cluster.voters) + " voters, recovered on " +
                     node_name(recovery.survivor);
  if (recovery.cluster.replicates) text += ", with replicated disks";
  for (const LostVoter& lost : recovery.lost) {
    text += "\n  lost: " + node_name(lost.host) + ", " + backs[static_cast<std::size_t>(lost.back)];
  }
  for (const PlannedFault& planned : recovery.faults) {
    const auto ms = std::chrono::duration_cast<std::chrono::milliseconds>(planned.after).count();
    text += "\n  " + std::to_string(ms) + " ms  " + to_string(planned.fault);
  }
  return text;
}

RecoveryEnd run(const Recovery& recovery) { return RecoveryRun(recovery).execute(); }

}  // namespace cierzo::simulation
