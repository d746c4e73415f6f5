// One host's part of the election, as a pure state machine. It tracks the leader, the leader lease,
// the host leases and the catalog. Comments cite the rules of LEADERSHIP.md.
//
// A Node reads no clock and does no I/O. The caller passes each event with the time, and gets an
// Output back. A Node is not thread-safe. Times are in nanoseconds.
//
// The caller must follow this contract:
// - Construct the Node from the stored state. Call tick() at once, and again at next_tick(). An
//   early tick is harmless; a late one costs liveness.
// - Call step() for every message, with the authenticated sender and a time read AFTER receipt.
// - Use the clock that LEADERSHIP.md describes under "Clock". `now` must never go back.
// - Check has_leader_lease() with a fresh clock before each effect: sending a command,
//   acknowledging a write, answering a read. A WriteCommitted that is handled after the lease has
//   ended has an unknown outcome. (rule 10: leader lease check)
// - Handle Outputs first in, first out, each in this order:
//     1. If deadline() has fallen, pass it to the guard.
//     2. Write and sync `persist`.
//     3. If deadline() has risen, pass it to the guard.
//     4. Send `messages`.
//     5. Act on `facts`.
//
// Later Outputs wait during a sync, but step() and tick() may be called meanwhile. That is safe,
// because a promise takes effect in memory and no message that depends on it is sent before it is
// on disk. Outbox (outbox.hpp) keeps this order, and knows which messages need not wait. Messages
// may be dropped, but `persist` must never be.
#pragma once
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <variant>
#include <vector>

#include "election/catalog/catalog.hpp"
#include "election/catalog/format_level.hpp"
#include "election/durable.hpp"
#include "election/leases/host_lease.hpp"
#include "election/leases/long_leases.hpp"
#include "election/membership/members.hpp"
#include "election/message.hpp"
#include "resources/common/ids.hpp"
#include "resources/common/mutation.hpp"

