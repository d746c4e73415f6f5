// Recovery of a cluster from one voter, after the quorum was lost for good.
// (rule 22: bootstrap and recovery)
//
// The administrator names the lost hosts. Recovery is allowed only if the remaining voters cannot
// elect a leader without this host, so the former cluster is dead if the administrator is right.
// The confirmation covers only the named hosts. Every other host stays unknown until it joins
// (unjoined_key), so none of its VMs is started elsewhere.
//
// The recovered cluster has a new ID, so the two clusters ignore each other's messages. A host of
// the former cluster joins when the new leader calls it and it has had no leader for one host
// lease. A host that is called while it has a leader ignores that cluster from then on, so that a
// restart of its leader cannot end a working cluster. A joining host keeps neither its vote nor its
// catalog, and is promoted like any other host. (rule 23: membership changes)
#include <algorithm>

#include "election/state.hpp"

namespace cierzo::election {
namespace {

constexpr std::size_t former_max = 16;  // Remembered former clusters.
constexpr std::size_t rivals_max = 16;  // Remembered rival clusters.
// Several calls arrive during a voter's wait. (rule 7: voter restart)
constexpr int calls_per_lease = 4;
constexpr unsigned calls_per_text = 8;

}  // namespace

// True if this host has had no leader for the longest host lease, so all its leases have expired.
bool Node::State::is_leaderless(Time now) const {
  const Time since = std::max(known_until, started);
  return !lead && !known_leader && !grant.held_by_other(config.self, now) &&
         now >= since + timing.plus_drift(record.longest.host_lease);
}

// True if the message comes from the leader of a cluster that was recovered from this host's.
bool Node::State::is_from_recovered_cluster(const Message& message) const {
  const auto* news = std::get_if<MembersNews>(&message.body);
  if (news == nullptr || message.cluster.empty()) return false;
  return std::find(news->former.begin(), news->former.end(), record.cluster) != news->former.end();
}

std::optional<RecoveryRefusal> Node::State::recovery_refusal(Time now,
                                                             const std::set<HostId>& lost) const {
  const bool has_no_catalog = is_state_lost_everywhere(now, lost);
  if (!voter || (!record.votes && !has_no_catalog)) return RecoveryRefusal::no_vote;
  if (lead || known_leader) return RecoveryRefusal::has_leader;
  if (!is_leaderless(now)) return RecoveryRefusal::had_leader_recently;
  if (has_no_catalog) return std::nullopt;  // Voters without state form no quorum.
  // During a change of voters, the others may be using either set. (rule 23: membership changes)
  const auto suffice = [&](const std::vector<HostId>& voters) {
    const auto others = std::count_if(voters.begin(), voters.end(), [&](HostId id) {
      return id != config.self && lost.count(id) == 0;
    });
    return !voters.empty() && static_cast<std::size_t>(others) >= quorum_of(voters.size());
  };
  const bool others_have_quorum =
      suffice(members.present_voters()) || suffice(members.former_voters());
  if (others_have_quorum && !is_disabled(Mutation::rule_22_suffice))
    return RecoveryRefusal::others_have_quorum;
  return std::nullopt;
}

// Switches to a new cluster ID and drops the election state of the former cluster.
void Node::State::leave_cluster(Time now, const std::string& cluster) {
  if (candidacy) step_down(now);
  abandon_round();
  grant = {};
  record.founding.clear();
  record.members = {};
  record.rivals.clear();
  rivals_seen.clear();
  record.cluster = cluster;
  record_changed = true;
}

void Node::State::recover_cluster(Time now, const Recovery& recovery) {
  std::string former = record.cluster;
  if (former.empty() && config.former_cluster) {
    former = config.former_cluster->id.empty() ? unknown_cluster : config.former_cluster->id;
    highest_term_counter = std::max(highest_term_counter, config.former_cluster->term_counter);
    record.votes = true;
  }
  leave_cluster(now, recovery.cluster);
  highest_term_counter += terms_skipped;
  const Term term{++highest_term_counter, config.self};
  // A promise above last_led disables the exception of rule 15 (inherited host leases).
  promise_term(term);
  CatalogDelta delta{false, catalog.stamp, {term, 0}, recovery.changes};
  std::vector<Member> all = recovery.members;
  for (Member& member : all) {
    member.voter = member.id == config.self;
    member.leaving = false;
    if (member.voter) continue;
    // The former cluster's host records may be outdated in this catalog.
    delta.changes.push_back({stopped_key(member.id), std::nullopt});
    if (recovery.lost.count(member.id) > 0) {
      delta.changes.push_back({fencing_record_key(member.id), encode(FencingRecord{})});
      delta.changes.push_back({unjoined_key(member.id), std::nullopt});
    } else {
      delta.changes.push_back({fencing_record_key(member.id), std::nullopt});
      delta.changes.push_back({unjoined_key(member.id), former});
    }
  }
  std::vector<std::string> clusters = former_clusters(catalog);
  clusters.push_back(former);
  if (clusters.size() > former_max) clusters.erase(clusters.begin());
  delta.changes.push_back({former_clusters_key, encode_former_clusters(clusters)});
  delta.changes.push_back({first_term_key, encode(term)});
  for (auto entry = catalog.entries.lower_bound(reapplied_prefix);
       entry != catalog.entries.end() && entry->first.starts_with(reapplied_prefix); ++entry)
    delta.changes.push_back({entry->first, std::nullopt});
  write_members(delta, Members(std::move(all), {}, delta.stamp));
  change_catalog(delta);
  retry_at = now;
  emit(ClusterRecovered{former, record.cluster, true});
}

// Returns true if a call to join must be ignored. A host with a leader knows that its cluster is
// alive and that the recovery was an error. It stores that, because the next call may come while
// its leader restarts. If a quorum joined then, the former cluster's writes would be lost.
// (rule S3: durable changes)
bool Node::State::reject_call_to_join(Time now, HostId from) {
  if (is_disabled(Mutation::rule_22_led)) return false;
  std::vector<std::string>& rivals = record.rivals;
  const bool known = std::find(rivals.begin(), rivals.end(), cluster_of_message) != rivals.end();
  // A dead leader's heartbeat may have been delayed, or queued on a frozen host. A valid host lease
  // proves that the leader was alive recently (rule 12: host lease). An unguarded host has only the
  // heartbeat.
  const bool led = lead || (known_leader && (host_lease.valid(now) || !guarded));
  if (!known && !led) return false;
  rivals_seen[from] = now;
  if (known) return true;
  if (rivals.size() == rivals_max) rivals.erase(rivals.begin());
  rivals.push_back(cluster_of_message);
  record_changed = true;
  emit(RivalCluster{from, cluster_of_message});
  return true;
}

// Stops a called host from voting until it may join. Otherwise, supposedly lost hosts that boot
// together could elect a leader of the former cluster before any of them may join.
void Node::State::suspend_voting(Time now) {
  const bool led = lead || known_leader;  // Possible only with the mutation 22-led.
  if (led || is_disabled(Mutation::rule_22_called)) return;
  if (candidacy) end_candidacy(now);
  abandon_round();
  suspended_until = std::max(suspended_until, now + timing.plus_drift(record.longest.host_lease));
}

// Joins the recovered cluster. Returns false if this host has, or recently had, a leader.
bool Node::State::join_recovered(Time now) {
  const bool ignores_leader = is_disabled(Mutation::rule_22_alone) && !lead && !candidacy;
  if (!is_leaderless(now) && !ignores_leader) return false;
  const std::string former = record.cluster;
  leave_cluster(now, cluster_of_message);
  // The recovered catalog may not know of the extension. (rule 34: long leases)
  if (!ignores_leader) host_lease.end_extension(now, now);
  record.votes = false;
  members_as_of = Stamp{};  // Any membership of the new cluster replaces the old one.
  emit(ClusterRecovered{former, record.cluster});
  return true;
}

void Node::State::call_former_members(Time now) {
  if (now < lead->next_call || former_clusters(lead->committed).empty()) return;
  lead->next_call = now + timing.leader_lease / calls_per_lease;
  const bool known =
      lead->members_version != Stamp{} && lead->committed.entries.count(members_key) > 0;
  if (lead->phase != Phase::ready || !known) return;
  // The membership text may be long, so only some calls carry it. It is needed because the former
  // cluster may have a wrong address for this host.
  const bool with_text = lead->calls++ % calls_per_text == 0;
  const MembersNews call{lead->term,
                         with_text
                             ? configuration_in(lead->committed, lead->members_version)
                             : Configuration{lead->committed.stamp, lead->members_version, {}},
                         former_clusters(lead->committed)};
  for (const Member& member : members.all()) {
    if (member.id == config.self) continue;
    if (!host_status(now, member.id, std::nullopt).seen) send(member.id, call);
  }
}

}  // namespace cierzo::election
