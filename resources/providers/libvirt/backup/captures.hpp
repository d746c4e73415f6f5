// The backups that are reading disks on this host. libvirt can neither migrate a VM nor change its
// block graph during a backup job, and a VM cannot open a disk that is being read. The drivers
// therefore cancel the backup first. Thread-safe.
#pragma once
#include <chrono>
#include <condition_variable>
#include <functional>
#include <map>
#include <mutex>
#include <string>

#include "resources/os/task_control.hpp"
#include "resources/providers/libvirt/handle.hpp"

namespace cierzo::libvirt {

class Captures {
 public:
  // Refuses if the instance has a capture. `control` must live until remove().
  void add(const InstanceName& name, TaskControl& control);
  void remove(const InstanceName& name);
  [[nodiscard]] bool contains(const InstanceName& name) const;

  // The following do nothing unless the instance has a capture. `cause` completes "the backup was
  // canceled because of ...".

  // Cancels the backup and ends its job. It does not wait for the guest, which may hang on its
  // disk.
  void abort(const InstanceName& name, virDomainPtr domain, const std::string& cause);
  // Cancels the backup, and waits until it has thawed the guest and closed the disks. Refuses if
  // that takes more than 10 s.
  void await_end(const InstanceName& name, const std::string& cause);

  // Refuses while a backup that has ended has yet to thaw the guest or to run `post_backup`. After
  // a migration, no host would do that.
  void require_finished(const InstanceName& name) const;
  // Sets the test for require_finished(). Call it before other threads use this object.
  void set_unfinished_check(std::function<bool(const InstanceName&)> check) {
    is_unfinished_ = std::move(check);
  }

 private:
  bool cancel(const InstanceName& name, const std::string& cause);

  mutable std::mutex mutex_;
  std::condition_variable removed_;
  std::map<InstanceName, TaskControl*> controls_;
  std::function<bool(const InstanceName&)> is_unfinished_;
};

// Ends the domain's backup job, and no other kind of job. Returns false if it may still run.
bool end_backup_job(virDomainPtr domain);

}  // namespace cierzo::libvirt