namespace cierzo::election {

// The caller's ID for a write, unique per Node.
using WriteId = Id<struct WriteTag, std::uint64_t>;

// What a host that has lost its election state still knows about the cluster that it belonged to.
// (rule 22: bootstrap and recovery)
struct FormerCluster {
  std::string id;                  // Empty if only disks of that cluster are left.
  std::uint64_t term_counter = 0;  // A term that the cluster has reached.
  std::uint32_t format_level = 0;
};

// The number of terms that a cluster recovery skips, to get beyond any term that the lost voters
// may have reached. Their commands are then older than all new ones.
// (rule 16: resume and incarnations; rule 17: command fencing)
inline constexpr std::uint64_t terms_skipped = 1'000'000;

// What a Node is told at its start, besides the stored state.
struct Config {
  HostId self;
  // The initial members, until the catalog has some. The list must be valid and include `self`.
  std::vector<Member> members;
  std::string key;   // This host's public key, as in Member::key.
  Timing timing;     // The initial timing, until the catalog has one.
  std::string boot;  // The host's boot ID.
  // Random IDs that the caller creates at each start.
  // (rule 14: lost and stopped hosts; rule 17: command fencing; rule 22: bootstrap and recovery)
  std::string fresh_cluster_id;  // Becomes Record::cluster if this host founds the cluster.
  std::string fresh_state_id;    // Becomes Record::state_id if this host has none yet.
  std::string run;               // Identifies this run of the agent.
  Time guard_deadline{};         // The guard's deadline from an earlier run, or zero.
  Mutations mutations{};         // For tests only.
  // Set if this host has lost its state. No cluster is founded with such a voter, because an empty
  // catalog would make orphans of its VMs.
  std::optional<FormerCluster> former_cluster{};
  // The format levels that this release supports. The stored Record::format_level must be among
  // them. (rule 38: format levels)
  FormatLevels format_levels{};
};

// A message that the caller must send.
struct Send {
  HostId to;
  Message message;
};

// Explains why there is no leader, or why a write was refused. (rule 21: no quorum)
struct QuorumStatus {
  std::size_t reachable = 0;  // Voters that sent a message recently, including this host.
  std::size_t needed = 0;
  std::size_t voters = 0;
  std::vector<HostId> missing;
};
// "1 of 3 voters reachable, 2 needed; missing: node2, node3"
std::string to_string(const QuorumStatus& quorum_status, const Members& members);

// Facts are the state changes that a Node reports, in the order in which they happened.

// This host has learned of a new leader, which is the term's owner, or no longer knows a leader.
struct LeaderChanged {
  std::optional<Term> leader;
};

// This host leads, but has not recovered the catalog yet.
struct LeaderLeaseBegan {
  Term term;
};

// The catalog is recovered, so the leader may act. (rule 5: taking office)
struct LeadershipReady {
  Term term;
};

struct LeaderLeaseEnded {
  Term term;
};

// A quorum has stored a change of the catalog. Only the leader reports this fact.
struct CatalogCommitted {
  Stamp stamp;
  std::vector<std::string> keys;  // The changed keys. Empty with `whole`.
  bool whole = false;  // True for the first commit of a term, after which any key may differ.
};

// A quorum has stored the write.
struct WriteCommitted {
  WriteId write;
  Stamp stamp;
};

// The leader lease ended during the write, which may or may not be stored.
// (rule 10: leader lease check)
struct WriteUnknown {
  WriteId write;
};

enum class RefusalReason {
  not_leader,
  recovering,  // The new leader has not recovered the catalog yet.
  too_many,    // The queue of writes is full.
  changing,    // Another membership change is in progress. (rule 23: membership changes)
  // membership_change_errors() found an error, the change would replace the leader's own computer,
  // or propose() was given members_key.
  invalid,
  voter_unreachable,  // The future voter does not answer or cannot be admitted.
  no_quorum,          // Too few of the required voters answer.
};

// The write was refused, and nothing was stored.
struct WriteRefused {
  WriteId write;
  RefusalReason reason;
  QuorumStatus quorum_status;
};

// The leader reports these four facts when a host's Liveness changes. It repeats HostOnline when
// the host's boot ID, state ID or agent run changes.
struct HostOnline {
  HostId host;
  std::string boot;
  std::string state_id;
  std::string run;
};
struct HostUnreachable {
  HostId host;
};
struct HostStopped {
  HostId host;
};
struct HostLost {
  HostId host;
};

// A host has sent the leader its first inventory digest of the term, or its digest or its lease
// epoch has changed.
struct InventoryDigest {
  HostId host;
  std::string digest;
};

// Node::members() changed, so the transport needs the new peers.
struct MembersChanged {
  Members members;
};

// This host founded the cluster. (rule 22: bootstrap and recovery)
struct ClusterFounded {
  std::string cluster;
};

// This host was admitted and now has state. (rule 22: bootstrap and recovery)
struct StateJoined {
  std::string cluster;
  Stamp catalog;
};

// This host has moved to a recovered cluster. (rule 22: bootstrap and recovery)
struct ClusterRecovered {
  std::string former, cluster;
  bool here = false;  // True if this host ran the recovery, false if it joined.
};

// A cluster was recovered from this one although this one is alive, and its leader `by` has called
// this host to join. Reported once per rival cluster. (rule 22: bootstrap and recovery)
struct RivalCluster {
  HostId by;
  std::string cluster;
};

// The cluster has a format level that this release does not support. The Node does nothing from now
// on, and the caller must end without disarming the guard. (rule 38: format levels)
struct FormatLevelUnsupported {
  std::uint32_t level = 0;
};

using Fact = std::variant<LeaderChanged, LeaderLeaseBegan, LeadershipReady, LeaderLeaseEnded,
                          CatalogCommitted, WriteCommitted, WriteUnknown, WriteRefused, HostOnline,
                          HostUnreachable, HostStopped, HostLost, InventoryDigest, MembersChanged,
                          ClusterFounded, StateJoined, ClusterRecovered, RivalCluster,
                          FormatLevelUnsupported>;

// What the caller must do after an event, in the order that the top of this file gives.
struct Output {
  Persist persist;  // Empty if there is nothing to write.
  std::vector<Send> messages;
  std::vector<Fact> facts;
};

// A host's part in the election. A `stateless` host has not joined a cluster, or is a voter that
// waits to be admitted. A `waiting` host may not vote yet, because it has just restarted, or
// because the leader of a recovered cluster has called it to join. A `candidate` is in a round of
// Election messages, or has asked for votes.
enum class Role { stateless, waiting, follower, candidate, leader };

// What a host without state knows about the other voters. Each list names voters.
// (rule 22: bootstrap and recovery)
struct StateStatus {
  bool has_state = true;
  std::vector<HostId> silent;      // No recent answer. Founding a cluster needs all voters.
  std::vector<HostId> with_state;  // The cluster exists, and its leader must admit this host.
  std::vector<HostId> disagree;    // Their configuration lists different voters.
};

// A request to recover the cluster from one voter's state. (rule 22: bootstrap and recovery)
struct Recovery {
  std::string cluster;          // The new, random cluster ID.
  std::vector<Member> members;  // Node::members(), perhaps with new addresses.
  std::set<HostId> lost;  // The hosts that the administrator confirms as gone or without state.
  std::vector<CatalogChange> changes{};  // They are stored in the same write as the recovery.
};

enum class RecoveryRefusal {
  no_vote,  // This host is no voter, or has lost a state that another voter may still have.
  has_leader,
  had_leader_recently,  // Less than a host lease has passed since the last leader or the start.
  others_have_quorum,   // The remaining voters could elect a leader without this host.
};

// The term and sending time of a received heartbeat. A forwarded request names the newest one, so
// the leader can bound the request's age by its own clock. (rule 10: leader lease check)
struct HeartbeatStamp {
  Term term;
  Time at{};
};

// The progress of a network maintenance. `pending` and `unreachable` are filled in only on the
// leader. (rule 34: long leases)
struct NetworkMaintenanceStatus {
  Duration left{};              // Zero if there is none, or it has ended.
  std::vector<HostId> pending;  // Online hosts that have not acknowledged its start or its end.
  // The remaining lease time of each unreachable host. After the maintenance, a host is listed only
  // while its lease is longer than an ordinary one.
  std::map<HostId, Duration> unreachable;
};

class Node {
 public:
  Node(Config config, Durable durable, Time now);
  ~Node();
  Node(const Node&) = delete;
  Node& operator=(const Node&) = delete;

