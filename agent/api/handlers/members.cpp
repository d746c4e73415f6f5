// Adds, removes, replaces and changes hosts. The rules are in agent/cluster/membership.hpp.
#include <algorithm>
#include <set>
#include <utility>

#include "agent/api/access/compromise.hpp"
#include "agent/api/handlers/changes.hpp"
#include "agent/api/handlers/host_loss.hpp"
#include "agent/api/route_table.hpp"
#include "agent/cluster/join_tokens.hpp"
#include "agent/cluster/membership.hpp"
#include "resources/model/state_index.hpp"
#include "resources/reconciler/deletion/kept_disks.hpp"
#include "resources/reconciler/disk_decisions.hpp"

namespace cierzo::api {
namespace {

// Returns the instances that a lost host may still run: those that it reported, and those whose
// start was sent to it since. Without a report that includes every declared instance that fencing
// does not stop. (rule 14: lost and stopped hosts)
std::set<std::string> unfenced_on(const ClusterState& cluster, const HostView& lost) {
  std::set<std::string> names;
  for (const Observed& observed : cluster.observed) {
    const bool ran = observed.host == lost.id && observed.presence != Presence::absent;
    if (ran && may_still_run_on(lost, observed)) {
      names.insert(observed.name.value);
    }
  }
  for (const InFlight& sent : cluster.in_flight) {
    const auto* start =
        sent.action.on == lost.id ? std::get_if<StartVm>(&sent.action.work) : nullptr;
    if (start != nullptr && may_still_run_on(lost, start->instance)) {
      names.insert(sent.action.instance.value);
    }
  }
  for (const auto& [name, record] : cluster.releases) {
    // See rule 35 (release from self-fencing).
    if (record.host == lost.id && !is_certainly_off(&lost)) names.insert(name.value);
  }
  const StateIndex index(cluster);
  for (const DesiredResource* declared : cluster.declared()) {
    for (const Instance* instance : declared->instances_and_surplus()) {
      if ((!lost.inventory_known && may_still_run_on(lost, *instance)) ||
          index.copies(*instance).unfenced == &lost)
        names.insert(instance->name.value);
    }
  }
  return names;
}

HostUsage usage_of(const Leader& leader, const std::vector<HostFacts>& hosts, HostId host) {
  const ClusterState cluster = leader.cluster();
  HostUsage ties;
  HostedReplicas replicas = find_replicas_on(cluster, host);
  ties.replicas = std::move(replicas.spare);
  ties.only_copies = std::move(replicas.only_copy);
  // A witness is not in the ClusterState, so the defaults come from its report.
  const Report* report = leader.report_of(host);
  const HostFacts* facts = find_by(hosts, &HostFacts::id, host);
  ties.reachable = facts && facts->state == cierzo::HostState::online;
  ties.reporting =
      ties.reachable && report != nullptr && report->polled && report->hypervisor_answers;
  for (const auto& [id, kept] : find_kept_disks(cluster)) {
    if (kept.host->id != host || kept.disk->pooled) continue;
    ties.kept.push_back("disk " + id + " of " + kept.instance->name.value + " has " +
                        describe_kept_disk(kept));
  }
  std::set<std::string> names;
  for (const HostView& view : cluster.hosts) {
    if (view.id != host) continue;
    ties.retained =
        static_cast<std::size_t>(std::ranges::count(view.retained, false, &RetainedDisk::pooled));
    ties.lost = view.state == cierzo::HostState::lost;
    ties.known = ties.reachable && view.inventory_known;
    ties.reporting = ties.known && view.hypervisor_answers;
    if (!ties.lost) continue;
    ties.disks = instances_needing_host(cluster, host);
    names = unfenced_on(cluster, view);
    ties.instances.assign(names.begin(), names.end());
    return ties;
  }
  for (const Observed& observed : cluster.observed) {
    const bool there = observed.presence != Presence::absent || observed.has_local_disk;
    if (observed.host != host || !there) continue;
    names.insert(observed.name.value);
    if (observed.presence == Presence::present &&
        (storage_traits(observed.disk).redundant || observed.external_disks))
      ties.network_disks.push_back(observed.name.value);
  }
  for (const InFlight& sent : cluster.in_flight) {
    if (sent.action.on == host) names.insert(sent.action.instance.value);
  }
  ties.instances.assign(names.begin(), names.end());
  return ties;
}

// Returns why the voters that remain after the host's removal would have no quorum; usually empty.
std::string predict_quorum_loss_by_removal(const Call& call, HostId removed) {
  FailoverFacts facts = failover_facts(call);
  std::vector<election::Member> members = facts.members.all();
  election::Member* member = find_by(members, &election::Member::id, removed);
  if (!std::exchange(member->voter, false)) return {};
  facts.members = election::Members(std::move(members));
  return facts.quorum_loss_without({removed});
}

ChangeKind::Value change_kind(const HostChange& change) {
  if (change.action() == "add") return ChangeKind::added;
  if (change.action() == "remove") return ChangeKind::removed;
  return change.action() == "replace" ? ChangeKind::replaced : ChangeKind::changed;
}

// A tested change begins within this time or never. With the time that forwarding allows, that is
// before a forwarding host reports an unknown outcome. (rule 10: leader lease check)
constexpr Duration tested_change_timeout = AddressTester::answer_timeout + std::chrono::seconds(2);
constexpr Duration tested_change_retry = std::chrono::milliseconds(50);

// `tested` is the result of the test of the addresses, or null if there has been none.
void make_host_change(const Call& call, Leader& leader, const HostChange& change,
                      const AddressVerdict* tested);

// Validates the change again, because the cluster may have changed during the test.
void resume_host_change(const Call& call, const HostChange& change, const AddressVerdict& verdict,
                        std::optional<Term> term, Time give_up) {
  Leader* leader = call.cluster.active_leader();
  if (leader == nullptr || call.cluster.leader_term() != term || call.executor.now() > give_up) {
    return call.answer(failure(429, "set " + change.name() + ": nothing was changed", "try again",
                               {"the leader changed or was busy during the test of the address"}));
  }
  if (!call.catalog.is_writing()) return make_host_change(call, *leader, change, &verdict);
  call.executor.after(tested_change_retry, call.guard([call, change, verdict, term, give_up] {
    resume_host_change(call, change, verdict, term, give_up);
  }));
}

void test_new_addresses(const Call& call, const HostChange& change,
                        const election::Member& changed) {
  const auto term = call.cluster.leader_term();
  const Time give_up = call.executor.now() + tested_change_timeout;
  call.host.test_addresses(changed,
                           call.guard([call, change, term, give_up](const AddressVerdict& verdict) {
                             if (verdict.errors.empty())
                               return resume_host_change(call, change, verdict, term, give_up);
                             call.answer(refused("set " + change.name() + ": nothing was changed",
                                                 verdict.errors, verdict.next));
                           }));
}

void make_host_change(const Call& call, Leader& leader, const HostChange& change,
                      const AddressVerdict* tested) {
  // A pending promotion would give the host a vote against this request, so it is deleted first.
  const election::Members known = call.cluster.members();
  for (const election::Member& member : known.all()) {
    const std::string promotion = vote_key(member.id);
    const bool denies_vote =
        change.action() == "set" && change.voter() == "no" && member.name == change.name();
    if (!denies_vote || change.dry_run() || !call.cluster.committed().entries.contains(promotion))
      continue;
    return call.catalog.write(
        {{promotion, std::nullopt}},
        call.guard([call, change](WriteOutcome outcome, const std::string& why) {
          Leader* still = call.cluster.active_leader();
          const bool stored = outcome == WriteOutcome::committed && still;
          if (stored) return change_host(call, *still, change);
          call.answer(outcome_unknown(why));
        }));
  }
  MemberChange judged = validate_member_change(change, call.cluster.members(), [&](HostId host) {
    return usage_of(leader, call.cluster.hosts(), host);
  });
  if (judged.errors.empty() && change.action() == "remove") {
    if (std::string loss = predict_quorum_loss_by_removal(call, judged.leaving); !loss.empty()) {
      judged.errors.push_back(std::move(loss));
      judged.next = "bring the missing voters back, or remove them first; see: agentctl host list";
    }
  }
  if (!judged.errors.empty()) {
    // The usual advice is to bring the host back.
    if (change.compromised() && !change.force() && judged.leaving != HostId{} &&
        usage_of(leader, call.cluster.hosts(), judged.leaving).lost) {
      judged.next =
          "no token is revoked yet. If the host is gone from your networks, run: agentctl host "
          "remove " +
          change.name() + " --compromised --force";
    }
    const bool is_missing =
        change.action() != "add" &&
        std::ranges::count(known.all(), change.name(), &election::Member::name) == 0;
    return call.answer(failure(is_missing ? 404 : 409,
                               change.action() + " " + change.name() + ": nothing was changed",
                               judged.next, judged.errors));
  }
  for (const election::Member& member : judged.members) {
    const election::Member* before = known.find(member.id);
    const bool moves = before != nullptr && before->addresses() != member.addresses();
    if (!moves || change.action() != "set" || change.force()) continue;
    if (tested == nullptr) return test_new_addresses(call, change, member);
    // The test comes first, so that nobody drains a host for a mistyped address.
    const MemberChange stall =
        check_dropped_addresses(*before, member, usage_of(leader, call.cluster.hosts(), member.id));
    if (!stall.errors.empty() && known.all().size() > 1) {
      return call.answer(
          refused("set " + change.name() + ": nothing was changed", stall.errors, stall.next));
    }
  }
  ApplyAnswer accepted = accepted_answer(
      change.name(), judged.unchanged ? ChangeKind::unchanged : change_kind(change));
  append(*accepted.mutable_warnings(), judged.warnings);
  if (tested != nullptr) append(*accepted.mutable_warnings(), tested->warnings);
  if (judged.unchanged) return call.reply(accepted);
  if (change.compromised())
    append(*accepted.mutable_warnings(), describe_exposed_secrets(call, leader, change.name()));
  if (change.dry_run()) return call.reply(accepted);
  if (change.compromised()) {
    // No request runs between the two writes. If only the first is stored, the host is still a
    // member, so the request can be repeated.
    const WriteDone answer = answer_when_stored(to_json(accepted), call.answer);
    return call.catalog.write(revoke_all_access(call), [&catalog = call.catalog, judged, answer](
                                                           WriteOutcome outcome,
                                                           const std::string& why) {
      if (outcome != WriteOutcome::committed) return answer(outcome, why);
      catalog.change_members(
          judged.members, judged.leaving,
          [answer](WriteOutcome removal, const std::string& reason) {
            answer(removal, reason + "; the tokens, invitations and logins are already revoked");
          });
    });
  }
  call.catalog.change_members(std::move(judged.members), judged.leaving,
                              answer_when_stored(to_json(accepted), call.answer));
}

}  // namespace

void change_host(const Call& call, Leader& leader, const HostChange& change) {
  if (change.compromised() && change.action() != "remove")
    return call.answer(usage("`compromised` needs the action remove"));
  make_host_change(call, leader, change, nullptr);
}

}  // namespace cierzo::api
