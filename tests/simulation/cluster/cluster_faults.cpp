#include "tests/simulation/cluster/cluster_faults.hpp"

#include <iterator>
#include <set>

namespace cierzo::simulation {
namespace {

using namespace std::chrono_literals;

class Draw {
 public:
  Draw(Random& random, const RandomRun& random_run) : random_(random), random_run_(random_run) {
    for (const Declared& resource : random_run.resources) names_.merge(instances_of(resource));
    disks_to_lose_ = (random_run.cluster.voters - 1) / 2;
    keeps_disks_ = random_run.cluster.spare > 0;
  }

  std::vector<PlannedFault> all() {
    const std::uint64_t count = 3 + random_.below(9 + random_run_.cluster.hosts / 5);
    for (std::uint64_t i = 0; i < count; ++i) {
      at_ = random_.between(0ms, fault_period);
      // Long enough for a host to be lost, or too short for that.
      until_ = at_ + (random_.chance(0.5) ? random_.between(5ms, 1500ms) : random_.between(1s, 9s));
      one();
    }
    while (random_.chance(0.3)) shut_down_host();
    if (random_run_.seed % 4 == 1) stall_all_voters();
    if (random_run_.seed % 8 == 2) impair_port();
    return std::move(faults_);
  }

 private:
  HostId any_host() {
    if (random_.chance(0.3)) return current_leader;
    return named_host();
  }
  HostId named_host() {
    return HostId{static_cast<std::uint32_t>(1 + random_.below(random_run_.cluster.hosts))};
  }
  InstanceName any_instance() {
    const auto steps = static_cast<std::ptrdiff_t>(random_.below(names_.size()));
    return *std::next(names_.begin(), steps);
  }
  void now(Fault fault) { faults_.push_back({at_, std::move(fault)}); }
  void then(Fault fault) { faults_.push_back({until_, std::move(fault)}); }

  void one() {
    switch (random_.below(5)) {
      case 0:
        return hit_agent();
      case 1:
        return hit_host();
      case 2:
        return hit_network();
      case 3:
        return hit_hypervisor();
      default:
        return hit_guest();
    }
  }

  // The host goes off whether or not its VMs have left by then.
  void shut_down_host() {
    const HostId host = named_host();
    at_ = random_.between(0ms, fault_period);
    const Duration off = at_ + random_.between(5s, 8s);
    until_ = off + random_.between(100ms, 1s);
    now(fault::AnnounceShutdown{host, random_.chance(0.5) ? 5min : 0min});
    faults_.push_back({off - random_.between(0ms, 1s), fault::StopAgent{host}});
    faults_.push_back({off, fault::PowerCut{host}});
    if (random_.chance(0.5)) then(fault::Boot{host});
  }

  // The other faults then meet a leader in safe mode, which plans every resource as quarantined.
  void stall_all_voters() {
    at_ = random_.between(0ms, fault_period);
    for (std::uint32_t id = 1; id <= random_run_.cluster.voters; ++id)
      now(fault::StallPlanning{HostId{id}});
  }

  // It lasts until the cluster is healed, so that the other faults meet a degraded host.
  void impair_port() {
    const HostId host = any_host();
    const fault::ImpairPort kinds[] = {{host, 0.1}, {host, 0, 1200}, {host, 0, 0, 1200ms, 3200ms}};
    at_ = random_.between(0ms, fault_period / 4);
    now(kinds[random_.below(std::size(kinds))]);
  }

  void hit_agent() {
    const HostId host = named_host();
    switch (random_.below(5)) {
      case 0:
        now(fault::KillAgent{host});
        return then(fault::StartAgent{host});
      case 1:
        return now(fault::RestartAgent{any_host(), random_.between(5ms, 700ms)});
      case 2:
        now(fault::Freeze{host});
        return then(fault::Thaw{host});
      case 3:
        now(fault::KillGuard{host});
        if (random_.chance(0.6)) then(fault::StartGuard{host});
        return;
      default:
        now(fault::StopAgent{host});
        return then(fault::StartAgent{host});
    }
  }

