#include "tests/simulation/cluster/cloud/overflow_run.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "agent/proto/json.hpp"
#include "manifests/join.hpp"
#include "tests/simulation/cluster/operator.hpp"

namespace cierzo::simulation {
namespace {

using namespace std::chrono_literals;

constexpr int overflow_slots = 8;
constexpr Duration overflow_request_limit = 60s;
// A launch is given up after 10 minutes without a listing, and the next may back off.
constexpr Duration overflow_converge_limit = 30min;

constexpr const char* overflow_filler =
    "generic:\n  filler:\n    ensure: running\n"
    "    node: {ips: 10.1.0.31-10.1.0.34, image: mini.qcow2, stateful: false}\n";

class OverflowRunner {
 public:
  explicit OverflowRunner(const OverflowRun& run)
      : run_(run),
        cluster_(run.cluster),
        operator_(cluster_),
        role_(run.batch ? "compute" : "server") {}

  RecoveryEnd execute() {
    cluster_.run_until([this] { return cluster_.leader().has_value(); }, lead_limit);
    for (const char* name : {"aws", "uni"})
      require(
          [this, name](HostId at) { return cluster_.add_cloud(at, cloud_timeout_default, name); });
    cluster_.run_for(1s);
    cluster_.cloud().add_stray(false);
    cluster_.cloud().nova.add_stray(false);
    set_faults(run_.faults);
    cluster_.cloud().may_overlap = run_.clouds.size() > 1;
    if (run_.returns) {
      require([this](HostId at) { return cluster_.apply(at, overflow_filler); });
      cluster_.run_for(5s);
    }
    require([this](HostId at) { return cluster_.apply(at, manifest()); });
    for (int round = 0; round < 12 && is_good(); ++round) disturb();
    if (is_good()) heal();
    if (is_good()) remove();
    const auto& failures = cluster_.checker().failures();
    end_.failures.insert(end_.failures.end(), failures.begin(), failures.end());
    end_.events = cluster_.events();
    return std::move(end_);
  }

 private:
  [[nodiscard]] bool is_good() {
    return end_.failures.empty() && cluster_.checker().failures().empty();
  }

  void set_faults(const CloudFaults& faults) {
    cluster_.cloud().faults = cluster_.cloud().nova.faults = faults;
  }

  void require(const Operator::Ask& how) {
    const auto answer = operator_.ask(how, overflow_request_limit);
    if (!answer || answer->status != 200)
      end_.failures.push_back(answer ? answer->body : "no answer");
  }

  [[nodiscard]] std::string manifest() const {
    const std::string singles =
        run_.batch ? "    head: {ip: 10.1.0.10, image: mini.qcow2, stateful: false}\n"
                   : "    balancer: {ip: 10.1.0.10, image: mini.qcow2}\n"
                     "    database: {ip: 10.1.0.9, image: mini.qcow2, stateful: false}\n";
    // The first of two clouds is too small for the role.
    const std::string overflow = manifests::join(run_.clouds, ", ", [&](const std::string& name) {
      return fmt::format("{{cloud: {}, max: {}, image: ami-1, types: [large, small]{}}}", name,
                         name == run_.clouds.back() ? overflow_slots : 2,
                         run_.only      ? ", only: true"
                         : run_.returns ? ", return_after: 60s"
                                        : "");
    });
    return fmt::format(
        "{}:\n  r:\n    ensure: running\n{}    {}: {{ips: 10.1.0.11-10.1.0.18, image: mini.qcow2, "
        "count: 6,\n"
        "      overflow: [{}]}}\n",
        run_.batch ? "torque" : "web", singles, role_, overflow);
  }

  [[nodiscard]] InstanceName instance(std::uint64_t position) const {
    return {"r-" + role_ + "-" + std::to_string(position)};
  }

