#include "tests/simulation/cluster/recovery.hpp"

#include <algorithm>
#include <utility>

#include "agent/proto/json.hpp"
#include "tests/simulation/cluster/operator.hpp"
#include "tests/support/api_messages.hpp"

namespace cierzo::simulation {
namespace {

using namespace std::chrono_literals;

constexpr Duration trouble = 12s;  // How long the faults go on.
constexpr Duration recover_limit = 60s;
constexpr Duration recovery_store_limit = 60s;
constexpr Duration join_time = 10s;  // Of a host that is switched on: a permit, and calls.

class RecoveryRun {
 public:
  explicit RecoveryRun(const Recovery& recovery)
      : recovery_(recovery), site_(recovery.site), operator_(site_) {}

  RecoveryEnd tell() {
    begin();
    if (good()) lose_voters();
    if (good()) recover();
    if (good()) come_back();
    if (good()) look();
    const auto& failures = site_.checker().failures();
    end_.failures.insert(end_.failures.end(), failures.begin(), failures.end());
    end_.events = site_.events();
    return std::move(end_);
  }

 private:
  [[nodiscard]] bool good() { return end_.failures.empty() && site_.checker().failures().empty(); }
  void fail(const std::string& what) {
    const auto ms = std::chrono::duration_cast<std::chrono::milliseconds>(site_.now()).count();
    end_.failures.push_back(std::to_string(ms) + " ms: " + what);
  }
  void must_lead(const std::string& when) {
    const auto leads = [this] { return site_.leader().has_value(); };
    if (!site_.run_until(leads, lead_limit)) fail("L1: nobody leads " + when);
  }
  void apply(const Declared& resource) {
    const auto answer = operator_.ask(
        [&](HostId at) { return site_.apply(at, manifest(resource)); }, recovery_store_limit);
    if (!answer) return fail("nobody stores " + cierzo::simulation::name_of(resource));
    if (answer->status != 200) fail("refused: " + answer->body);
  }
  void must_be_as_declared(const std::set<InstanceName>& running) {
    const auto is_so = [&] {
      return site_.leader() && site_.difference(running, {}).empty() && site_.open_plan().empty();
    };
    for (const Time give_up = site_.now() + converge_limit; site_.now() < give_up;) {
      if (site_.run_until(is_so, 10s)) return;
      operator_.abandon_destroyed_disks();
    }
    fail("not as declared: " + site_.difference(running, {}) + "plan: " + site_.open_plan());
  }

  void begin() {
    must_lead("a site that starts");
    if (good()) apply(recovery_.old);
    if (good()) must_be_as_declared(instances_of(recovery_.old));
  }

  void lose_voters() {
    (void)site_.apply(site_.leader().value_or(recovery_.keeper), manifest(recovery_.late));
    site_.run_for(recovery_.late_by);
    for (const LostVoter& lost : recovery_.lost) {
      if (lost.back == LostVoter::Back::without_state) {
        site_.befall(fault::LoseDisks{lost.host});
      } else {
        site_.befall(fault::PowerCut{lost.host});
      }
      site_.scrap(lost.host);
    }
    for (const PlannedFault& fault : recovery_.faults) site_.plan_fault(fault);
  }

  // On that one only, until it says that it is done, or has another site.
  void recover() {
    api::RecoverRequest request;
    for (const LostVoter& lost : recovery_.lost) request.add_lost(node_name(lost.host));
    const std::string former = site_of(recovery_.keeper);
    const Time give_up = site_.now() + recover_limit;
    std::string said = "no answer";
    while (site_.now() < give_up) {
      site_.befall(fault::StartAgent{recovery_.keeper});  // As its unit does, where it was killed.
      const auto reply =
          site_.request(recovery_.keeper, "POST", "/v1/site/recover", api::to_json(request));
      (void)site_.run_until([&] { return reply->has_value(); }, 3s);
      const std::string site = site_of(recovery_.keeper);
      if (!site.empty() && !former.empty() && site != former) {
        site_.run_for(trouble);
        return;
      }
      if (reply->has_value()) said = (**reply).body;
      site_.run_for(500ms);
    }
    fail("not recovered: " + said);
  }
  [[nodiscard]] std::string site_of(HostId host) const {
    const Agent* agent = site_.agent(host);
    return agent == nullptr ? std::string() : agent->node().record().site;
  }

