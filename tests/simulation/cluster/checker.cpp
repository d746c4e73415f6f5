#include "tests/simulation/cluster/checker.hpp"

#include <utility>

namespace cierzo::simulation {
namespace {

constexpr std::size_t failures_kept_max = 10;  // The first failures show the cause.

}  // namespace

void ClusterChecker::fail(Time now, const std::string& what) {
  if (failures_.size() >= failures_kept_max) return;
  const auto ms = std::chrono::duration_cast<std::chrono::milliseconds>(now).count();
  failures_.push_back(std::to_string(ms) + " ms: " + what);
}

void ClusterChecker::after(Time now, const HostSnapshot& snapshot) {
  Host& host = hosts_[snapshot.host];
  if (snapshot.hypervisor->changes() != host.changes) update_vms(now, snapshot);
  if (std::exchange(host.leader_lease_until, snapshot.leader_lease_until) !=
      snapshot.leader_lease_until) {
    if (host.leader_lease_until == Time{}) {
      claims_.erase(snapshot.host);
    } else {
      claims_.insert(snapshot.host);
    }
  }
  if (host.leader_lease_until == Time{} || !has_leader_lease(snapshot.host)) return;
  if (snapshot.cluster != nullptr && host.cluster != *snapshot.cluster)
    host.cluster = *snapshot.cluster;
  for (const HostIndex other : claims_) {
    if (other == snapshot.host || !has_leader_lease(other) || hosts_[other].cluster != host.cluster)
      continue;
    fail(now, "S1: hosts " + std::to_string(snapshot.host + 1) + " and " +
                  std::to_string(other + 1) + " both hold the leader lease");
  }
}

void ClusterChecker::fault_ends(HostIndex host, const InstanceName& name) {
  if (hosts_[host].running.contains(name)) ++reasons_[name];
}

void ClusterChecker::fault_ends_all(HostIndex host) {
  for (const auto& [name, incarnation] : hosts_[host].running) fault_ends(host, name);
}

std::string ClusterChecker::started_too_often() const {
  std::string text;
  for (const auto& [name, incarnations] : runs_) {
    const auto found = reasons_.find(name);
    const std::size_t most = 1 + (found == reasons_.end() ? 0 : found->second);
    if (incarnations.size() <= most) continue;
    text += name.value + " was started " + std::to_string(incarnations.size()) +
            " times, but the faults justify only " + std::to_string(most) + "; ";
  }
  return text;
}

void ClusterChecker::update_vms(Time now, const HostSnapshot& snapshot) {
  Host& host = hosts_[snapshot.host];
  host.changes = snapshot.hypervisor->changes();
  std::map<InstanceName, Incarnation> running;
  const auto vms = snapshot.hypervisor->vms();
  for (const auto& [name, vm] : vms) {
    if (!vm.runs) continue;
    running[name] = vm.incarnation;
    host.has_run[name] = vm.process;
  }
  host.shares.clear();
  for (const auto& [name, vm] : vms) {
    const auto ran = host.has_run.find(name);
    const bool has_run = ran != host.has_run.end() && ran->second == vm.process;
    // Ceph fences an old VM that still has its disk open. VolumeChecker tests that.
    if (vm.disk == 0 && !vm.pool_client && vm.arrival == Arrival::no && has_run)
      host.shares.insert(name);
  }
  // A migrated VM is resumed under a new incarnation, which counts as a start.
  std::map<InstanceName, Incarnation> arrived;
  for (const auto& [name, vm] : vms) {
    if (vm.arrival != Arrival::whole) continue;
    arrived[name] = vm.incarnation;
    if (!host.arrived.contains(name)) ++reasons_[name];
  }
  host.arrived = std::move(arrived);
  for (const auto& [name, incarnation] : host.running) {
    if (running.contains(name)) continue;
    running_on_[name].erase(snapshot.host);
    // The VM is paused, so it will be resumed or replaced.
    if (vms.contains(name)) ++reasons_[name];
  }
  const auto before = std::exchange(host.running, std::move(running));
  for (const auto& [name, incarnation] : host.running) {
    const auto same = before.find(name);
    if (same != before.end() && same->second == incarnation) continue;
    runs_[name].insert(incarnation);
    if (!host.counts) continue;
    running_on_[name].insert(snapshot.host);
    count(now, name);
  }
  if (host.counts && !host.shares.empty()) check_shared_disks(now, host);
}

// A frozen host is exempt, because it cannot release its disks.
void ClusterChecker::check_shared_disks(Time now, const Host& host) {
  for (const Host& other : hosts_) {
    if (&other == &host || !other.counts) continue;
    for (const InstanceName& name : host.shares) {
      const bool one_runs = host.running.contains(name) || other.running.contains(name);
      if (one_runs && other.shares.contains(name))
        fail(now, "S2, shared disk: " + name.value + " runs while another VM has its disk open");
    }
  }
}

void ClusterChecker::frozen(HostIndex host) {
  hosts_[host].counts = false;
  for (const auto& [name, incarnation] : hosts_[host].running) running_on_[name].erase(host);
}

void ClusterChecker::counts_again(Time now, HostIndex host) {
  hosts_[host].counts = true;
  for (const auto& [name, incarnation] : hosts_[host].running) {
    running_on_[name].insert(host);
    count(now, name);
  }
}

void ClusterChecker::count(Time now, const InstanceName& name) {
  if (running_on_[name].size() < 2) return;
  std::string text = "S2: " + name.value + " runs on hosts";
  for (const HostIndex host : running_on_[name]) text += " " + std::to_string(host + 1);
  fail(now, text);
}

}  // namespace cierzo::simulation
