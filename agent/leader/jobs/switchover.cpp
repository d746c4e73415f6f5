#include "agent/leader/jobs/switchover.hpp"

#include <algorithm>
#include <utility>

#include "agent/cluster/backup_records.hpp"
#include "resources/backup/groups.hpp"
#include "resources/reconciler/disk_decisions.hpp"
#include "resources/storage/records.hpp"

namespace cierzo {
namespace {

Assignment await_switch(std::string why) { return {.wait_reason = std::move(why)}; }
Assignment fail_switch(std::string why) {
  return {.wait_reason = std::move(why), .permanent = true};
}

bool is_being_switched(const StateIndex& index, const backup::Part& part) {
  const Action* sent = index.in_flight<RestoreDisk>({part.instance()});
  return sent != nullptr && std::get<RestoreDisk>(sent->work).id == part.disk_id();
}

}  // namespace

Switchover plan_switchover(const ClusterState& cluster, const jobs::Job& job) {
  const StateIndex index(cluster);
  const DesiredResource* desired = find_declared(cluster, job.resource());
  if (std::string why = why_unusable(cluster.unreadable, job.resource()); !why.empty())
    return {{}, why};
  Switchover switchover;
  for (const backup::Part& part : job.parts()) {
    const Instance* instance = desired ? find_instance(*desired, part.instance()) : nullptr;
    const HostView* host = index.host({part.host()});
    if (instance == nullptr) return {{}, part.instance() + " is no longer declared"};
    const RetainedDisk* disk = find_retained(host, part.disk_id());
    if (disk == nullptr || !StateIndex::answers(*host))
      return {{}, index.host_name({part.host()}) + " has not reported the fetched disk"};
    DiskDecision decision{DiskDecision::Outcome::changed, {}};
    if (storage_traits(instance->disk).managed) {
      decision = request_restore(cluster, instance->name, part.disk_id());
    } else {
      decision.record = DiskRecords(cluster, index).edit(*instance);
      decision.record.restore = part.disk_id();
      decision.record.restore_host = host->id;
    }
    if (decision.outcome != DiskDecision::Outcome::changed)
      return {{}, decision.text + (decision.next.empty() ? "" : "; " + decision.next)};
    switchover.records.push_back(decision.record);
  }
  return switchover;
}

// A command that was sent may still switch the disk, so its order stays until it has ended.
std::vector<DiskRecord> withdraw_switchover(const ClusterState& cluster, const jobs::Job& job) {
  const StateIndex index(cluster);
  std::vector<DiskRecord> records;
  for (const backup::Part& part : job.parts()) {
    const DiskRecord* stored = find_value(cluster.disk_records, InstanceName{part.instance()});
    if (stored == nullptr || stored->restore != part.disk_id() || is_being_switched(index, part))
      continue;
    const HostView* host = index.host({part.host()});
    const bool is_done = host != nullptr && StateIndex::answers(*host) &&
                         find_retained(host, part.disk_id()) == nullptr &&
                         !host->unreadable_files.contains(stored->instance);
    if (is_done) continue;  // The planner has yet to record that.
    DiskRecord& record = records.emplace_back(*stored);
    record.restore.clear();
    record.restore_host = {};
  }
  return records;
}

bool may_have_mixed_data(const ClusterState& cluster, const jobs::Job& job) {
  const StateIndex index(cluster);
  return job.parts_size() > 1 && std::ranges::any_of(job.parts(), [&](const backup::Part& part) {
           const HostView* host = index.host({part.host()});
           return host == nullptr || !StateIndex::answers(*host) ||
                  find_retained(host, part.disk_id()) == nullptr;
         });
}

// The planner clears a restore from the disk record when it is done, and when it is canceled. Only
// in the second case is the disk still retained.
Assignment check_switchover(const ClusterState& cluster, const jobs::Job& job, bool is_canceled) {
  const StateIndex index(cluster);
  if (std::string why = why_unusable(cluster.unreadable, job.resource()); !why.empty())
    return await_switch(why);
  const DesiredResource* desired = find_declared(cluster, job.resource());
  if (desired == nullptr) return fail_switch(job.resource() + " was deleted");
  for (const backup::Part& part : job.parts()) {
    const auto record = cluster.disk_records.find({part.instance()});
    if ((record != cluster.disk_records.end() && record->second.restore == part.disk_id()) ||
        is_being_switched(index, part))
      return await_switch("switching " + part.instance() + " to the restored disks");
  }
  for (const backup::Part& part : job.parts()) {
    const HostView* host = index.host({part.host()});
    const std::string name = index.host_name({part.host()});
    if (host == nullptr || host->state == HostState::lost)
      return fail_switch(name + " was lost while " + part.instance() +
                         " was switched to its disks");
    if (!StateIndex::answers(*host)) {
      return is_canceled ? fail_switch(name + " is not responding, and may have switched " +
                                       part.instance() + " already")
                         : await_switch(name + " is not responding");
    }
    // A host does not list the disks of an unavailable class, so their absence proves nothing.
    if (const Instance* instance = find_instance(*desired, part.instance())) {
      const std::string problem = host->capacity.space_of(instance->storage_class).problem;
      if (!problem.empty()) {
        return fail_switch(part.instance() + " may still have its former disks, because their " +
                           "storage on " + name + " is unavailable: " + problem);
      }
    }
    if (find_retained(host, part.disk_id()) == nullptr) continue;
    const Failure* failure =
        cluster.failure_of({part.instance()}, host->id, RestoreDisk{part.disk_id(), {}});
    return fail_switch(part.instance() +
                       " could not be switched to the restored disks, and keeps its own" +
                       (failure ? ": " + failure->error : ""));
  }
  return {};
}

}  // namespace cierzo