  void hit_host() {
    const HostId host = named_host();
    switch (random_.below(6)) {
      case 0:
        return now(fault::PowerCut{any_host()});
      case 1:
        now(fault::PowerCut{host});
        return then(fault::Boot{host});
      case 2:
        now(fault::FreezeHost{host});
        return then(fault::ThawHost{host});
      case 3:
        if (keeps_disks_) return now(fault::PowerCut{host});
        if (host.value <= random_run_.cluster.voters && !lost_.contains(host)) {
          if (disks_to_lose_ == 0) return;
          --disks_to_lose_;
        }
        lost_.insert(host);
        now(fault::LoseDisks{host});
        return then(fault::Boot{host});
      case 4:
        return hit_many();
      default:
        now(fault::FillDisk{host});
        return then(fault::FreeDisk{host});
    }
  }

  // Cuts enough hosts to trigger mass-failure protection. Some of them stay off.
  void hit_many() {
    const std::uint64_t many = random_run_.cluster.hosts / 2 + 1;
    std::set<HostId> hosts;
    while (hosts.size() < many) hosts.insert(named_host());
    for (const HostId host : hosts) {
      now(fault::PowerCut{host});
      if (random_.chance(0.5)) then(fault::Boot{host});
    }
  }

  void hit_network() {
    switch (random_.below(6)) {
      case 0:
        now(fault::Isolate{any_host()});
        break;
      case 1:
        now(fault::Cut{named_host(), named_host()});
        break;
      case 2:
        for (int i = 0; i < 4; ++i) now(fault::Cut{named_host(), named_host()});
        break;
      case 3:
        now(fault::Switch{});
        break;
      case 4:
        part_voters();
        break;
      default:
        now(fault::Lose{static_cast<double>(random_.below(40)) / 100});
        return then(fault::Lose{0.01});
    }
    then(fault::Heal{});
  }

  // Partitions the voters into two groups.
  void part_voters() {
    std::vector<HostId> here, there;
    for (std::uint32_t id = 1; id <= random_run_.cluster.voters; ++id) {
      (random_.chance(0.5) ? here : there).push_back(HostId{id});
    }
    for (const HostId one : here) {
      for (const HostId other : there) {
        now(fault::Cut{one, other});
        now(fault::Cut{other, one});
      }
    }
  }

  void hit_hypervisor() {
    const HostId host = any_host();
    switch (random_.below(4)) {
      case 0:
        return now(fault::HangHypervisor{host, random_.between(100ms, 12s)});
      case 1:
        now(fault::StopHypervisor{host});
        return then(fault::StartHypervisor{host});
      case 2:
        return now(fault::FailStarts{host, static_cast<int>(1 + random_.below(5)),
                                     random_.chance(0.3), host.value % 3 == 0});
      default:
        now(fault::SlowDisk{host, random_.between(50ms, 1500ms)});
        return then(fault::SlowDisk{host, 0ms});
    }
  }

  void hit_guest() {
    const InstanceName name = any_instance();
    switch (random_.below(4)) {
      case 0:  // A crash loop.
        for (const std::uint64_t times = 2 + random_.below(4); at_ < until_ + times * 1s;) {
          now(fault::CrashGuest{name});
          at_ += random_.between(300ms, 3s);
        }
        return;
      case 1:
        return now(fault::RebootGuest{name});
      case 2:
        now(fault::SilenceGuest{name, true});
        return then(fault::SilenceGuest{name, false});
      default:
        for (int i = 0; i < 3; ++i) now(fault::CrashGuest{any_instance()});
    }
  }

