// Finds out whether a VM's QEMU can still use its disks. QEMU closes a qcow2 file for good if it
// cannot reopen it after a migration, or finds it corrupt. It then runs the guest all the same, and
// fails each request. (docs/design/STORAGE.md, "Closed disks")
//
// The question can block QEMU on a hung file server, so it is asked only before a resume and after
// a sign of trouble. Any thread may use the class.
#pragma once
#include <map>
#include <mutex>
#include <set>
#include <string>
#include <vector>

#include "resources/providers/compute.hpp"
#include "resources/providers/libvirt/domains.hpp"

namespace cierzo::libvirt {

class DiskAccessChecker {
 public:
  explicit DiskAccessChecker(const Link& link) : link_(link) {}

  // Takes the domains of a poll, and the disk errors that QEMU has reported. It does not block.
  void update(const std::vector<DomainRow>& rows);
  [[nodiscard]] DiskAccess state(const ProcessName& name) const;
  // True when a read or write of this process has failed, and not for lack of space.
  [[nodiscard]] bool had_io_error(const ProcessName& name) const;

  // The following block while QEMU does. They throw Refused if it does not answer, which proves
  // nothing.
  void check(const DomainFound& domain);
  // Makes the disks of a paused VM ready for its resume. Throws Refused if one is closed.
  void prepare_resume(const DomainFound& domain);

 private:
  void set_state(const ProcessName& name, DiskAccess access);

  const Link& link_;
  mutable std::mutex mutex_;
  std::map<ProcessName, DiskAccess> states_;
  std::set<ProcessName> with_io_errors_;
  unsigned connection_count_ = 0;  // The link's connection count at the last update().
};

}  // namespace cierzo::libvirt
