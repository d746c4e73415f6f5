// Mutations: switches that disable one safety rule each, to show that a test detects its absence.
// Production code never sets one. The rules are those of docs/design/LEADERSHIP.md. The guard has a
// list of its own, in agent/guard/policy.hpp.
#pragma once
#include <bitset>
#include <cstddef>

namespace cierzo {

// tests/simulation/election/mutation_names.hpp lists the names in the same order.
enum class Mutation {
  rule_4,                   // a voter accepts a Coordinator despite a grant to another host
  rule_4_own,               // the candidate does not recheck its own vote
  rule_5,                   // the leader uses its own catalog instead of the quorum's newest
  rule_7,                   // a restarted voter does not wait
  rule_8,                   // a Release cancels a grant of any term
  rule_8_deadline,          // a Release does not lower the host's own deadline
  rule_8_every_term,        // a failed candidate keeps leading its older term
  rule_9_granted,           // every acknowledgment counts as a vote
  rule_10_late,             // a forwarded change is begun however old it is
  rule_12,                  // a host lease runs from receipt, not from the echoed stamp
  rule_12_boot,             // echoes of another boot count
  rule_14,                  // a host is lost when it is unreachable, not when its bound has passed
  rule_14_stopped,          // stopped hosts become lost by timeout
  rule_14_seen_since,       // a fencing record stays valid after its host has answered
  rule_15,                  // a new leader assumes that unreachable hosts have no lease
  rule_15_last_led,         // the shorter bound goes to the last promised leader
  rule_16,                  // a paused VM resumes although it was replaced
  rule_17,                  // commands at or below the high-water mark are executed
  rule_17_boot,             // commands for another boot or state are executed
  rule_17_epoch,            // commands of an earlier lease epoch are executed
  rule_20,                  // a voter applies a Store below its promise
  rule_20_follows,          // a Store applies to any catalog
  rule_20_unsynced,         // an acknowledgment names a catalog that is not on disk yet
  rule_22,                  // a voter that lost its state votes
  rule_22_unjoined,         // a host that has not joined the recovered cluster is lost by timeout
  rule_22_alone,            // a host joins the recovered cluster although it has a leader
  rule_22_suffice,          // recovery is allowed although the other voters have a quorum
  rule_22_called,           // a host that is called to join keeps voting in the former cluster
  rule_22_led,              // a host that was called while it had a leader joins later
  rule_23_both_quorums,     // a change of voters needs only a quorum of the new voters
  rule_23_one_at_a_time,    // a change begins before the previous one is committed
  rule_23_committed_first,  // a new leader finishes a change before its first commit
  rule_23_newest_seen,      // a candidate ignores newer memberships
  rule_34_expired,          // a longer timing is forgotten before its leases have expired
  rule_34_inherited,        // a new leader ignores the extensions of earlier leaders
  rule_34_late,             // a host accepts an extension from before the end that it acknowledged
  rule_34_listed,           // a host gets an extension before the committed catalog lists it
  rule_34_returned,         // a maintenance is forgotten although a host still holds its extension

  // The planner or the fake driver obeys these. The second number is the clause of the rule.
  rule_25_1_early_in_sync,     // a replica counts as in sync while it is being copied
  rule_25_2_start_in_sync,     // a new VM starts while the record is in sync
  rule_25_3_promote_syncing,   // a replica is promoted while the record is syncing
  rule_25_4_server_survives,   // a replica's server outlives the promotion, or is restarted
  rule_25_5_reuse_files,       // a new replica reuses the files of the last one
  rule_25_6_trust_recovered,   // a recovered catalog is trusted
  rule_25_7_attach_unflushed,  // an attach omits the flush and the volumes
  rule_25_8_failing_disk,      // a VM is detached onto a failing disk
  rule_25_9_keep_generation,   // a live migration or a restore keeps the generation
  rule_25_11_late_bitmap,      // a bitmap begins when its replica is detached
  rule_25_12_trust_bitmap,     // a bitmap is trusted after a crash
  rule_25_13_dropped_replica,  // a VM resumes on a replica that it dropped while migrating
  rule_25_14_one_of_two,       // a write succeeds if one of two replicas has it
  rule_29_2_unfenced,          // a standby takes over before the old VM is fenced
  rule_29_4_unmounted,         // a standby takes over although no VM has mounted the volumes
  rule_35_1_unrecorded,        // a VM is released without a record
  rule_35_2_unconfirmed,       // a release record is deleted without the host's confirmation
  rule_35_3_counts_as_fenced,  // a released VM counts as fenced when its host is lost
  rule_35_4_reuse_address,     // the address of a released VM is reused
  rule_35_5_migrate,           // a released VM migrates
  rule_37_2_no_replica,        // a VM on a hung disk is killed although no replica can take over
  rule_37_3_unfenced,          // a replica takes over from a hung disk before its VM is fenced
  rule_39_1_former_cluster,    // a job goes on after a recovery of the cluster
  rule_39_2_other_resource,    // a job goes on with a later resource of the same name
  rule_39_3_unheld,            // a VM starts although a job is about to replace its disks
  rule_40_shared_address,      // a VM gets an address that another one still uses
  count
};

using Mutations = std::bitset<static_cast<std::size_t>(Mutation::count)>;

// Returns true if a test has disabled the rule.
inline bool has(const Mutations& mutations, Mutation mutation) {
  return mutations.test(static_cast<std::size_t>(mutation));
}

}  // namespace cierzo
