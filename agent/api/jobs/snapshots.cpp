// Lists snapshots, and creates the jobs that take them, roll back to them and delete them.
#include <algorithm>
#include <variant>

#include "agent/api/deletion/review.hpp"
#include "agent/api/jobs/submit.hpp"
#include "agent/api/route_table.hpp"
#include "agent/leader/backup/coordinator.hpp"
#include "agent/leader/snapshots/coordinator.hpp"
#include "agent/worker/storage_monitor.hpp"
#include "manifests/ascii.hpp"
#include "manifests/nearest.hpp"
#include "resources/common/text.hpp"
#include "resources/model/storage/metadata_cache.hpp"
#include "resources/storage/records.hpp"

namespace cierzo::api {
namespace {

constexpr std::size_t snapshot_name_bytes_max = 40, snapshot_description_bytes_max = 200;

constexpr SnapshotPlace::Value place_in_api(SnapshotCopy::Place place) {
  return in_same_order(place, SnapshotPlace::disk);
}
static_assert(place_in_api(SnapshotCopy::Place::outdated_replica) ==
              SnapshotPlace::outdated_replica);

// Describes the snapshots of one state of the cluster, which takes too long for the main loop.
class SnapshotRows {
 public:
  explicit SnapshotRows(const ClusterState& state) : cluster(state) {}

  [[nodiscard]] RollbackPlan plan(const jobs::Snapshot& snapshot, const std::string& only_instance,
                                  bool accepts_damage = false) const {
    if (std::string why = why_unusable(cluster.unreadable, snapshot.resource()); !why.empty())
      return {.problem = why};
    const DesiredResource* desired = find_declared(cluster, snapshot.resource());
    if (desired == nullptr) return {.problem = snapshot.resource() + " is being deleted"};
    return plan_rollback_to(cluster, index_, *desired, snapshot, only_instance, accepts_damage);
  }

  [[nodiscard]] SnapshotRow describe(const jobs::Snapshot& snapshot) const {
    SnapshotRow row;
    row.set_name(snapshot.name());
    row.set_id(snapshot.id());
    row.set_resource(snapshot.resource());
    row.set_created_at(format_wall_time(snapshot.created_at()));
    row.set_user(snapshot.user());
    row.set_description(snapshot.description());
    row.set_revision(snapshot.revision());
    row.set_frozen(!snapshot.unfrozen());
    *row.mutable_instances() = snapshot.instances();
    row.set_only_instance(snapshot.only_instance());
    const RollbackPlan rollback = plan(snapshot, snapshot.only_instance());
    row.set_available(rollback.problem.empty());
    if (!row.available()) {
      row.add_notes("no rollback is possible: " + rollback.problem +
                    (rollback.hint.empty() ? "" : "; " + rollback.hint));
    }
    std::vector<std::string> risks;
    const DesiredResource* desired = find_declared(cluster, snapshot.resource());
    for (const std::string& name : snapshot.instances()) {
      const Instance* instance = desired ? find_instance(*desired, name) : nullptr;
      if (instance == nullptr) continue;
      const DiskRecord& record = records_.of(*instance);
      const SnapshotCopies copies = find_snapshot_copies(cluster, index_, *instance, record);
      add_copies(copies, row);
      const std::string risk =
          describe_snapshot_risk(cluster, index_, *instance, record, copies, snapshot.id());
      if (!risk.empty()) risks.push_back(name + ": " + risk);
    }
    row.set_survives_failover(risks.empty());
    for (const std::string& risk : abridge_warnings(risks)) row.add_notes(risk);
    return row;
  }

  const ClusterState& cluster;

 private:
  static void add_copies(const SnapshotCopies& copies, SnapshotRow& row) {
    std::set<std::string> in_pool;  // Every host with Ceph reports the same.
    for (const SnapshotCopy& copy : copies) {
      const SnapshotHolder& holder = *copy.holder;
      if (!holder.snapshots.contains(row.id())) continue;
      if (holder.pooled && !in_pool.insert(holder.retained).second) continue;
      SnapshotCopyRow& copy_row = *row.add_copies();
      copy_row.set_instance(holder.instance.value);
      copy_row.set_place(place_in_api(copy.place));
      if (!holder.pooled) copy_row.set_host(copy.host->name);
      copy_row.set_disk_id(holder.retained);
    }
  }

