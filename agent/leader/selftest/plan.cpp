#include "agent/leader/selftest/plan.hpp"

#include <algorithm>

#include "agent/leader/rehearsal/assignment.hpp"
#include "agent/proto/api.pb.h"
#include "manifests/join.hpp"
#include "resources/common/text.hpp"
#include "resources/model/state_index.hpp"

namespace cierzo::selftest {
namespace {

// Other faults of a host are for the test to find.
std::string why_host_is_skipped(const HostView& host, bool may_be_drained) {
  if (host.state != HostState::online) return "is " + to_string(host.state);
  if (host.maintenance) return "is in maintenance";
  if (host.shutdown_at || (host.drain != HostDrain::no && !may_be_drained))
    return describe_drain(host);
  return host.degraded ? "is degraded" : "";
}

// A host that has lost KVM counts as compatible, so that it fails the test.
bool can_share_vm(const HostView& first, const HostView& other) {
  const HostPlatform &a = first.platform, &b = other.platform;
  if (first.lacks_kvm || other.lacks_kvm || !a.is_probed() || !b.is_probed()) return true;
  return a.virtualization == b.virtualization &&
         (a.virtualization != "kvm" || a.vendor == b.vendor);
}

}  // namespace

Tour plan_tour(const ClusterState& cluster, HostId only_host) {
  if (cluster.maintenance) return {.obstacle = "the cluster is in maintenance"};
  if (cluster.shutting_down) return {.obstacle = "the cluster is shutting down"};
  Tour tour{.skipped =
                find_hosts_without_spare_capacity(cluster, test_vm_memory_kib, test_vm_cpus)};
  std::vector<const HostView*> usable;
  for (const HostView& host : cluster.hosts) {
    if (std::string why = why_host_is_skipped(host, host.id == only_host); !why.empty())
      tour.skipped[host.id] = why;
    if (!tour.skipped.contains(host.id) && host.id != only_host) usable.push_back(&host);
  }
  // The VM takes the direction of an upgrade, and begins on a host that can run it.
  std::ranges::stable_sort(usable, {}, [](const HostView* host) {
    return std::pair(host->lacks_kvm || !StateIndex::answers(*host),
                     major_version(host->platform.qemu_version));
  });
  const HostView* tested = find_by(cluster.hosts, &HostView::id, only_host);
  if (only_host != HostId{} && !tested) return {.obstacle = "its host is no longer a member"};
  for (const HostView* host : usable) {
    if (can_share_vm(tested ? *tested : *usable.front(), *host)) {
      tour.hosts.push_back(host->id);
    } else if (!tested) {
      tour.skipped[host->id] =
          "has another kind of CPU than " + usable.front()->name + "; test it with --host";
    }
  }
  const auto describe_skip = [&](const auto& skip) {
    return find_by(cluster.hosts, &HostView::id, skip.first)->name + " " + skip.second;
  };
  if (const auto own = tour.skipped.find(only_host); own != tour.skipped.end())
    return {.obstacle = describe_skip(*own)};
  if (tour.hosts.empty() && (!tested || !tour.skipped.empty())) {
    return {.obstacle = (tested ? "no host can be the partner of " + tested->name
                                : "no host can take the test VM") +
                        ": " + manifests::join(tour.skipped, "; ", describe_skip)};
  }
  if (!tested) return tour;
  if (tour.hosts.empty()) return {{only_host}};
  return {{tour.hosts.front(), only_host}};
}

void conclude(api::SelftestReport& report, const std::string& error) {
  using Result = api::SelftestResult;
  const auto count = [&](Result::Value result) {
    return std::ranges::count(report.steps(), result, &api::SelftestStep::result);
  };
  const auto* failed = find_by(report.steps(), &api::SelftestStep::result, Result::failed);
  report.set_passed(error.empty() && !failed);
  if (!error.empty()) {
    report.set_message(error);
  } else if (failed) {
    const auto others = count(Result::failed) - 1;
    report.set_message(failed->step() + " on " + failed->host() + ": " + failed->message() +
                       (others > 0 ? " (and " + counted(others, "more failure") + ")" : ""));
  } else {
    report.set_message(counted(count(Result::passed), "step") + " passed, " +
                       std::to_string(count(Result::skipped)) + " skipped");
  }
}

}  // namespace cierzo::selftest
