// The inside of Node, for its own .cpp files, invariants and nobody else.
//
// One handler per kind of message; each entry point of Node is: expire what has ended, handle the
// event, advance everything that time or the event has made due. Output is collected on the way.
//   node.cpp                        entry points, queries
//   bully/candidate.cpp             rounds, candidacy (rules 1-6)
//   bully/voter.cpp                 promises, leader lease grants, stores (rules 4, 7-9, 12, 20)
//   bully/leader.cpp                leader lease, heartbeats, host leases (rules 8-10, 12, 15)
//   catalog/replication.cpp         catalog recovery, writes (rules 5, 20)
//   membership/bootstrap.cpp        starting a cluster, lost state (rule 22)
//   membership/recovery.cpp         recovering a cluster from one voter (rule 22)
//   membership/reconfiguration.cpp  membership changes (rule 23)
#pragma once
#include <algorithm>
#include <deque>
#include <map>
#include <set>

#include "election/bully/bully.hpp"
#include "election/leases/leader_lease.hpp"
#include "election/node.hpp"

namespace cierzo::election {

// Writes that wait behind the one under way, and how many of them one Store takes.
inline constexpr std::size_t writes_pending_max = 1000;
inline constexpr std::size_t writes_per_store_max = 64;

// From sending a Coordinator to a majority of Accepts. (rules 4, 5)
struct Candidacy {
  Term term;
  Time sent{};      // When the Coordinator was first sent: authority will begin there.
  Time deadline{};  // Then it has failed.
  Time repeat{};    // When it is sent again to those that have not answered, or refused.
  Timing timing;    // The one it named.
  std::map<HostId, Accept> accepts;  // This host's own included.
  std::set<HostId> refused;
  std::set<HostId> responsive;  // Answered the round without naming a leader, this host included.
};

// One Store under way: the re-stamping of a new leader, or writes.
struct Batch {
  CatalogDelta delta;
  std::vector<WriteId> writes;
};

struct PendingWrite {
  WriteId write;
  std::vector<CatalogChange> changes;
};

// A change of the members that has not begun: the host that is to vote is let in first. (rule 23)
struct PendingChange {
  WriteId write;
  std::vector<Member> members;
  Time give_up{};
};

enum class Phase { fetching, storing, ready };  // Of the catalog's recovery. (rule 5)

// What a leader knows, in one term.
struct Leadership {
  Leadership(Term t, const Members& members, HostId self) : term(t), leader_lease(members, self) {}

  Term term;
  LeaderLease leader_lease;
  Time elected_at{};          // When the majority was complete. (rule 15)
  std::set<HostId> accepted;  // The others get the Coordinator again.
  std::uint64_t seq = 0;
  Time next_heartbeat{};
  Time next_term_bump{};  // Not more often is a higher promise met by a new Coordinator.

  HostLeaseLedger host_leases;
  std::map<HostId, Liveness> reported;  // The last fact about each host.
  Timing former;                        // Before it got shorter: silence is judged by it until
  Time former_until{};                  // everybody was asked at the new pace.
  Time liveness_due{};

  Phase phase = Phase::fetching;
  Stamp target;                 // The newest catalog among the majority.
  std::vector<HostId> holders;  // Who has it; asked in turn.
  std::size_t asked = 0;
  Time recover_by{};
  std::map<HostId, Stamp> stamps;     // What each voter has stored.
  std::map<HostId, Time> whole_sent;  // When it was last sent everything.
  std::uint64_t sequence = 0;         // Of the last Store.
  std::optional<Batch> in_flight;
  std::deque<PendingWrite> pending;
  Catalog committed;