  Simulator::Reply scale(HostId at, int count) {
    api::ScaleRequest request;
    (*request.mutable_roles())[role_] = count;
    // Which instances a scale-in removes is the leader's choice, so no disk is promised.
    return cluster_.request(at, "POST", "/v1/resources/r/scale", api::to_json(request));
  }

  // Stops the resource that has crowded instances out, and waits until they are about to return.
  void free_hosts(HostId at) {
    if (!run_.returns) return;
    (void)cluster_.request(at, "POST", "/v1/resources/filler/stop");
    cluster_.run_for(cluster_.random.between(55s, 65s));
  }

  // A change, and faults during the seconds in which the leader carries it out.
  void disturb() {
    Random& random = cluster_.random;
    const auto any_host = [&] {
      return HostId{1 + static_cast<std::uint32_t>(random.below(cluster_.hosts()))};
    };
    const HostId at = cluster_.leader().value_or(any_host());
    switch (random.below(12)) {
      case 0:
        (void)cluster_.request(at, "POST", "/v1/resources/r/stop");
        break;
      case 1:
      case 2:
        (void)cluster_.request(at, "POST", "/v1/resources/r/start");
        break;
      case 3:
        cluster_.cloud().interrupt(instance(1 + random.below(overflow_slots)));
        break;
      case 4:
        cluster_.cloud().add_stray(true);
        cluster_.cloud().nova.add_stray(true);
        break;
      case 5:
        cluster_.cloud().power_off(instance(1 + random.below(overflow_slots)));
        break;
      case 6:
        cluster_.cloud().announce_interruption(instance(1 + random.below(overflow_slots)));
        break;
      case 7:
      case 8:
        free_hosts(at);
        break;
      default:
        (void)scale(at, 1 + static_cast<int>(random.below(overflow_slots)));
    }
    std::vector<PlannedFault> faults;
    if (random.chance(0.6)) {
      const Duration after = random.between(0ms, random.chance(0.7) ? 400ms : 8s);
      faults.push_back({after, fault::RestartAgent{current_leader, random.between(5ms, 2s)}});
    }
    if (random.chance(0.6)) add_passing_fault(random, any_host(), 8s, faults);
    for (const PlannedFault& fault : faults) cluster_.plan_fault(fault);
    cluster_.cloud().faults.unreachable = random.chance(0.15);
    cluster_.cloud().nova.faults.unreachable = random.chance(0.15);
    cluster_.run_for(random.between(2s, random.chance(0.15) ? 70s : 25s));
  }

  // Describes how the hosts and the cloud differ from `count` instances of the role.
  [[nodiscard]] std::string difference(int count) {
    std::map<InstanceName, int> found;
    for (const FakeCloud::Vm& vm : cluster_.cloud().billed()) {
      if (vm.halted) return vm.seen.id + " has halted, but still exists";
      ++found[vm.name()];
    }
    for (std::uint32_t id = 1; id <= cluster_.hosts(); ++id) {
      for (const auto& [name, vm] : cluster_.hypervisor(HostId{id}).vms()) ++found[name];
    }
    std::string text = cluster_.open_plan();
    if (const std::string ports = cluster_.cloud().nova.unused_ports(true); !ports.empty())
      text += "leaked:" + ports + "; ";
    int of_role = 0;
    for (const auto& [name, copies] : found) {
      if (copies > 1 || name.value.starts_with("stray")) text += name.value + " is leaked; ";
      if (name.value.starts_with("r-" + role_)) ++of_role;
    }
    return of_role == count ? text : text + std::to_string(of_role) + " instances exist; ";
  }

  void must_reach(int count, const std::string& when) {
    const Time give_up = cluster_.now() + overflow_converge_limit;
    while (!difference(count).empty() && cluster_.now() < give_up) cluster_.run_for(2s);
    if (!difference(count).empty()) end_.failures.push_back(when + ": " + difference(count));
  }