  void come_back() {
    site_.heal();  // But those that are lost.
    healed_ = site_.now();
    must_lead("the recovered site");
    for (const LostVoter& lost : recovery_.lost) {
      if (lost.back == LostVoter::Back::never || !good()) continue;
      site_.scrap(lost.host, false);
      site_.befall(fault::Boot{lost.host});
      site_.run_for(join_time);
    }
  }

  void look() {
    for (const Declared& resource : {recovery_.old, recovery_.late}) apply(resource);
    std::set<InstanceName> running = instances_of(recovery_.old);
    running.merge(instances_of(recovery_.late));
    if (good()) must_be_as_declared(running);
    end_.healed_after = site_.now() - healed_;
    const std::string site = site_of(recovery_.keeper);
    for (std::uint32_t id = 1; id <= site_.hosts(); ++id) {
      if (site_.is_up(HostId{id}) && site_of(HostId{id}) != site)
        fail(node_name(HostId{id}) + " is not of the recovered site");
    }
  }

  const Recovery& recovery_;
  RecoveryEnd end_;
  Simulator site_;
  Operator operator_;
  Time healed_{};
};

// One fault of one host that is left, and its end. Guards live: without one a late heartbeat of a
// dead leader may keep a host outside until somebody empties its state. (docs/safety.md)
void add_fault(Random& random, HostId host, std::vector<PlannedFault>& faults) {
  const Duration at = random.between(0ms, trouble);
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

}  // namespace

Recovery recovery_of(std::uint64_t seed) {
  Random random(seed * 2 + 1);
  const auto pick = [&](unsigned low, unsigned high) {
    return low + static_cast<unsigned>(random.below(high - low + 1));
  };
  Recovery recovery;
  recovery.seed = recovery.site.seed = seed;
  ClusterOptions& site = recovery.site;
  site.guard_or_agent = true;
  site.hosts = pick(2, 7);
  site.voters = pick(2, std::min(site.hosts, 5U));
  if (random.chance(0.3)) site.timing = election::fast_timing();
  site.hypervisor.boot = random.between(500ms, 4s);
  site.hypervisor_call.max = random.between(2ms, 300ms);
  site.sync.max = random.between(1ms, 40ms);
  if (random.chance(0.3)) site.loss = 0.02;
  if (random.chance(0.3)) site.duplication = 0.05;
  if (random.chance(0.3)) site.straggling = 0.02;
  recovery.old = {1, pick(4, 8)};
  recovery.late = {2, pick(4, 6)};
  recovery.late_by = random.chance(0.5) ? random.between(0ms, 100ms) : random.between(0ms, 8s);

  std::vector<HostId> voters;
  for (std::uint32_t id = 1; id <= site.voters; ++id) voters.push_back(HostId{id});
  for (std::size_t i = voters.size(); i > 1; --i) std::swap(voters[i - 1], voters[random.below(i)]);
  const unsigned fewest = site.voters - static_cast<unsigned>(election::quorum_of(site.voters)) + 1;
  for (unsigned left = pick(fewest, site.voters - 1); left > 0; --left) {
    recovery.lost.push_back({voters.back(), static_cast<LostVoter::Back>(random.below(3))});
    voters.pop_back();
  }
  recovery.keeper = voters.front();
  std::vector<HostId> others = voters;
  for (std::uint32_t id = site.voters + 1; id <= site.hosts; ++id) others.push_back(HostId{id});
  for (std::uint64_t i = random.below(7); i > 0; --i) {
    add_fault(random, others[random.below(others.size())], recovery.faults);
  }
  return recovery;
}

std::string to_string(const Recovery& recovery) {
  constexpr const char* backs[] = {"gone for good", "back without its state",
                                   "back with its state"};
  std::string text = "seed " + std::to_string(recovery.seed) + ": " +
                     std::to_string(recovery.site.hosts) + " hosts, " +
                     std::to_string(recovery.site.voters) + " voters, recovered on " +
                     node_name(recovery.keeper);
  for (const LostVoter& lost : recovery.lost) {
    text += "\n  lost: " + node_name(lost.host) + ", " + backs[static_cast<std::size_t>(lost.back)];
  }
  for (const PlannedFault& planned : recovery.faults) {
    const auto ms = std::chrono::duration_cast<std::chrono::milliseconds>(planned.after).count();
    text += "\n  " + std::to_string(ms) + " ms  " + to_string(planned.fault);
  }
  return text;
}

RecoveryEnd run(const Recovery& recovery) { return RecoveryRun(recovery).tell(); }

}  // namespace cierzo::simulation