  Random& random_;
  const RandomRun& random_run_;
  std::set<InstanceName> names_;
  std::vector<PlannedFault> faults_;
  unsigned disks_to_lose_ = 0;
  bool keeps_disks_ = false;  // The membership changes, so no further disks may be lost.
  std::set<HostId> lost_;
  Duration at_{}, until_{};
};

// Adds one fault. Its host is chosen when it strikes, so its repair applies to every host.
void add_replication_fault(Random& random, unsigned hosts, const InstanceName& name, Duration at,
                           std::vector<PlannedFault>& faults) {
  Duration until =
      at + (random.chance(0.5) ? random.between(5ms, 1500ms) : random.between(1s, 14s));
  const HostId host = random.chance(0.5) ? some_primary : some_replica;
  const auto add = [&](Fault fault) { faults.push_back({at, std::move(fault)}); };
  const auto repair = [&](const auto& make) {
    for (std::uint32_t id = 1; id <= hosts; ++id) faults.push_back({until, make(HostId{id})});
  };
  switch (random.below(15)) {
    case 0:
      return add(fault::KillReplicaServers{some_replica});
    case 1:
      return add(fault::BreakLinks{some_primary});
    case 2:
      add(fault::HangLinks{host, true});
      return repair([](HostId target) { return fault::HangLinks{target, false}; });
    case 3:
      add(fault::FillReplicas{some_replica, true});
      return repair([](HostId target) { return fault::FillReplicas{target, false}; });
    case 4:
      add(fault::FailDisk{name, true});
      return faults.push_back({until, fault::FailDisk{name, false}});
    case 5:
      return add(fault::CrashGuest{name});
    case 6:
      add(fault::Isolate{host});
      return faults.push_back({until, fault::Heal{}});
    case 7:
      add(fault::FreezeHost{host});
      return repair([](HostId target) { return fault::ThawHost{target}; });
    case 8:
      return add(fault::RestartAgent{random.chance(0.5) ? current_leader : host, 5ms});
    case 9:
      add(fault::InterruptReplication{host, random.between(5ms, 3s)});
      return add(random.chance(0.5) ? Fault(fault::BreakLinks{some_primary})
                                    : Fault(fault::CrashGuest{name}));
    case 10:
    case 11:
      until += simulated_hung_disk_timeout - 1s;  // It often wakes up just as its VMs fail over.
      add(fault::HangDisk{host, true, random.chance(0.5)});
      return repair([](HostId target) { return fault::HangDisk{target, false}; });
    case 12:
      add(fault::LeaveSpace{host, random.chance(0.3) ? 0U : 256U << 20});
      return repair([](HostId target) { return fault::LeaveSpace{target}; });
    default:
      add(fault::PowerCut{host});
      return repair([](HostId target) { return fault::Boot{target}; });
  }
}

}  // namespace

std::vector<PlannedFault> draw_replication_faults(Random& random, unsigned hosts,
                                                  const std::set<InstanceName>& names,
                                                  Duration period) {
  std::vector<PlannedFault> faults;
  for (std::uint64_t bursts = 1 + random.below(3); bursts > 0; --bursts) {
    Duration at = random.between(0ms, period);
    const auto steps = static_cast<std::ptrdiff_t>(random.below(names.size()));
    for (std::uint64_t i = 1 + random.below(3); i > 0 && at <= period; --i) {
      add_replication_fault(random, hosts, *std::next(names.begin(), steps), at, faults);
      at += random.between(0ms, random.chance(0.3) ? 100ms : 4000ms);
    }
  }
  return faults;
}

std::vector<PlannedFault> draw_link_faults(Random& random, const ClusterOptions& cluster,
                                           Duration period,
                                           std::optional<std::uint32_t> only_link) {
  std::vector<PlannedFault> faults;
  for (std::uint64_t i = 2 + random.below(6); i > 0; --i) {
    const Duration at = random.between(0ms, period);
    const Duration until =
        at + (random.chance(0.4) ? random.between(5ms, 1500ms) : random.between(1s, 12s));
    const std::uint32_t link =
        only_link.value_or(static_cast<std::uint32_t>(random.below(cluster.links)));
    const HostId host{static_cast<std::uint32_t>(1 + random.below(cluster.hosts))};
    const bool is_switch = random.chance(0.4), one_way = random.chance(0.4);
    for (const bool is : {true, false}) {
      faults.push_back({is ? at : until, is_switch
                                             ? Fault(fault::FailLinkSwitch{link, is})
                                             : Fault(fault::FailCable{host, link, is, one_way})});
    }
  }
  return faults;
}

std::vector<PlannedFault> draw_faults(Random& random, const RandomRun& random_run) {
  return Draw(random, random_run).all();
}

}  // namespace cierzo::simulation
