// What an administrator does with hosts, as the leader sees it: hosts that are to be empty, and
// hosts, or the site, on which he works.
//
// A maintenance that ends by itself has no time of day, which hosts may not agree on: the catalog
// has what is left of it, written down anew every minute. So the next leader, which counts from
// when it leads, ends it too late rather than too early: by what was not written down, and by the
// time without a leader.
#include <algorithm>
#include <utility>

#include "agent/leader/leader.hpp"
#include "resources/common/text.hpp"

namespace cierzo {
namespace {

constexpr Duration note_every = std::chrono::minutes(1);

}  // namespace

void Leader::observe_maintenance(ClusterState& cluster) const {
  const HostMaintenance& upkeep = desired_.upkeep();
  cluster.maintenance = upkeep.maintenance.contains(HostId{});
  cluster.move = upkeep.move;
  for (HostView& host : cluster.hosts) {
    if (const auto drained = upkeep.drained.find(host.id); drained != upkeep.drained.end()) {
      host.drain = drained->second;
    }
    const auto under = upkeep.maintenance.find(host.id);
    if (under == upkeep.maintenance.end()) continue;
    host.maintenance = true;
    const auto& had = under->second.instances;
    if (host.state == HostState::lost) host.held_instances.insert(had.begin(), had.end());
  }
}

void Leader::note_maintenance() {
  const auto& under = desired_.upkeep().maintenance;
  std::erase_if(endings_, [&](const auto& entry) { return !under.contains(entry.first); });
  for (const auto& [host, record] : under) {
    if (record.left == Duration::zero()) {
      endings_.erase(host);
    } else if (Ending& ending = endings_[host]; ending.left != record.left) {
      ending = {record.left, executor_.now(), executor_.now() + record.left};
    }
  }
}

void Leader::tend_maintenance() {
  if (endings_.empty() || hooks_.writing()) return;
  const Time now = executor_.now();
  std::vector<election::CatalogChange> changes;
  for (const auto& [host, ending] : endings_) {
    if (now >= ending.end) {
      changes.push_back({maintenance_key(host), std::nullopt});
    } else if (now - ending.noted >= note_every) {
      MaintenanceRecord record = desired_.upkeep().maintenance.at(host);
      record.left = ending.end - now;
      changes.push_back({maintenance_key(host), encode_maintenance(record)});
    }
  }
  if (!changes.empty()) hooks_.write(std::move(changes));
}

Duration Leader::maintenance_left(HostId host) const {
  const auto ending = endings_.find(host);
  if (ending == endings_.end()) return {};
  return std::max<Duration>(ending->second.end - executor_.now(), std::chrono::seconds(1));
}

// Whoever begins or ends it; that less is left of it is no news.
void Leader::report_maintenance(const HostMaintenance& before) {
  const HostMaintenance& now = desired_.upkeep();
  const auto tell = [&](HostId host, const std::string& what) {
    const std::string name = host == HostId{} ? "" : host_name(host);
    hooks_.event("host", name, (name.empty() ? "the site" : "host " + name) + ": " + what);
  };
  for (const auto& [host, drain] : now.drained) {
    const auto known = before.drained.find(host);
    if (known != before.drained.end() && known->second == drain) continue;
    tell(host, drain == HostDrain::all ? "is drained"
                                       : "is drained, but for VMs that would lose their disks");
  }
  for (const auto& [host, drain] : before.drained) {
    if (!now.drained.contains(host)) tell(host, "is not drained any more");
  }
  if (now.move && now.move != before.move) {
    hooks_.event("instance", now.move->instance.value,
                 now.move->instance.value + ": is to move from " + host_name(now.move->from) +
                     " to " + host_name(now.move->to) + ": the site is balanced");
  }
  for (const auto& [host, record] : now.maintenance) {
    if (before.maintenance.contains(host)) continue;
    tell(host,
         "in maintenance" +
             (record.left == Duration::zero() ? std::string() : " for " + in_words(record.left)));
  }
  for (const auto& [host, record] : before.maintenance) {
    if (!now.maintenance.contains(host)) tell(host, "maintenance has ended");
  }
}

}  // namespace cierzo
