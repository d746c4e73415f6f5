#include "resources/storage/promotion.hpp"

#include <algorithm>

namespace cierzo {
namespace {

// A timeline is a range of generations, so it needs no field in records or replicas. A disk that
// uses up its range only has one more replica retained.
constexpr std::uint64_t timeline_length = 1'000'000;

}  // namespace

// A recovered cluster's terms are above those of its past, and no disk has 2^32 generations.
std::uint64_t first_trusted_generation(const ClusterState& cluster) {
  if (!cluster.recovered || ignores_clause(cluster, 6)) return 0;
  return cluster.recovered->first_term.counter << 32;
}

void change_replication(const ClusterState& cluster, const StateIndex& index, DiskRecord& record,
                        ReplicationState state) {
  std::uint64_t last = std::max(record.replication.generation, first_trusted_generation(cluster));
  for (const HostedReplica& one : index.replicas(record.instance)) {
    last = std::max(last, one.replica->generation);
  }
  for (const Observed* seen : index.observed(record.instance)) {
    last = std::max(last, seen->link.generation);
  }
  record.replication = {state, last + 1, record.replication.replica, 0,
                        record.replication.before_start};
}

void begin_timeline(ReplicationRecord& record) {
  record.generation += (timeline_length - record.generation % timeline_length) % timeline_length;
}

void begin_promotion(const ClusterState& cluster, const StateIndex& index, DiskRecord& record,
                     const HostedReplica& replica) {
  change_replication(cluster, index, record, ReplicationState::promoting);
  record.replication.replica = record.next_host = replica.host->id;
  record.replication.promoted = replica.replica->generation;
  record.abandoned = false;
  // Only the promoted disk is newer than this, so no other disk is taken for it.
  for (const Observed* seen : index.observed(record.instance)) {
    record.incarnation = std::max(record.incarnation, seen->incarnation);
  }
}

std::uint64_t generation_with_all_writes(const ClusterState& cluster, const DiskRecord& record) {
  const ReplicationRecord& replication = record.replication;
  if (replication.state == ReplicationState::in_sync) return replication.generation;
  const bool holds = replication.state == ReplicationState::degraded && !record.abandoned &&
                     record.restore.empty() &&
                     replication.promoted >= first_trusted_generation(cluster);
  return holds ? replication.promoted : 0;
}

const HostedReplica* find_replica_with_all_writes(const ClusterState& cluster,
                                                  const StateIndex& index,
                                                  const DiskRecord& record) {
  const std::uint64_t generation = generation_with_all_writes(cluster, record);
  for (const HostedReplica& one : index.replicas(record.instance)) {
    const bool is_it = generation != 0 && one.host->id == record.replication.replica &&
                       one.replica->generation == generation;
    if (is_it && StateIndex::answers(*one.host)) return &one;
  }
  return nullptr;
}

const HostedReplica* find_current_replica(const StateIndex& index, const DiskRecord& record) {
  if (!has_replica(record.replication)) return nullptr;
  for (const HostedReplica& one : index.replicas(record.instance)) {
    const bool is_current = one.host->id == record.replication.replica &&
                            one.replica->generation == record.replication.generation;
    if (is_current) return &one;
  }
  return nullptr;
}

bool may_be_last_copy(const ClusterState& cluster, const ReplicationRecord& record,
                      const Replica& replica, const std::string& disk_id) {
  const bool diverged = replica.generation / timeline_length < record.generation / timeline_length;
  return replica.complete && (diverged || replica.disk_id != disk_id ||
                              replica.generation < first_trusted_generation(cluster));
}

const HostedReplica* find_complete_replica(const StateIndex& index, const InstanceName& name) {
  for (const HostedReplica& one : index.replicas(name)) {
    if (one.replica->complete && StateIndex::answers(*one.host)) return &one;
  }
  return nullptr;
}

}  // namespace cierzo
