#include "resources/providers/libvirt/block_jobs.hpp"

#include <optional>
#include <thread>

#include "resources/backup/cancellation.hpp"
#include "resources/providers/libvirt/backup/bitmaps.hpp"

namespace cierzo::libvirt {
namespace {

constexpr auto capture_end_limit = std::chrono::seconds(10);
constexpr auto backup_job_end_limit = std::chrono::seconds(5);
constexpr auto backup_job_poll_interval = std::chrono::milliseconds(10);

// Returns none if libvirt does not say.
std::optional<bool> has_backup_job(virDomainPtr domain) {
  int type = 0, count = 0, operation = 0;
  virTypedParameterPtr values = nullptr;
  if (virDomainGetJobStats(domain, &type, &values, &count, 0) != 0)
    return last_error().code == VIR_ERR_NO_DOMAIN ? std::optional(false) : std::nullopt;
  virTypedParamsGetInt(values, count, VIR_DOMAIN_JOB_OPERATION, &operation);
  virTypedParamsFree(values, count);
  return type != VIR_DOMAIN_JOB_NONE && operation == VIR_DOMAIN_JOB_OPERATION_BACKUP;
}

}  // namespace

bool BlockJobs::begin_backup(virDomainPtr domain, const std::string& job_xml) {
  // QEMU must not create the scratch files itself (pitfall L40: query during `blockdev-create`).
  constexpr unsigned flags = VIR_DOMAIN_BACKUP_BEGIN_REUSE_EXTERNAL;
  return virDomainBackupBegin(domain, job_xml.c_str(), nullptr, flags) == 0;
}

bool BlockJobs::end_backup(virDomainPtr domain) {
  const auto until = std::chrono::steady_clock::now() + backup_job_end_limit;
  std::optional<bool> runs = has_backup_job(domain);
  if (runs == true) virDomainAbortJob(domain);  // The job's state decides, not the result.
  while (runs == true && std::chrono::steady_clock::now() < until) {
    std::this_thread::sleep_for(backup_job_poll_interval);  // The job ends asynchronously.
    runs = has_backup_job(domain);
  }
  return runs == false;
}

void BlockJobs::register_backup(const InstanceName& name, TaskControl& control, const char* what) {
  constexpr auto cleanup_wait = std::chrono::seconds(10);
  std::unique_lock lock(mutex_);
  // A backup that is repeated at once meets the cleanup after its earlier attempt.
  removed_.wait_for(lock, cleanup_wait, [&] {
    const auto found = controls_.find(name);
    return found == controls_.end() || found->second.second != backup_cleanup;
  });
  const auto [entry, is_new] = controls_.try_emplace(name, &control, what);
  if (is_new) return;
  refuse("an earlier " + entry->second.second + " of " + name.value +
         " has not ended yet; try again");
}

void BlockJobs::unregister_backup(const InstanceName& name) {
  const std::lock_guard lock(mutex_);
  controls_.erase(name);
  removed_.notify_all();
}

bool BlockJobs::has_backup(const InstanceName& name) const {
  const std::lock_guard lock(mutex_);
  return controls_.contains(name);
}

bool BlockJobs::cancel_backup(const InstanceName& name, const std::string& cause) {
  const std::lock_guard lock(mutex_);
  const auto found = controls_.find(name);
  if (found == controls_.end()) return false;
  const auto& [control, what] = found->second;
  control->cancel("the " + what + " was canceled because of " + cause + " of " + name.value);
  return true;
}

void BlockJobs::try_to_abort_backup_for_replica(const DomainFound& domain) {
  if (cancel_backup(domain.metadata->instance, replica_change_cause))
    end_backup(domain.handle.get());
}

void BlockJobs::abort_backup_for_replica(const DomainFound& domain) {
  try_to_abort_backup_for_replica(domain);
  // A quorum cannot take the disk from the job, and the device would stay parked.
  const std::optional<bool> runs = has_backup_job(domain.handle.get());
  if (!runs.has_value()) {
    refuse(FailureKind::timeout, "libvirt does not say whether " + domain.name.domain +
                                     " has a backup job: " + last_error().text);
  }
  if (*runs)
    refuse(FailureKind::timeout, "the backup of " + domain.name.domain + " has not ended yet");
}

BlockGraph BlockJobs::abort_backup_and_read_graph(const DomainFound& domain,
                                                  const VolumePaths& paths) {
  abort_backup_for_replica(domain);
  return {domain.handle.get(), paths};
}

// If the migration completes all the same, the leader discards its result.
// (rule 25.13: migration onto a replica)
void BlockJobs::abort_jobs_for_replica_detach(const DomainFound& domain) {
  try_to_abort_backup_for_replica(domain);
  if (migrations_.is_running(domain.metadata->instance)) virDomainAbortJob(domain.handle.get());
}

void BlockJobs::release_disks(const InstanceName& name, const std::string& cause) {
  if (!cancel_backup(name, cause)) return;
  std::unique_lock lock(mutex_);
  if (!removed_.wait_for(lock, capture_end_limit, [&] { return !controls_.contains(name); }))
    refuse(FailureKind::timeout, "the backup of " + name.value + " has not ended yet");
}

void BlockJobs::register_scrub(const InstanceName& name, TaskControl& control) {
  const std::lock_guard lock(mutex_);
  if (!scrubs_.emplace(name, &control).second)
    refuse("an earlier scrub of " + name.value + " has not ended yet; try again");
}

void BlockJobs::unregister_scrub(const InstanceName& name) {
  const std::lock_guard lock(mutex_);
  scrubs_.erase(name);
  removed_.notify_all();
}

void BlockJobs::cancel_scrub(const InstanceName& name, const std::string& cause) {
  const std::lock_guard lock(mutex_);
  if (const auto found = scrubs_.find(name); found != scrubs_.end())
    found->second->cancel("it gave way to " + cause);
}

void BlockJobs::begin_migration(DomainFound domain, const MigrationSockets& sockets,
                                const std::string& destination, const LeavingDisk& disk) {
  const InstanceName name = domain.metadata->instance;
  cancel_scrub(name, "a live migration");
  // A scrub could not resume the VM once the migration has begun.
  if (std::unique_lock lock(mutex_);
      !removed_.wait_for(lock, capture_end_limit, [&] { return !scrubs_.contains(name); })) {
    refuse(FailureKind::timeout, "the scrub of " + name.value + " has not ended yet");
  }
  release_disks(name, migration_cause);
  if (is_unfinished_ && is_unfinished_(name)) {
    refuse(FailureKind::timeout, "a backup has yet to thaw " + name.value +
                                     " or to run its `post_backup`; check its guest agent");
  }
  (void)guarded([&] { make_backup_bitmaps_transient(domain.handle.get()); });
  migrations_.begin(std::move(domain), sockets, destination, disk);
}

}  // namespace cierzo::libvirt