  // Handles a message, and then everything that has become due.
  [[nodiscard]] Output step(Time now, HostId from, const Message& message);
  [[nodiscard]] Output tick(Time now);  // Handles the timers that are due.
  Time next_tick() const;               // Time::max() if no timer is pending.

  // Proposes a write in which each key appears at most once. Exactly one WriteCommitted,
  // WriteRefused or WriteUnknown follows, in this Output or a later one. Writes commit in the order
  // proposed.
  [[nodiscard]] Output propose(Time now, WriteId write, std::vector<CatalogChange> changes);

  // Proposes a new membership, and is answered like a write. WriteCommitted means that the change
  // is finished, unless it removes this host's vote; then the next leader finishes it.
  // (rule 23: membership changes)
  [[nodiscard]] Output change_members(Time now, WriteId write, std::vector<Member> members);

  // Returns why this host may not recover the cluster, or nothing if it may.
  // (rule 22: bootstrap and recovery)
  std::optional<RecoveryRefusal> recovery_refusal(Time now, const std::set<HostId>& lost) const;
  // Makes this host the only voter of a new cluster. recovery_refusal() must have allowed it at the
  // same `now`. The hosts in `lost` are confirmed lost; the others are unknown until they join.
  [[nodiscard]] Output recover(Time now, const Recovery& recovery);

  // True if the host has recently sent a message as a member of a rival cluster.
  // (rule 22: bootstrap and recovery)
  bool is_rival(HostId host, Time now) const;

  // Steps down for a clean stop, so that the other voters elect a leader without waiting. This host
  // only follows afterward. (rule 8: releasing a term)
  [[nodiscard]] Output release(Time now);

  // Steps down as the leader in favor of the voter `successor`. A normal election follows, in which
  // the other voters wait one leader lease before they stand as candidates themselves.
  // (rule 8: releasing a term)
  [[nodiscard]] Output hand_over(Time now, HostId successor);

