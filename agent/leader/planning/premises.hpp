// The facts that a plan rests on, and that may change while it is computed. Pure.
// (rule 30: outdated plans)
#pragma once
#include <cstdint>
#include <set>
#include <vector>

#include "monitor/inventory/report.hpp"
#include "resources/reconciler/plan.hpp"

namespace cierzo {

// A host's state according to the election. A plan is void if any of it has changed.
struct HostPremise {
  HostPremise(const HostFacts& host, std::uint64_t epoch);
  bool operator==(const HostPremise&) const = default;

  HostId id;
  HostState state;
  FencingStatus fencing_status;
  bool confirmed_lost, is_unguarded;
  std::uint64_t lease_epoch;
};

// What has happened since the snapshot of a plan.
struct PlanPremises {
  std::vector<HostPremise> hosts;    // As of the snapshot.
  bool is_void = false;              // The catalog or a host has changed.
  std::set<InstanceName> changed{};  // Their VMs, disks or health have changed in a report.

  // Notes a host's report. `before` is its last one, or null.
  void note_report(const Report* before, const Report& now);
  // Removes the decisions on the changed instances, and those that take another instance of
  // their resources out of service. The next plan decides again.
  void withdraw_outdated(const ClusterState& snapshot, Plan& plan) const;
};

}  // namespace cierzo