  std::optional<PendingChange> change;
  Stamp members_version;              // Of the committed members, once no change is under way.
  std::vector<HostId> removed_hosts;  // Removed by the change that is being finished.
  Time leave_at = Time::max();        // Its own vote was removed: hands over then. (rule 23)
  Time next_call{};    // Of the hosts that have not joined the recovered cluster, (rule 22)
  unsigned calls = 0;  // and how often that was done.
};

// What the others said about their state, for a host without one. (rule 22)
struct StateRound {
  Time at{};
  std::map<HostId, StateAnswer> answers;  // The newest of each voter.
  Time next{};
};

struct Node::State {
  State(Config given, Durable durable, Time now);

  // node.cpp
  void step(Time now, HostId from, const Message& message);
  bool accepts_message(HostId from, const Message& message);
  void expire(Time now);
  void advance(Time now);
  void schedule(Time now);
  Output finish();
  bool is_disabled(Mutation mutation) const { return has(config.mutations, mutation); }
  void send(HostId to, Body body) {
    out.messages.push_back({to, {record.cluster, std::move(body)}});
  }
  template <class B>
  void send_to_voters(const B& body) {
    for (const HostId id : members.voters())
      if (id != config.self) send(id, body);
  }
  void send_to_all(const Body& body);
  void emit(Fact f) { out.facts.push_back(std::move(f)); }
  void observe_term(Term term) { seen_counter = std::max(seen_counter, term.counter); }
  void set_leader(std::optional<Term> term, Time until);
  void use_timing(const Timing& in_force);
  Timing liveness_timing(Time now) const;  // By which a leader judges who is silent.
  void change_catalog(const CatalogDelta& delta);
  QuorumStatus quorum_status(Time now) const;

  // reconfiguration.cpp
  void load_members();
  void update_members_from_catalog();
  [[nodiscard]] bool learn_members(const Configuration& heard);
  void use_members(Stamp as_of, Members in_force);
  void apply_members_to_leadership(const Members& former);
  Configuration configuration(const Stamp& peer_version) const;
  Time may_stand_from() const;
  bool may_ask_for_votes(HostId from, const Stamp& members_as_of) const;
  void on(Time now, HostId from, const MembersNews& message);
  void propose_members(Time now, WriteId write, std::vector<Member> to);
  bool is_pending_voter(HostId host) const;
  void begin_change(Time now);
  bool finish_change(Time now, std::vector<WriteId>& writes);
  void members_committed();
  void send_members(HostId host);

  // voter.cpp
  bool has_state() const { return voter ? record.votes : !record.cluster.empty(); }
  bool can_vote(Time now) const { return record.votes && now >= votes_from(); }
  Time votes_from() const { return std::max(wait_until, suspended_until); }
  bool may_lead() const { return voter && members.stays_voter(config.self); }
  void promise(Term term);
  void stop_suspecting();
  bool extend_grant(Time now, Term term, Duration lease);
  void on(Time now, HostId from, const Election& message);
  void on(Time now, HostId from, const Coordinator& message);
  void on(Time now, HostId from, const Heartbeat& message);
  void on(Time now, HostId from, const Store& message);
  void on(Time now, HostId from, const Release& message);
  void on(Time now, HostId from, const Fetch& message);
  void refuse(Time now, HostId to, Term term);
  void acknowledge(Time now, HostId to, const Heartbeat& heartbeat, bool granted);

  // candidate.cpp
  void campaign(Time now);
  void start_round(Time now);
  void stand(Time now);
  void on(Time now, HostId from, const Answer& message);
  void on(Time now, HostId from, const Accept& message);
  void on(Time now, HostId from, const Refuse& message);
  Accept own_accept(const Stamp& peer_version) const;
  bool is_accepted_by(HostId from) const;
  void check_elected(Time now);
  void repeat_coordinator(Time now);
  void elected(Time now);
  void assume_host_leases(Time now, const Candidacy& won);