  void heal() {
    cluster_.run_for(13s);  // The planned faults end.
    cluster_.heal();
    set_faults({.self_terminates = run_.faults.self_terminates});
    cluster_.run_for(61s);  // The late calls arrive.
    const Time healed = cluster_.now();
    if (run_.returns)
      require([this](HostId at) { return cluster_.request(at, "DELETE", "/v1/resources/filler"); });
    require([this](HostId at) { return cluster_.request(at, "POST", "/v1/resources/r/start"); });
    require([this](HostId at) { return scale(at, 6); });
    if (is_good()) must_reach(6, "after healing");
    end_.healed_after = cluster_.now() - healed;
  }

  void remove() {
    set_faults({.lost_replies = run_.faults.lost_replies, .self_terminates = false});
    require([this](HostId at) { return cluster_.request(at, "DELETE", "/v1/resources/r"); });
    const auto is_deleted = [this] {
      const auto leads = cluster_.leader();
      const Leader* leader = leads ? cluster_.agent(*leads)->leader() : nullptr;
      return leader != nullptr && leader->desired().resources().empty();
    };
    if (!cluster_.run_until(is_deleted, overflow_converge_limit)) {
      end_.failures.push_back("not deleted: " + cluster_.open_plan());
    } else if (!cluster_.cloud().billed().empty() ||
               !cluster_.cloud().nova.unused_ports(true).empty()) {
      end_.failures.push_back("rule 26: deleted, but" + cluster_.cloud().describe());
    }
  }

  const OverflowRun& run_;
  RecoveryEnd end_;
  Simulator cluster_;
  Operator operator_;
  const std::string role_;
};

}  // namespace

OverflowRun overflow_run_of(std::uint64_t seed) {
  Random random(seed * 3 + 2);
  OverflowRun made;
  made.seed = made.cluster.seed = seed;
  ClusterOptions& cluster = made.cluster;
  cluster.guard_or_agent = true;
  cluster.hypervisor.memory_total_kib = (2 + random.below(2)) * 1024 * 1024;
  cluster.hypervisor_call.max = random.between(2ms, 300ms);  // Also that of a call to the cloud.
  cluster.sync.max = random.between(1ms, 40ms);
  if (random.chance(0.3)) cluster.loss = 0.02;
  if (random.chance(0.3)) cluster.duplication = 0.05;
  if (random.chance(0.3)) cluster.straggling = 0.02;
  CloudFaults& faults = made.faults;
  if (random.chance(0.6)) faults.lost_replies = 0.3;
  if (random.chance(0.3)) faults.late_calls = 0.3;
  if (random.chance(0.4)) faults.throttling = 0.2;
  if (random.chance(0.4)) faults.no_capacity = 0.4;
  if (random.chance(0.6)) faults.invisible = random.between(1s, 40s);
  faults.self_terminates = false;
  made.batch = random.chance(0.5);
  made.only = random.chance(0.2);
  const std::vector<std::string> choices[] = {{"aws"}, {"uni"}, {"uni", "aws"}, {"aws", "uni"}};
  made.clouds = choices[seed % std::size(choices)];
  made.returns = !made.only && random.chance(0.5);
  for (double* share : {&faults.lost_requests, &faults.repeated_calls, &faults.lost_ports,
                        &faults.failed_builds, &faults.failed_deletions}) {
    if (random.chance(0.4)) *share = 0.2;
  }
  return made;
}

std::string to_string(const OverflowRun& run) {
  const CloudFaults& faults = run.faults;
  return fmt::format(
      "seed {}: {} in {}{}; lost replies {}, late calls {}, throttling {}, no capacity {}, "
      "invisible for "
      "{} s",
      run.seed, run.batch ? "torque" : "web", manifests::join(run.clouds, " and "),
      run.only      ? ", only in the cloud"
      : run.returns ? ", returning"
                    : "",
      faults.lost_replies, faults.late_calls, faults.throttling, faults.no_capacity,
      faults.invisible / 1s);
}

RecoveryEnd run(const OverflowRun& run) { return OverflowRunner(run).execute(); }

}  // namespace cierzo::simulation
