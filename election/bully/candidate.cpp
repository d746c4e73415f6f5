// The candidate's side of an election: challenge, candidacy and taking office. (LEADERSHIP.md,
// "Leader election")
#include <algorithm>

#include "election/state.hpp"

namespace cierzo::election {

void Node::State::campaign(Time now) {
  if (!can_vote(now) || lead || candidacy || stopping || now < may_stand_from()) return;
  // A voter campaigns when it holds no unexpired grant. There is no random timeout.
  // (rule 1: election timeout)
  if (grant.held(now) && !is_disabled(Mutation::rule_4_own)) return;
  if (!round) {
    if (grant.held(now) || now < retry_at) return;
    start_round(now);
  }
  const RoundContext context{members, config.self, grant.term.owner, stood,
                             timing,  timeouts,    failures};
  if (decide_candidacy(*round, context, now).go) {
    if (!defers_to_other_voters(now)) return begin_candidacy(now);
    // A quorum is free to vote from now on, so another voter can win in its next round.
    // (rule 36: leader handover)
    has_stood_back = true;
    yield_until = now + std::min(2 * timeouts.round_timeout(timing), timing.leader_lease);
    return round.reset();
  }
  if (now >= round->at + timeouts.round_timeout(timing)) start_round(now);
}

// Sends Election to all voters, as both challenge and pre-vote. (rule 2: challenge and pre-vote)
void Node::State::start_round(Time now) {
  last_round = std::max(now, last_round + Duration{1});  // Every round needs a unique time.
  round = Round{last_round, {}};
  send_to_voters(Election{Term{seen_counter, HostId{}}, last_round, members_as_of});
}

void Node::State::on(Time now, HostId from, const Answer& message) {
  observe_term(message.term);
  // An answer to an earlier round is still a valid round-trip sample.
  // (rule 3: becoming a candidate)
  if (message.at >= started && message.at <= now)
    timeouts.record_round_trip(now - message.at, timing);
  if (!round || message.at != round->at || !members.is_voter(from)) return;
  round->answers[from] = message.kind;
  // Wait once per election for a lower ID that answers `stand`. Its own Election message does not
  // count, because that host may be unable to receive. (rule 6: stalled candidates)
  if (message.kind == AnswerKind::stand && from < config.self && !is_successor(now))
    stood.try_emplace(from, now);
}

// Starts a candidacy by sending Coordinator with a term above every term seen.
// (rule 3: becoming a candidate)
void Node::State::begin_candidacy(Time now) {
  std::set<HostId> responsive{config.self};
  if (round)
    for (const auto& [voter_id, answer] : round->answers)
      if (answer != AnswerKind::leader) responsive.insert(voter_id);
  round.reset();
  // The candidate's own vote obeys rule 4 (voting) too, because a heartbeat may have arrived
  // meanwhile.
  if (grant.held_by_other(config.self, now) && !is_disabled(Mutation::rule_4_own)) return;
  const Term term{++seen_counter, config.self};
  promise_term(term);
  candidacy = Candidacy{term,
                        now,
                        now + timing.minus_drift(timing.leader_lease),
                        now + timeouts.answer_timeout(timing),
                        timing,
                        {},
                        {},
                        std::move(responsive)};
  grant = {term, std::max(lead ? lead->leader_lease.expiry() : Time{}, candidacy->deadline)};
  candidacy->accepts[config.self] = make_accept_message(members.version());
  send_to_voters(Coordinator{term, timing, configuration(members.version())});
  check_elected(now);
}

Accept Node::State::make_accept_message(const Stamp& peer_version) const {
  return {record.promised, catalog.stamp,
          record.last_led, record.promised_before,
          record.longest,  configuration(peer_version),
          config.key};
}

// True if the voter accepted under the key that the current membership lists for it. Another
// computer with the same ID does not count.
// (rule 5: taking office; rule 22: bootstrap and recovery)
bool Node::State::is_accepted_by(HostId from) const {
  const auto accept = candidacy->accepts.find(from);
  return accept != candidacy->accepts.end() && members.has_key(from, accept->second.key);
}

void Node::State::on(Time now, HostId from, const Accept& message) {
  if (candidacy && message.term == candidacy->term) {
    // The quorum is that of the newest membership received. (rule 23: membership changes)
    if (!is_disabled(Mutation::rule_23_newest_seen) && !learn_members(message.members)) return;
    if (!candidacy) return;                     // This host has lost its vote.
    candidacy->accepts.emplace(from, message);  // Once per voter. (rule 5: taking office)
    candidacy->refused.erase(from);
    check_elected(now);
  } else if (lead && message.term == lead->term && members.is_voter(from) &&
             members.has_key(from, message.key)) {
    // A late Accept, or the reply to a repeated Coordinator, counts as a grant of seq 0.
    // (rule 9: leader lease renewal)
    lead->accepted.insert(from);
    lead->leader_lease.record_grant(from, 0);
    Stamp& stamp = lead->stamps[from];
    stamp = std::max(stamp, message.catalog);
    propagate_leader_lease();
    try_commit(now);
  }
}

void Node::State::on(Time now, HostId from, const Refuse& message) {
  observe_term(message.promised);
  if (candidacy && message.term == candidacy->term && members.is_voter(from)) {
    if (candidacy->accepts.count(from) == 0) candidacy->refused.insert(from);
    // Fail as soon as a quorum is impossible. After a round, only the voters that answered it are
    // expected to accept. (rule 4: voting)
    const bool possible = members.has_quorum([&](HostId id) {
      const bool responsive = lead || candidacy->responsive.count(id) > 0;
      return candidacy->accepts.count(id) > 0 || (responsive && candidacy->refused.count(id) == 0);
    });
    if (!possible) end_candidacy(now);
  } else if (lead && message.term == lead->term) {
    outbid_higher_promise(now, message.promised);
  }
}

// Resends Coordinator, which may have been lost or refused because of a grant that has since
// expired. The leader lease still runs from the first sending. (rule 5: taking office)
void Node::State::repeat_coordinator(Time now) {
  if (now < candidacy->repeat) return;
  candidacy->repeat = now + timeouts.answer_timeout(timing);
  for (const HostId id : members.voters())
    if (candidacy->accepts.count(id) == 0)
      send(id, Coordinator{candidacy->term, candidacy->timing,
                           configuration(members.version())});  // This host has accepted already.
}

void Node::State::check_elected(Time now) {
  if (members.has_quorum([this](HostId id) { return is_accepted_by(id); })) become_leader(now);
}

void Node::State::become_leader(Time now) {
  const Candidacy won = *candidacy;
  Leadership next_lead(won.term, members, config.self);
  // The leader lease runs from the first sending of Coordinator, which is seq 0.
  // (rule 5: taking office; rule 9: leader lease renewal)
  next_lead.leader_lease.record_heartbeat(0, won.sent, won.timing);
  for (const auto& [voter_id, accept] : won.accepts)
    if (members.has_key(voter_id, accept.key)) next_lead.leader_lease.record_grant(voter_id, 0);
  if (now >= next_lead.leader_lease.expiry()) return end_candidacy(now);

  candidacy.reset();
  failures = 0;
  // This host led an older term and outbid a higher promise. (rule 12: host lease)
  if (lead) end_leadership(now);
  stop_suspecting();
  lead.emplace(std::move(next_lead));
  lead->elected_at = now;
  lead->next_heartbeat = now;
  for (const auto& [voter_id, accept] : won.accepts) {
    lead->accepted.insert(voter_id);
    lead->stamps[voter_id] = accept.catalog;
  }
  inherit_longest_leases(now, won);
  use_timing(won.timing);
  assume_host_leases(now, won);
  record.last_led = won.term;
  record_changed = true;

  grant = {won.term, lead->leader_lease.expiry()};
  // Lower this host's deadline before the first heartbeat is sent. (rule 15: inherited host leases)
  host_lease.on_heartbeat(won.term, std::nullopt, Duration{0}, now, config.mutations);
  host_lease.lower_deadline(lead->leader_lease.expiry() +
                            timing.minus_drift(timing.host_lease - timing.leader_lease));
  set_leader(won.term, lead->leader_lease.expiry());
  emit(LeaderLeaseBegan{won.term});
  recover_catalog(now, won);
}

// Gives every host the bound of the longest host lease that an earlier leader may have granted,
// because a new leader does not know those leases. (rule 15: inherited host leases)
void Node::State::assume_host_leases(Time now, const Candidacy& won) {
  Term last_led;
  Term promised_before;
  for (const auto& [voter_id, accept] : won.accepts) {
    last_led = std::max(last_led, accept.last_led);
    promised_before = std::max(promised_before, accept.promised_before);
  }
  // The former leader's host gets a shorter bound, because its deadline followed its leader lease.
  // This holds only if the quorum received its heartbeats and no voter has promised a higher term.
  HostId former_leader;
  if (promised_before <= last_led) former_leader = last_led.owner;
  if (is_disabled(Mutation::rule_15_last_led)) former_leader = promised_before.owner;

  for (const Member& member : members.all()) {
    if (member.id == config.self) continue;
    const Duration reach = member.id == former_leader ? record.longest.host_minus_leader_lease
                                                      : record.longest.host_lease;
    const Time bound = is_disabled(Mutation::rule_15) ? now : now + timing.plus_drift(reach);
    lead->host_leases.track_host(member.id, bound);
  }
  lead->liveness_due = now;
}

}  // namespace cierzo::election
