#include "tests/simulation/cluster/replica_checker.hpp"

#include <algorithm>

#include "tests/support/drivers/replication.hpp"

namespace cierzo::simulation {
namespace {

const Leader* acting_leader(const Simulator& cluster) {
  const auto leads = cluster.leader();
  return leads ? cluster.agent(*leads)->leader() : nullptr;
}

}  // namespace

std::string find_unsafe_replica(Simulator& cluster, const Leader& leader) {
  const auto& recovered = leader.desired().recovered();
  for (const auto& [name, record] : leader.desired().disk_records()) {
    const ReplicationRecord& replication = record.replication;
    if (replication.state != ReplicationState::in_sync) continue;
    if (recovered && replication.generation >> 32 < recovered->first_term.counter) continue;
    if (record.abandoned || !record.restore.empty()) continue;
    for (const RecordedReplica& recorded : replication.replicas) {
      const FakeReplication& host = cluster.hypervisor(recorded.host).replication();
      for (const Replica& replica : host.replicas()) {
        if (!recorded.in_sync || replica.instance != name ||
            replica.generation != recorded.generation)
          continue;
        const std::size_t missing = cluster.data().missing(name, host.flushed_data(replica));
        if (missing == 0) continue;
        return "data: the replica of " + name.value + " on " + node_name(recorded.host) +
               " is recorded as in sync, but lacks " + std::to_string(missing) + " writes";
      }
    }
  }
  return {};
}

std::string find_missing_redundancy(Simulator& cluster) {
  const Leader* leader = acting_leader(cluster);
  if (leader == nullptr) return "no leader; ";
  const ClusterState state = leader->cluster();
  std::map<InstanceName, std::vector<Replica>> replicas;
  for (const HostView& host : state.hosts) {
    if (!cluster.is_up(host.id)) continue;
    for (const Replica& replica : cluster.hypervisor(host.id).replication().replicas()) {
      replicas[replica.instance].push_back(replica);
    }
  }
  std::string text;
  for (const DesiredResource& desired : state.desired) {
    for (const auto& [name, surplus] : desired.surplus) replicas.erase(name);
    for (const Instance& instance : desired.instances) {
      const std::vector<Replica> own = std::exchange(replicas[instance.name], {});
      const auto primary = cluster.host_of_vm(instance.name);
      if (!storage_traits(instance.disk).replicated || !primary) continue;
      const auto vm = cluster.hypervisor(*primary).vms().at(instance.name);
      if (vm.stalled) text += instance.name.value + " is stalled; ";
      const auto slow = value_or(state.disk_records, instance.name).replication.slow;
      const auto spares = std::ranges::count_if(state.hosts, [&](const HostView& host) {
        // See rule 25.16 (slow replicas).
        if (slow && slow->host == host.id && host.degraded && !vm.attached.empty()) return false;
        return host.id != *primary && cluster.is_up(host.id) && host.drain == HostDrain::no;
      });
      const int wanted = instance.replication.copies - 1;
      const auto is_attached = [&](const Replica& candidate) {
        return candidate.complete && vm.attached.contains(candidate.generation);
      };
      if (spares < wanted) continue;
      if (std::ssize(own) == wanted && std::ranges::all_of(own, is_attached)) continue;
      text += instance.name.value + " has " + std::to_string(own.size()) + " replicas" +
              (vm.attached.empty() ? " and is not attached; " : "; ");
    }
  }
  for (const auto& [name, left] : replicas) {
    const bool is_kept = state.disk_records.contains(name);  // Its disk is retained.
    if (!left.empty() && !is_kept) text += "a replica of " + name.value + " is left; ";
  }
  return text;
}

std::string find_wrong_standbys(const Simulator& cluster) {
  const Leader* leader = acting_leader(cluster);
  if (leader == nullptr) return "no leader; ";
  std::map<InstanceName, StandbyStatus> wanted = plan(leader->cluster()).standbys;
  std::string text;
  for (const HostView& host : leader->cluster().hosts) {
    if (!cluster.is_up(host.id)) continue;
    for (const Standby& standby : cluster.hypervisor(host.id).standbys()) {
      const auto known = wanted.extract(standby.instance);
      if (!known || known.mapped().host != host.id ||
          known.mapped().state != StandbyStatus::State::ready)
        text += "the standby of " + standby.instance.value + " on " + host.name +
                " is surplus or not ready; ";
    }
  }
  for (const auto& [name, status] : wanted) {
    const auto record = cluster.disk_record(name);
    const bool lacks_replica = record && record->replication.state == ReplicationState::degraded;
    if (!status.blocked && !lacks_replica)
      text += name.value + " has no standby: " + status.reason + "; ";
  }
  return text;
}

std::uint64_t count_generations(const Simulator& cluster) {
  const Leader* leader = acting_leader(cluster);
  std::uint64_t sum = 0;
  if (leader == nullptr) return sum;
  for (const auto& [name, record] : leader->desired().disk_records()) {
    sum += record.replication.generation & UINT32_MAX;
  }
  return sum;
}

}  // namespace cierzo::simulation