  // leader.cpp
  bool has_leader_lease(Time now) const { return lead && now < lead->leader_lease.until(); }
  void give_up(Time now, HostId successor = {});
  void end_candidacy(Time now);
  void end_leadership(Time now);
  void lower_own_deadline(Time now);
  void leader_lease_moved();
  void advance_leadership(Time now);
  void heartbeat(Time now);
  void on(Time now, HostId from, const HeartbeatAck& message);
  void outbid_higher_promise(Time now, Term promised);
  std::optional<HostRecords> host_records(HostId host) const;
  HostStatus host_status(Time now, HostId host, const std::optional<HostRecords>& records) const;
  void review_host(Time now, HostId host);
  void review_hosts(Time now);

  // replication.cpp
  void recover(Time now, const Candidacy& won);
  void fetch_next(Time now);
  void restamp(Time now);
  void begin_batch(Time now, CatalogDelta delta, std::vector<WriteId> writes);
  void begin_next_batch(Time now);
  void try_commit(Time now);
  void commit(Time now);
  void store_again(Time now, HostId voter_id);
  void send_whole(Time now, HostId voter_id, const std::string& admits);
  void on(Time now, HostId from, const Stored& message);
  void on(Time now, HostId from, const FetchReply& message);
  void propose(Time now, WriteId write, std::vector<CatalogChange> changes);

  // bootstrap.cpp
  void ask_for_state(Time now);
  void ask_for_members(Time now);
  Time ask_members_at() const;
  void consider_founding();
  void repeat_found(Time now);
  void handle_admission(Time now, HostId from, const std::string& cluster, const Store& store);
  void on(Time now, HostId from, const StateQuery& message);
  void on(Time now, HostId from, const StateAnswer& message);
  void on(Time now, HostId from, const Found& message);
  StateStatus state_status(Time now) const;

  // recovery.cpp
  bool is_leaderless(Time now) const;
  bool is_from_recovered_cluster(const Message& message) const;
  std::optional<RecoveryRefusal> recovery_refused(Time now, const std::set<HostId>& lost) const;
  void leave_cluster(Time now, const std::string& cluster);
  void recover_cluster(Time now, const Recovery& recovery);
  bool ignores_call(Time now, HostId from);
  void suspend_voting(Time now);
  bool join_recovered(Time now);
  void call_former_members(Time now);

  Config config;
  Members members;
  Stamp members_as_of;  // Of the catalog that they are in. Zero: they are the file's.
  bool voter = false;   // Of either set. (rule 23)
  Time started{};
  Time wait_until{};                   // A restarted voter has forgotten its grants. (rule 7)
  std::map<HostId, Time> rivals_seen;  // Leaders of record.rivals.
  Time suspended_until{};  // Called into a recovered cluster: neither stands nor votes. (rule 22)

  Record record;
  bool record_changed = false;
  Catalog catalog;  // What is stored here; ahead of what is committed, at times.
  Timing timing;    // In force.

  std::uint64_t seen_counter = 0;  // Of any term in any message.
  std::map<HostId, std::uint64_t>
      released_terms;  // By owner: terms up to this counter were released. (rule 8)
  std::map<HostId, Time> last_seen;
  ElectionTimeouts timeouts;
  LeaseGrant grant;
  HostLease host_lease;
  bool guarded = true;
  std::optional<Term> known_leader;
  Time known_until{};
  HeartbeatStamp last_heartbeat;  // Of whatever leader.
  std::string digest;
  std::string cluster_of_message;  // Of the message being handled.

  std::optional<Round> round;
  Time last_round{};
  std::map<HostId, Time> stood;  // Lower ids that stand, since the suspicion began. (rule 6)
  Time retry_at{};               // No new round before.
  std::optional<Candidacy> candidacy;
  int failures = 0;  // Candidacies since the last leader.
  std::optional<Leadership> lead;
  Time yield_until{};     // Another was named to lead next: until then it does not stand.
  bool stopping = false;  // Released for a clean stop: stands no more. (rule 8)
  Time next_release{};    // A restarted leader's Release is repeated while it waits. (rule 8)
  StateRound state_round;
  Time members_asked{};  // (rule 23)
  Time next_found{};

  Time last_now{};
  Output out;
  Time next = Time::max();
};

}  // namespace cierzo::election
