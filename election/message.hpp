// The messages for elections, leases and catalog replication. See "Messages" in LEADERSHIP.md.
//
// Any message may be lost, duplicated, delayed or reordered. A message does not name its sender:
// the transport authenticates the sender and passes it to Node::step().
//
// A time in a message is a reading of one host's clock. Only that host computes with it; the others
// return it unchanged. Durations are in nanoseconds.
#pragma once
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "election/catalog/catalog.hpp"
#include "election/membership/members.hpp"
#include "resources/common/ids.hpp"

namespace cierzo::election {

// Sent to all voters by a voter without an unexpired grant. It is the challenge to lower IDs and a
// probe to the others, and promises nothing. (rule 2)
struct Election {
  Term term;        // The highest term that the sender has seen.
  Time at{};        // The sender's clock. Identifies the round and measures the round trip.
  Stamp members{};  // The sender's Configuration::as_of. (rule 23)
};

enum class AnswerKind {
  ok,      // The sender knows no leader, and the candidate has the lower ID.
  stand,   // The sender knows no leader, has the lower ID, and stands itself.
  leader,  // The sender holds an unexpired grant to a leader.
};

struct Answer {
  AnswerKind kind = AnswerKind::ok;
  Term term;  // The highest term that the sender has seen.
  Time at{};  // Echoes Election::at.
};

// Asks for votes in `term`. The leader lease runs from its first sending. (rules 4, 5)
struct Coordinator {
  Term term;
  Timing timing;
  Configuration members{};  // The sender's membership, without the text. (rule 23)
};

struct Accept {
  Term term;             // The accepted term.
  Stamp catalog;         // The stamp of the sender's catalog. (rule 5)
  Term last_led;         // The term of the last heartbeat that the sender received. (rule 15)
  Term promised_before;  // The promise before `term`. Duplicates repeat it. (rule 15)
  LongestLeases longest;
  Configuration members{};  // The sender's; with the text if the versions differ. (rule 23)
  std::string key{};        // The sender's public key, which identifies its computer. (rule 22)
};

// Rejects a Coordinator, a Heartbeat or a Store.
struct Refuse {
  Term term;      // The refused term.
  Term promised;  // The sender's highest term.
  HostId leader;  // The holder of the sender's unexpired grant, or 0.
  Duration grant_left{};
};

struct Heartbeat {
  Term term;
  std::uint64_t seq = 0;         // Rises within the term. The Coordinator is 0. (rule 9)
  std::optional<BootTime> echo;  // The receiver's newest stamp. Grants a host lease. (rule 12)
  Stamp committed;               // The stamp of the newest committed catalog. (rule 20)
  Timing timing;
  Time at{};  // The leader's clock at sending. Forwarded requests echo it. (rule 10)
  // Network maintenance: the receiver's VMs may run for this long after `echo`. Zero ends an
  // extension, and no value leaves it as it is. (rule 34)
  std::optional<Duration> extension{};
};

struct HeartbeatAck {
  Term term;
  std::uint64_t seq = 0;
  bool granted = false;  // Only granted acknowledgments renew the leader lease. (rule 9)
  // The sender's clock at sending. A host without a guard sends zero, and so gets no host lease.
  // (rules 12, 13)
  BootTime stamp;
  Term promised;                  // Lets the leader outbid a higher promise. (rule 12)
  Stamp catalog;                  // The stamp of the sender's durable catalog, as in Stored.
  Term host_lease_term;           // The term of the sender's valid host lease, or zero.
  std::uint64_t lease_epoch = 0;  // 0 without a valid host lease. (rule 17)
  bool has_state = false;        // If false, the sender must be admitted before it votes. (rule 22)
  std::string state_id;          // Random, created with the state directory. (rules 17, 22)
  std::string run;               // Random, created at each start of the agent. (rule 14)
  std::string inventory_digest;  // Opaque here.
  Stamp members;                 // The sender's Members::version(). (rule 23)
  Duration lease_left{};         // The time until the sender's guard pauses its VMs. (rule 34)
};

// Replicates a write, or a new leader's re-stamped catalog. (rules 5, 20)
struct Store {
  Term term;
  CatalogDelta delta;
  std::string admits;  // If set, admits the host with this state ID. (rules 22, 23)
};

struct Stored {
  Term term;
  Stamp catalog;              // The stamp of the sender's durable catalog.
  bool whole_wanted = false;  // The delta did not apply, so the sender needs the whole catalog.
};

// The sender gives up this term forever. (rule 8)
struct Release {
  Term term;
  // The preferred next leader, or 0. The other voters wait one leader lease before they stand.
  // Safety does not depend on it.
  HostId successor{};
};

// A new leader requests the catalog of a voter that accepted it. (rule 5)
struct Fetch {
  Term term;
};

struct FetchReply {
  Term term;
  Catalog catalog;
};

// Asks whether the receiver has state (rule 22), and for a newer membership (rule 23). Sent by a
// voter without state, and by any host that has had no leader for a while.
struct StateQuery {
  Time at{};                   // Identifies the round, like Election::at.
  std::vector<HostId> voters;  // The voters in the sender's configuration file.
  Configuration members{};     // The sender's membership, without the text. (rule 23)
};

struct StateAnswer {
  Time at{};  // Echoes StateQuery::at.
  bool has_state = false;
  bool same_voters = false;  // The sender's configuration lists the same voters.
  std::string state_id;
  Configuration members{};  // Set if the sender's membership is newer. (rule 23)
};

// The lowest voter has founded the cluster, because no voter had state. Applies only if the
// receiver still has the state ID with which it answered. (rule 22)
struct Found {
  std::string state_id;
};

// The committed membership, for a host that stores no catalog or was removed. (rule 23)
struct MembersNews {
  Term term;
  Configuration members;
  // The clusters that this one was recovered from. It calls their hosts to join. (rule 22)
  std::vector<std::string> former{};
};

using Body =
    std::variant<Election, Answer, Coordinator, Accept, Refuse, Heartbeat, HeartbeatAck, Store,
                 Stored, Release, Fetch, FetchReply, StateQuery, StateAnswer, Found, MembersNews>;

// Messages of another cluster are dropped. A host without state sends an empty cluster ID.
struct Message {
  std::string cluster;
  Body body;
};

}  // namespace cierzo::election
