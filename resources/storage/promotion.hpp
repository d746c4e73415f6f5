// The changes of a ReplicationRecord, and the questions that decide on a promotion. Pure.
// (docs/design/LEADERSHIP.md, rule 25)
//
// The leader stores one change at a time, each made from the stored record, and sends no command
// that depends on a change before a quorum has it. Degrading and promoting both leave `in_sync` and
// raise the generation, so only one of them can follow it.
#pragma once
#include <cstdint>
#include <string>

#include "resources/model/state_index.hpp"

namespace cierzo {

// True when the VM may be, or may become, attached to the record's replica.
[[nodiscard]] inline bool has_replica(const ReplicationRecord& record) {
  return record.state == ReplicationState::syncing || record.state == ReplicationState::in_sync;
}

// True when the instance fails over by a promotion, and so needs a second host with memory for it.
[[nodiscard]] inline bool needs_standby_host(const Instance& instance) {
  return storage_traits(instance.disk).replicated;
}

// True when a test has disabled this clause of rule 25, to show that the simulator notices.
[[nodiscard]] inline bool ignores_clause(const ClusterState& cluster, int clause) {
  return cluster.disabled_clause == clause;
}

// The lowest generation that this cluster has assigned itself. A recovered catalog may be older
// than the disks, so what it says about a lower generation is not trusted. (rule 25.6)
[[nodiscard]] std::uint64_t first_trusted_generation(const ClusterState& cluster);

// Gives the record a new state, under a generation that no host has reported for the instance.
void change_replication(const ClusterState& cluster, const StateIndex& index, DiskRecord& record,
                        ReplicationState state);

// Raises the generation to the first of a new timeline, because the instance continues on a disk
// that may lack data of its replicas. The record must not name a current replica. A second call
// changes nothing. (rule 25.5)
void begin_timeline(ReplicationRecord& record);

// Makes the record name this replica as the instance's next disk.
void begin_promotion(const ClusterState& cluster, const StateIndex& index, DiskRecord& record,
                     const HostedReplica& replica);

// The generation of the replica that is in sync, or that was in sync before a start whose VM has
// not run. It is 0 if there is none. (rule 25.8)
[[nodiscard]] std::uint64_t generation_with_all_writes(const ClusterState& cluster,
                                                       const DiskRecord& record);
// That replica if its host answers, or nullptr.
[[nodiscard]] const HostedReplica* find_replica_with_all_writes(const ClusterState& cluster,
                                                                const StateIndex& index,
                                                                const DiskRecord& record);

// The replica of the record's generation, if the record has one and its host has reported it.
[[nodiscard]] const HostedReplica* find_current_replica(const StateIndex& index,
                                                        const DiskRecord& record);

// True when an outdated replica may have data that the disk with this ID lacks, so that it must be
// retained and not erased: it belongs to a former disk or timeline, or predates a recovery.
// (rule 25.5)
[[nodiscard]] bool may_be_last_copy(const ClusterState& cluster, const ReplicationRecord& record,
                                    const Replica& replica, const std::string& disk_id);

// The newest complete replica on a host that answers, or nullptr. It may lack acknowledged writes,
// so only an administrator promotes it.
[[nodiscard]] const HostedReplica* find_complete_replica(const StateIndex& index,
                                                         const InstanceName& name);

}  // namespace cierzo
