#include "agent/api/handlers/hosts_view.hpp"

#include <algorithm>

#include "resources/common/text.hpp"

namespace cierzo {
namespace {

const char* to_string(HostDrain drain) {
  switch (drain) {
    case HostDrain::no:
      return "no";
    case HostDrain::keep_disks:
      return "keep-disks";
    case HostDrain::all:
      return "all";
  }
  return "";
}

const char* to_string(Leaving::Way way) {
  switch (way) {
    case Leaving::Way::goes:
      return "goes";
    case Leaving::Way::waits:
      return "waits";
    case Leaving::Way::stays:
      return "stays";
  }
  return "";
}

std::string until(Duration left) {
  return left == Duration::zero() ? "" : " for another " + in_words(left);
}

const DesiredResource* resource_of(const ClusterState& cluster, const InstanceName& name) {
  for (const DesiredResource& desired : cluster.desired) {
    const auto is_it = [&](const Instance& instance) { return instance.name == name; };
    const auto& all = desired.instances;
    if (std::any_of(all.begin(), all.end(), is_it)) return &desired;
  }
  return nullptr;
}

// One that the plan says nothing of: only its disk is there, or it is on its way.
api::LeavingRow row_of(const ClusterState& cluster, const Plan& plan, const Observed& seen) {
  api::LeavingRow row{seen.name.value, "goes", false, {}, false};
  const DesiredResource* desired = resource_of(cluster, seen.name);
  const bool stopped = desired && desired->resource->ensure == Ensure::stopped;
  if (stopped && seen.presence == Presence::absent) {
    row.way = "disk";
    row.reason = "its resource is stopped, and its disk waits there";
    return row;
  }
  for (const Blocked& blocked : plan.blocked) {
    if (blocked.instance == seen.name) row.reason = blocked.reason;
  }
  for (const Action& action : plan.actions) {
    if (action.instance == seen.name) row.reason = action.reason;
  }
  if (row.reason.empty()) row.reason = "runs elsewhere; its old disk goes once it serves there";
  return row;
}

}  // namespace

void add_upkeep(api::HostRow& row, const HostMaintenance& upkeep, Duration left) {
  const HostId host{row.id};
  const auto add = [&row](const std::string& text) {
    row.reason += (row.reason.empty() ? "" : "; ") + text;
  };
  const auto drained = upkeep.drained.find(host);
  row.drain = to_string(drained == upkeep.drained.end() ? HostDrain::no : drained->second);
  if (drained != upkeep.drained.end()) {
    add("drained: gets nothing to run before agentctl undrain " + row.name);
  }
  const bool alone = upkeep.maintenance.contains(host);
  row.maintenance = alone || upkeep.maintenance.contains(HostId{});
  if (alone) {
    add("in maintenance" + until(left) +
        ": nothing is done there; to end it: agentctl maintenance off " + row.name);
  }
}

std::string cluster_in_maintenance(Duration left) {
  return "maintenance: nothing is started, stopped or repaired on any host" + until(left) +
         "; to end it: agentctl maintenance off";
}

api::DrainView drain_view(const ClusterState& cluster, const Plan& plan, HostId host) {
  api::DrainView view;
  for (const HostView& one : cluster.hosts) {
    if (one.id != host) continue;
    view.host = one.name;
    view.drain = to_string(one.drain);
  }
  std::set<std::string> listed;
  for (const Leaving& one : plan.leaving) {
    if (one.host != host) continue;
    listed.insert(one.instance.value);
    view.instances.push_back(
        {one.instance.value, to_string(one.way), one.loses_disk, one.reason, one.live});
  }
  for (const Observed& seen : cluster.observed) {
    const bool there = seen.presence != Presence::absent || seen.overlay;
    if (seen.host != host || !there || !listed.insert(seen.name.value).second) continue;
    view.instances.push_back(row_of(cluster, plan, seen));
  }
  for (const InFlight& sent : cluster.in_flight) {
    const std::string& name = sent.action.instance.value;
    if (sent.action.on != host || !listed.insert(name).second) continue;
    view.instances.push_back({name, "goes", false, "a command for it is under way", false});
  }
  return view;
}

api::RebalanceView rebalance_view(const ClusterState& cluster, const Plan& plan,
                                  const std::vector<Better>& better) {
  const auto name_of = [&](HostId id) {
    const auto found = std::find_if(cluster.hosts.begin(), cluster.hosts.end(),
                                    [&](const HostView& host) { return host.id == id; });
    return found == cluster.hosts.end() ? std::string() : found->name;
  };
  api::RebalanceView view;
  for (const Better& one : better) {
    view.moves.push_back({one.move.instance.value, name_of(one.move.from), name_of(one.move.to),
                          one.reason, one.loses_disk, one.live});
  }
  view.staying = bound_by_storage(cluster);
  if (!cluster.move || plan.move_over) return view;
  view.moving = cluster.move->instance.value;
  view.moves.clear();  // Until it has come nobody knows what is best then.
  for (const Blocked& blocked : plan.blocked) {
    if (blocked.instance != cluster.move->instance) continue;
    view.reason = blocked.reason;
    view.failed = !blocked.waiting;
  }
  return view;
}

std::map<std::string, std::string> left_on_drained(const ClusterState& cluster,
                                                   const ResourceName& resource) {
  std::map<std::string, std::string> left;
  for (const Observed& seen : cluster.observed) {
    const DesiredResource* desired = resource_of(cluster, seen.name);
    const bool stopped = desired && desired->resource->name == resource &&
                         desired->resource->ensure == Ensure::stopped;
    if (!stopped || seen.presence != Presence::absent || !seen.overlay) continue;
    for (const HostView& host : cluster.hosts) {
      if (host.id == seen.host && host.drain == HostDrain::all) left[host.name] = seen.name.value;
    }
  }
  return left;
}

api::ApiResponse would_lose_disks(const std::map<std::string, std::string>& left) {
  std::vector<std::string> mistakes;
  for (const auto& [host, instance] : left) {
    mistakes.push_back("the disk of " + instance + " is on " + host + ", which is drained");
  }
  return api::refused("it would not begin on the disks that it has", std::move(mistakes),
                      "first: agentctl undrain " + left.begin()->first);
}

}  // namespace cierzo