  const StateIndex index_{cluster};
  const DiskRecords records_{cluster, index_};
};

// The next two answer the call if there is none.
bool is_snapshot_resource(const Call& call, const Leader& leader) {
  const DesiredResource* found = leader.desired().find({call.target.name});
  if (found && found->resource->ensure != Ensure::absent) return true;
  const std::string why = why_unusable(leader.desired().unreadable(), call.target.name);
  call.answer(!why.empty() ? refused(why, {}, "see: agentctl status")
                           : not_found("there is no resource " + call.target.name,
                                       "list the resources: agentctl status"));
  return false;
}

const jobs::Snapshot* find_target_snapshot(const Call& call, const Leader& leader,
                                           const SnapshotRequest& request) {
  const std::string& resource = call.target.name;
  const SnapshotCoordinator& snapshots = leader.jobs().snapshots();
  const jobs::Snapshot* found = snapshots.find(resource, request.name());
  const std::string see = "see: agentctl snapshot list " + resource;
  if (found == nullptr) {
    std::vector<std::string> names;
    for (const jobs::Snapshot* snapshot : snapshots.list(resource))
      names.push_back(snapshot->name());
    call.answer(not_found(resource + " has no snapshot " + request.name(),
                          manifests::did_you_mean(request.name(), names, see)));
  } else if (!request.id().empty() && request.id() != found->id()) {
    call.answer(refused("snapshot " + request.name() + " has been replaced by another", {}, see));
    return nullptr;
  }
  return found;
}

void submit_snapshot_job(const Call& call, const Leader& leader, const jobs::Job& job,
                         SnapshotAnswer answer = {}) {
  submit_job(call, leader, job, [&](const JobRow& row) {
    *answer.mutable_job() = row;
    return to_json(answer);
  });
}

// The job's ID becomes that of its snapshot, so it is random: a disk may still have any earlier
// one. Answers the call and returns none if there is no such resource or instance.
std::optional<jobs::Job> make_snapshot_job(const Call& call, const Leader& leader, jobs::Kind kind,
                                           const std::string& instance) {
  if (!is_snapshot_resource(call, leader)) return std::nullopt;
  if (!instance.empty() && !find_instance(*leader.desired().find({call.target.name}), instance)) {
    return call.finish(not_found(call.target.name + " has no instance " + instance,
                                 "see: agentctl status " + call.target.name));
  }
  jobs::Job job = make_user_job(call, leader, kind);
  job.set_only_instance(instance);
  job.set_resource(call.target.name);
  return job;
}

// The copies of a disk create a snapshot at the same time, but delete it in turn.
void warn_of_pauses(const ClusterState& cluster, const jobs::Job& job, SnapshotAnswer& answer) {
  const bool deletes = job.kind() == jobs::SNAPSHOT_DELETE;
  std::vector<std::string> warnings;
  for (const Observed& vm : cluster.observed) {
    const std::string& name = vm.name.value;
    const std::uint64_t bytes = vm.primary.layout.used_bytes;
    const std::uint64_t seconds =
        snapshot_pause_seconds(bytes * (deletes ? 1 + vm.primary.links.size() : 1));
    if (seconds == 0 || vm.presence != Presence::present || vm.resource.value != job.resource())
      continue;
    if (deletes ? std::ranges::count(answer.snapshot().instances(), name) > 0
                : includes_instance(job, name)) {
      warnings.push_back(name + " will stall for about " + std::to_string(seconds) +
                         " s, because its disks hold " + format_bytes(bytes));
    }
  }
  for (const std::string& warning : abridge_warnings(warnings)) answer.add_warnings(warning);
}

void preview_rollback(const SnapshotRows& rows, const jobs::Job& job, const jobs::Snapshot& target,
                      const RollbackPlan& planned, SnapshotAnswer& answer) {
  const std::string& resource = target.resource();
  const std::string& only = job.only_instance();
  const bool runs = rows.cluster.desired_state_of(*find_declared(rows.cluster, resource), {only}) ==
                    Ensure::running;
  const std::string whose =
      only.empty() ? counted(planned.instances.size(), "instance") + " of " + resource : only;
  const char* const restarts =
      only.empty() ? ", and all of its VMs restart. " : ", and only that VM restarts. ";
  answer.set_message("the disks of " + whose + " return to snapshot " + target.name() + " of " +
                     answer.snapshot().created_at() + (runs ? restarts : ". ") +
                     (!job.snapshot().has_taken() ? "Everything that was written since is lost."
                                                  : "A new snapshot keeps their present content."));
  for (const std::string& warning : abridge_warnings(planned.warnings))
    answer.add_warnings(warning);
}

// Describes the target of a rollback or a deletion, or returns why the job is refused.
std::variant<SnapshotAnswer, ApiResponse> examine_target(const ClusterState& cluster,
                                                         const jobs::Job& job,
                                                         const jobs::Snapshot& target,
                                                         const DataReview& data, bool dry_run) {
  const SnapshotRows rows(cluster);
  SnapshotAnswer answer;
  *answer.mutable_snapshot() = rows.describe(target);
  if (job.kind() == jobs::SNAPSHOT_ROLLBACK) {
    const RollbackPlan planned =
        rows.plan(target, job.only_instance(), job.snapshot().accepts_damage());
    if (!planned.problem.empty()) {
      return refused("cannot roll " + subject_of(job) + " back to snapshot " + target.name() +
                         ": " + planned.problem,
                     {}, planned.hint);
    }
    if (dry_run) preview_rollback(rows, job, target, planned, answer);
  } else if (dry_run) {
    answer.set_message("snapshot " + target.name() + " of " + target.resource() + " from " +
                       answer.snapshot().created_at() + " will be deleted permanently");
    warn_of_pauses(cluster, job, answer);
  }
  const DesiredResource* desired = dry_run ? find_declared(cluster, target.resource()) : nullptr;
  std::vector<std::string> lines;
  for (const std::string& name : target.instances()) {
    const Instance* instance = desired ? find_instance(*desired, name) : nullptr;
    if (instance && instance->stateful && includes_instance(job, name))
      lines.push_back(name +
                      " has: " + describe_disk_sizes(cluster, *instance, list_disks_of(*instance)) +
                      "; " + data.describe_backup(instance->name));
  }
  for (const std::string& line : abridge_warnings(lines)) *answer.mutable_message() += "\n" + line;
  return answer;
}

// The state may change meanwhile, but the job names its target by ID and checks it again.
void submit_for_target(const Call& call, Leader& leader, jobs::Job job,
                       const jobs::Snapshot& target, bool dry_run) {
  job.mutable_snapshot()->mutable_target()->set_id(target.id());
  job.mutable_snapshot()->mutable_target()->set_name(target.name());
  const auto found = std::make_shared<std::variant<SnapshotAnswer, ApiResponse>>();
  compute_required(
      call, Lane::change,
      [found, cluster = leader.cluster(), job, target, dry_run,
       backups = leader.backups().records(), now = leader.wall_seconds()] {
        *found = examine_target(cluster, job, target, {cluster, backups, now}, dry_run);
      },
      on_same_leader(call, call.executor.now() + planning_limit,
                     [found, call, job, dry_run](Leader& still) {
                       if (const auto* refusal = std::get_if<ApiResponse>(&*found))
                         return call.answer(*refusal);
                       if (dry_run) return call.reply(std::get<SnapshotAnswer>(*found));
                       submit_snapshot_job(call, still, job, std::get<SnapshotAnswer>(*found));
                     }));
}

}  // namespace

void list_snapshots(const Call& call, Leader& leader) {
  if (!call.target.name.empty() && !is_snapshot_resource(call, leader)) return;
  std::vector<jobs::Snapshot> listed;
  for (const jobs::Snapshot* stored : leader.jobs().snapshots().list(call.target.name))
    listed.push_back(*stored);
  answer_computed_as_leader(call, Lane::status, call.executor.now() + planning_limit,
                            [cluster = leader.cluster(), listed = std::move(listed)] {
                              const SnapshotRows rows(cluster);
                              SnapshotsView view;
                              for (const jobs::Snapshot& snapshot : listed)
                                *view.add_snapshots() = rows.describe(snapshot);
                              return to_json(view);
                            });
}

void create_snapshot(const Call& call, Leader& leader, const SnapshotRequest& request) {
  const std::string& name = request.name();
  if (!name.empty() &&
      (name.size() > snapshot_name_bytes_max || !manifests::is_alnum(name.front()) ||
       !manifests::is_alnum_or(name, "._-"))) {
    return call.answer(
        usage("the name of a snapshot must begin with a letter or digit, and have at most " +
              std::to_string(snapshot_name_bytes_max) +
              " letters, digits, dots, hyphens and underscores"));
  }
  const std::string& description = request.description();
  if (description.size() > snapshot_description_bytes_max || description.contains('\n') ||
      strip_control_characters(description) != description) {
    return call.answer(usage("the description must be one line of at most " +
                             std::to_string(snapshot_description_bytes_max) + " bytes"));
  }
  auto job = make_snapshot_job(call, leader, jobs::SNAPSHOT, request.instance());
  if (!job) return;
  if (const std::string problem = leader.jobs().snapshots().check_new_name(job->resource(), name);
      !problem.empty()) {
    return call.answer(refused(problem, {},
                               "delete one first: agentctl snapshot delete " + job->resource() +
                                   " NAME; see: agentctl snapshot list " + job->resource()));
  }
  if (request.dry_run()) {
    SnapshotAnswer answer;
    answer.set_message("a snapshot of " + subject_of(*job) + " will be taken");
    warn_of_pauses(leader.cluster(), *job, answer);
    return call.reply(answer);
  }
  job->mutable_snapshot()->mutable_taken()->set_name(name);
  job->mutable_snapshot()->mutable_taken()->set_description(description);
  submit_snapshot_job(call, leader, *job);
}

void roll_back_snapshot(const Call& call, Leader& leader, const SnapshotRequest& request) {
  auto job = make_snapshot_job(call, leader, jobs::SNAPSHOT_ROLLBACK, request.instance());
  const jobs::Snapshot* target = job ? find_target_snapshot(call, leader, request) : nullptr;
  if (target == nullptr) return;
  const DesiredResource& desired = *leader.desired().find({call.target.name});
  if (auto refusal = refuse_if_protected(*desired.resource)) return call.answer(*refusal);
  // Each rollback retains the mounted volumes that the snapshot lacks.
  if (auto refusal = DataReview(leader.cluster(), leader.backups().records(), leader.wall_seconds())
                         .check_token_quota(desired, call.request.identity))
    return call.answer(*refusal);
  // The snapshot of one instance gives no reason to stop the others.
  if (job->only_instance().empty()) job->set_only_instance(target->only_instance());
  if (auto refusal = refuse_end_of_only_copy(leader.cluster(), desired, {job->only_instance()}))
    return call.answer(*refusal);
  job->mutable_snapshot()->set_accepts_damage(request.force());
  if (!request.no_undo())
    job->mutable_snapshot()->mutable_taken()->set_description("before the rollback to " +
                                                              target->name());
  submit_for_target(call, leader, *job, *target, request.dry_run());
}

void delete_snapshot(const Call& call, Leader& leader, const SnapshotRequest& request) {
  auto job = make_snapshot_job(call, leader, jobs::SNAPSHOT_DELETE, request.instance());
  const jobs::Snapshot* target = job ? find_target_snapshot(call, leader, request) : nullptr;
  if (target == nullptr) return;
  const auto is_other = [&](const std::string& instance) {
    return !includes_instance(*job, instance);
  };
  if (std::ranges::any_of(target->instances(), is_other)) {
    return call.answer(refused(
        "snapshot " + target->name() + " has the data of other instances than " + subject_of(*job),
        {},
        "to delete it for all of them, run: agentctl snapshot delete " + target->resource() + " " +
            target->name()));
  }
  submit_for_target(call, leader, *job, *target, request.dry_run());
}

}  // namespace cierzo::api