  // Changes Config::key to this host's Member::next_key. Returns false, and changes nothing, if the
  // members do not list the key for this host. (rule 23: membership changes)
  [[nodiscard]] bool use_key(const std::string& key);
  const std::string& key() const;

  // Sets whether a live guard manages this host's VMs; initially true. An unguarded host asks for
  // no host lease, so its lease expires even if it is the leader. (rule 13: self-fencing)
  void set_guarded(bool guarded);

  // Sets whether this host lets the other voters stand first; initially false. It still votes, and
  // stands if no other voter wins. (rule 36: leader handover)
  void set_reluctant(bool reluctant);

  // Sets the digest of this host's inventory, which every HeartbeatAck carries to the leader. The
  // election only compares it, and reports a change as InventoryDigest.
  void set_inventory_digest(std::string digest);

  // Reports that the connection to `peer` has broken. If the peer is a voter, this host's next
  // election round need not wait for its retry delay. A lease grant is never shortened.
  // (rule 11: broken connections)
  [[nodiscard]] Output connection_broken(Time now, HostId peer);

  // ---- Leadership
  Role role() const;
  std::optional<Term> leader_term() const;  // As far as this host knows.
  Term term() const;                        // The highest term promised or seen in a heartbeat.
  // Call it with a fresh clock. (rule 10: leader lease check)
  bool has_leader_lease(Time now) const;
  bool is_ready_to_lead(Time now) const;  // Has the lease and the catalog. (rule 5: taking office)
  Time leader_lease_until() const;        // Zero unless this host leads.
  // The newest heartbeat of leader_term(), if that is another host.
  std::optional<HeartbeatStamp> last_heartbeat() const;
  // Returns the age of one of this leader's heartbeats, or nothing if it is not from this term.
  std::optional<Duration> age_of(const HeartbeatStamp& beat, Time now) const;
  QuorumStatus quorum_status(Time now) const;  // (rule 21: no quorum)
  // The members in use, maybe uncommitted. (rule 23: membership changes)
  const Members& members() const;
  const Timing& timing() const;

  // True if this host has an unexpired host lease of host_lease_term(), and so may execute
  // commands. Call it with a fresh clock. (rule 12: host lease; rule 17: command fencing)
  bool host_lease_valid(Time now) const;
  Term host_lease_term() const;  // The highest term of a received heartbeat. (rule 12: host lease)
  std::uint64_t lease_epoch(Time now) const;  // 0 without a valid lease. (rule 17: command fencing)
  // When the guard must pause this host's VMs. (rule 12: host lease; rule 13: self-fencing)
  Time deadline() const;
  // Returns how long the network maintenance still lasts, or zero. A host that does not lead
  // answers from its own lease extension, so this also works without a leader.
  // (rule 34: long leases)
  Duration network_maintenance_left(Time now) const;
  NetworkMaintenanceStatus network_maintenance(Time now) const;

  // Returns the leader's view of all other members. Empty without the leader lease.
  std::vector<HostStatus> hosts(Time now) const;
  // Returns the leader's view of one other member. The result has the ID 0 without the leader
  // lease.
  HostStatus host(HostId id, Time now) const;
  // True if the leader may delete the host's stopped record (stopped_key()), whose value is
  // `stopped_run`: another run of the host's agent is online, and has a host lease of this term.
  // (rule 14: lost and stopped hosts)
  bool may_clear_stopped(HostId host, const std::string& stopped_run, Time now) const;

  // ---- The catalog
  // Returns the committed catalog, from which the leader answers reads once is_ready_to_lead(). It
  // is empty before that, and on other hosts. (rule 20: catalog writes)
  const Catalog& committed() const;
  // Returns this host's copy of the catalog, which may be outdated or uncommitted. An answer from
  // it must say so. (rule 21: no quorum)
  const Catalog& local_view() const;

  const FormatLevels& format_levels() const;  // Config::format_levels
  const Record& record() const;               // Includes changes that are not synced yet.
  StateStatus state_status(Time now) const;   // (rule 22: bootstrap and recovery)

 private:
  friend struct Inspection;  // invariants.hpp
  struct State;
  std::unique_ptr<State> state_;
};

}  // namespace cierzo::election
