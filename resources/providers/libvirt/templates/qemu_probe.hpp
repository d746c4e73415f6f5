// Makes libvirt probe QEMU before a VM needs that. libvirt otherwise does it in the first start
// after an installation or an upgrade, which delays a failover by seconds. It keeps the result on
// disk, so a needless request is cheap. Any thread may call.
#pragma once
#include <cstdint>
#include <future>
#include <mutex>
#include <vector>

#include "resources/providers/libvirt/connection.hpp"

namespace cierzo::libvirt {

class QemuProbe {
 public:
  QemuProbe() = default;
  QemuProbe(const QemuProbe&) = delete;
  QemuProbe& operator=(const QemuProbe&) = delete;
  // Waits about a second for a probe in progress, and then abandons it.
  ~QemuProbe();

  // Begins a probe on a thread of its own, if libvirtd has restarted or QEMU may have changed since
  // the last one. Call it periodically. Throws Refused if libvirtd is down.
  void refresh(const Link& link);

 private:
  std::mutex mutex_;
  std::vector<std::int64_t> probed_;  // Identifies what was installed at the last probe.
  std::future<void> running_;
};

}  // namespace cierzo::libvirt
