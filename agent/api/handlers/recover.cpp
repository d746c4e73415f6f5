// Rebuilds the cluster from this host's state after a permanent loss of quorum.
// (rule 22: bootstrap and recovery)
#include <algorithm>

#include "agent/api/handlers/changes.hpp"
#include "agent/api/route_table.hpp"
#include "agent/cluster/backup_records.hpp"
#include "agent/cluster/membership.hpp"
#include "agent/leader/jobs/conflicts.hpp"
#include "manifests/join.hpp"

namespace cierzo::api {
namespace {

using namespace std::chrono_literals;

constexpr Duration leads_within = 5s;  // As the only voter it just needs to store its term.
constexpr Duration recovery_poll_interval = 20ms;

std::string explain_refusal(election::RecoveryRefusal why, const std::vector<std::string>& others) {
  switch (why) {
    case election::RecoveryRefusal::no_vote:
      return "this host is not a voter or has lost its state. Run the recovery on a voter that "
             "still has its state. If there is none, run it on a former voter while the agents of "
             "the other voters run, or name those that are permanently off with --lost HOST";
    case election::RecoveryRefusal::has_leader:
      return "the cluster has a leader and needs no recovery; see: agentctl host list";
    case election::RecoveryRefusal::had_leader_recently:
      return "this host had a leader, or its agent started, less than one host lease ago; try "
             "again in a few seconds if there is still no leader";
    case election::RecoveryRefusal::others_have_quorum:
      return manifests::join(others, ", ") +
             " could form a quorum without this host. Bring them back online, or name each host "
             "that is permanently gone or has lost its state with --lost HOST";
  }
  return {};
}

std::string described(const Stamp& stamp, const election::Members& members) {
  if (stamp == Stamp{}) return "empty";
  return "change " + std::to_string(stamp.sequence) + " of term " +
         std::to_string(stamp.term.counter) + " by " + members.name(stamp.term.owner);
}

bool names_unknown_host(const RecoverRequest& request, const election::Members& members) {
  const auto is_unknown = [&](const std::string& name) {
    return std::ranges::count(members.all(), name, &election::Member::name) == 0;
  };
  return std::ranges::any_of(request.lost(), is_unknown) ||
         std::ranges::any_of(request.addresses(), [&](const std::string& text) {
           const std::size_t equals = text.find('=');
           return equals != text.npos && is_unknown(text.substr(0, equals));
         });
}

// Lists the jobs that the recovery ends, and returns the changes that withdraw their orders to
// replace a disk. The catalog may be old, so such an order may have been carried out or withdrawn
// long ago, and would now replace newer data. (rule 39.1: jobs of a former cluster)
std::vector<election::CatalogChange> end_open_work(const election::Catalog& catalog,
                                                   RecoverView& view) {
  const JobRecords records = records_under<jobs::Job>(catalog, job_key(""));
  const Intent recovery{.uses = Use::recovers};
  std::set<std::string> fetched;
  for (const auto& [answer, job] : find_collisions({&recovery, 1}, records)) {
    const std::string& subject = subject_of(*job);
    view.add_ended(name_job(*job) + (subject.empty() ? "" : " of " + subject));
    for (const backup::Part& part : job->parts()) fetched.insert(part.disk_id());
  }
  std::vector<election::CatalogChange> changes;
  for (const CatalogEntry& entry : entries_under(catalog, disk_prefix)) {
    std::string error;
    std::optional<DiskRecord> record = decode_record<DiskRecord>(entry.value, error);
    if (!record) continue;
    // An instance without a disk, as after an undelete, has nothing to lose, and needs the order.
    const bool is_fetched = fetched.contains(record->restore);
    const bool is_restored = !record->restore.empty() && (is_fetched || record->host != HostId{});
    if (is_restored && !is_fetched) view.add_ended("the restore of a disk of " + entry.name);
    if (!record->reset && !is_restored) continue;
    if (std::exchange(record->reset, false)) view.add_ended("the reset of " + entry.name);
    if (is_restored) {
      record->restore.clear();
      record->restore_host = {};
      record->abandoned = false;  // The restore may have given the instance a disk.
    }
    changes.push_back(store_disk_record(*record));
  }
  return changes;
}

// Once this host leads, the recovered state is on its disk.
void answer_when_leading(const Call& call, std::string text, Time give_up) {
  if (call.cluster.active_leader() != nullptr) return call.answer({200, std::move(text)});
  if (call.executor.now() >= give_up) {
    return call.answer(outcome_unknown("this host has not become the leader yet"));
  }
  call.executor.after(recovery_poll_interval, [call, text = std::move(text), give_up]() mutable {
    answer_when_leading(call, std::move(text), give_up);
  });
}

}  // namespace

void recover_from_this_host(const Call& call, const RecoverRequest& request) {
  if (refuse_revocable_client(call)) return;
  const election::Members members = call.cluster.members();
  RecoveryMembers judged = validate_recovery(request, members, call.host.config().name);
  const std::string failed = "recover on " + call.host.config().name + ": nothing was changed";
  if (!judged.errors.empty()) {
    return call.answer(failure(names_unknown_host(request, members) ? 404 : 409, failed,
                               "see: agentctl host list", judged.errors));
  }
  if (const auto why = call.host.check_recovery(judged.lost)) {
    std::vector<std::string> voters;
    for (const HostId id : members.voters()) {
      const std::string name = members.name(id);
      if (name != call.host.config().name && !judged.lost.contains(id)) voters.push_back(name);
    }
    return call.answer(refused(failed, {explain_refusal(*why, voters)}));
  }
  RecoverView view;
  view.set_host(call.host.config().name);
  view.set_catalog(described(call.host.stored_catalog().stamp, members));
  append(*view.mutable_lost(), judged.lost_names);
  append(*view.mutable_others(), judged.other_names);
  auto changes = end_open_work(call.host.stored_catalog(), view);
  std::string text = to_json(view);
  if (request.dry_run()) return call.answer({200, std::move(text)});
  call.host.recover({call.host.random_id(), std::move(judged.members), std::move(judged.lost),
                     std::move(changes)});
  answer_when_leading(call, std::move(text), call.executor.now() + leads_within);
}

}  // namespace cierzo::api
