// The owner of the block jobs of this host's VMs: backups, live migrations and the copies to
// replicas. libvirt can neither migrate a VM nor change its block graph during a backup job, and a
// VM cannot open a disk that is being read, so a backup gives way to everything else. A driver
// begins each job here, and so cannot forget that rule. Thread-safe; the methods throw Refused.
#pragma once
#include <condition_variable>
#include <functional>
#include <map>
#include <mutex>
#include <string>

#include "resources/os/task_control.hpp"
#include "resources/providers/libvirt/migration.hpp"
#include "resources/providers/libvirt/replication/block_graph.hpp"

namespace cierzo::libvirt {

class BlockJobs {
 public:
  // Registers a backup, or refuses if the instance has one. `control` must live until
  // unregister_backup(). A snapshot gives way like a backup, and `what` names either in messages.
  void register_backup(const InstanceName& name, TaskControl& control, const char* what = "backup");
  static constexpr const char* backup_cleanup = "backup's cleanup";  // Such a `what` is awaited.
  void unregister_backup(const InstanceName& name);
  [[nodiscard]] bool has_backup(const InstanceName& name) const;
  // Starts the job of a registered backup. The caller creates its scratch files, as empty qcow2
  // files of the disks' sizes, and removes them afterward. Returns false if libvirt fails, whose
  // error is then this thread's last.
  [[nodiscard]] static bool begin_backup(virDomainPtr domain, const std::string& job_xml);
  // Ends the domain's backup job, and no other kind of job. Returns false if it may still run.
  static bool end_backup(virDomainPtr domain);
  // Sets the test for a backup that has ended, but has yet to thaw the guest or to run
  // `post_backup`. Call it before other threads use this object.
  void set_unfinished_backup_check(std::function<bool(const InstanceName&)> check) {
    is_unfinished_ = std::move(check);
  }

  // Cancels a backup, and waits at most 10 s until it has thawed the guest and closed the disks.
  // `cause` completes "the backup was canceled because of ...".
  void release_disks(const InstanceName& name, const std::string& cause);

  // The next three functions register and cancel the part of a scrub that pauses the VM. A scrub
  // can run beside a backup.
  void register_scrub(const InstanceName& name, TaskControl& control);
  void unregister_scrub(const InstanceName& name);
  void cancel_scrub(const InstanceName& name, const std::string& cause);  // The call does not wait.
  [[nodiscard]] bool is_migrating(const InstanceName& name) { return migrations_.is_running(name); }

  // Migrations::begin(), after a backup has ended. It refuses while a backup is unfinished, because
  // no host would finish it after the migration.
  void begin_migration(DomainFound domain, const MigrationSockets& sockets,
                       const std::string& destination, const LeavingDisk& disk);
  [[nodiscard]] MigrationProgress migration_progress(Link& link, const InstanceName& name) {
    return migrations_.progress(link, name);
  }

  // Returns the block graph for a change of the replica, after it has ended a backup's job. It does
  // not wait for the guest, which may hang on its disk.
  [[nodiscard]] BlockGraph abort_backup_and_read_graph(const DomainFound& domain,
                                                       const VolumePaths& paths);
  // Ends a backup that has begun since. A step calls it again if it has waited before its change.
  // Both functions throw if the backup's job does not end.
  void abort_backup_for_replica(const DomainFound& domain);
  // Ends a backup's job, and a live migration, which may be onto that replica. That needs the
  // monitor, so the connections to the replica must be broken first.
  void abort_jobs_for_replica_detach(const DomainFound& domain);

 private:
  // Returns false if the instance has no backup.
  bool cancel_backup(const InstanceName& name, const std::string& cause);
  // Cancels a backup and waits briefly for its job, which may outlast that.
  void try_to_abort_backup_for_replica(const DomainFound& domain);

  Migrations migrations_;
  mutable std::mutex mutex_;
  std::condition_variable removed_;
  std::map<InstanceName, std::pair<TaskControl*, std::string>> controls_;  // With their `what`.
  std::map<InstanceName, TaskControl*> scrubs_;
  std::function<bool(const InstanceName&)> is_unfinished_;
};

}  // namespace cierzo::libvirt
