// Checks a simulated cluster after every event, using the hypervisors and true time rather than the
// agents' reports.
// - S1: at most one agent per cluster ID holds the leader lease. (rule 22: bootstrap and recovery)
// - S2: at most one unpaused VM of an instance has its address or its volumes, which is any VM but
//   a standby. A VM with a shared disk never runs while a process elsewhere, paused or not, has
//   that disk open.
// - No needless starts: an instance is started once, plus once for each of its VMs that a fault
//   ended or a guard paused.
#pragma once
#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "tests/simulation/cluster/timeline.hpp"
#include "tests/support/drivers/provider.hpp"

namespace cierzo::simulation {

class ClusterChecker {
 public:
  // `clock` returns a host's current time.
  ClusterChecker(std::size_t hosts, std::function<Time(HostIndex)> clock)
      : clock_(std::move(clock)), hosts_(hosts) {}

  // A host's state after an event.
  struct HostSnapshot {
    HostIndex host = 0;
    const FakeProvider* hypervisor = nullptr;
    Time leader_lease_until{};             // On the host's clock, or zero.
    const std::string* cluster = nullptr;  // The cluster ID. Null without an agent.
  };
  void after(Time now, const HostSnapshot& snapshot);

  // A frozen host's VMs do not count for S2 until guard_delay after the thaw.
  void frozen(HostIndex host);
  void counts_again(Time now, HostIndex host);

  // Record that a fault is about to end one VM, or all VMs of a host.
  void fault_ends(HostIndex host, const InstanceName& name);
  void fault_ends_all(HostIndex host);
  // Allows one more start of the instance.
  void may_be_replaced(const InstanceName& name) { ++reasons_[name]; }
  // Returns a description of the needless starts, or an empty string.
  [[nodiscard]] std::string started_too_often() const;
  [[nodiscard]] const std::vector<std::string>& failures() const { return failures_; }
  void fail(Time now, const std::string& what);

 private:
  struct Host {
    std::uint64_t changes = 0;  // The hypervisor's change counter at the last check.
    Time leader_lease_until{};
    std::string cluster;
    bool counts = true;  // Its running VMs count for S2.
    std::map<InstanceName, Incarnation> running;
    // The VMs with a shared disk, paused or not. An incoming VM is excluded, because it only reads
    // the disk until it is resumed.
    std::set<InstanceName> shares;
    // The processes that have run. A VM that was only created has written nothing.
    std::map<InstanceName, HypervisorProcess> has_run;
    std::map<InstanceName, Incarnation> arrived;  // Migrated here and not resumed yet.
  };
  void update_vms(Time now, const HostSnapshot& snapshot);
  [[nodiscard]] bool has_leader_lease(HostIndex host) const {
    return clock_(host) < hosts_[host].leader_lease_until;
  }
  void count(Time now, const InstanceName& name);
  void check_shared_disks(Time now, const Host& host);

  const std::function<Time(HostIndex)> clock_;
  std::vector<Host> hosts_;
  std::set<HostIndex> claims_;  // The few hosts with a leader_lease_until.
  std::map<InstanceName, std::set<HostIndex>> running_on_;
  std::map<InstanceName, std::set<Incarnation>> runs_;
  std::map<InstanceName, std::size_t> reasons_;  // The allowed starts beyond the first.
  std::vector<std::string> failures_;
};

}  // namespace cierzo::simulation
