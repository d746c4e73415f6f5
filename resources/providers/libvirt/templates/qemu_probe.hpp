// Makes libvirt probe QEMU before a VM needs that. libvirt otherwise does it in the first start
// after an installation or an upgrade, which delays a failover by seconds. It keeps the result on
// disk, so a needless request is cheap. Any thread may call.
//
// A probe can hang forever, and then blocks every start on the host (pitfall L30: hung QEMU probe).
// This class therefore kills a probe's QEMU that stays idle, whichever client has caused the probe.
// That process runs no guest, so a needless kill only delays starts: libvirt takes the emulator for
// missing until it has probed again.
#pragma once
#include <atomic>
#include <chrono>
#include <cstdint>
#include <future>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "resources/model/platform.hpp"
#include "resources/providers/libvirt/connection.hpp"

namespace cierzo::libvirt {

class QemuProbe {
 public:
  explicit QemuProbe(HostPlatform detected);  // From detect_platform().
  QemuProbe(const QemuProbe&) = delete;
  QemuProbe& operator=(const QemuProbe&) = delete;
  // Waits about a second for a probe in progress, and then abandons it.
  ~QemuProbe();

  // Begins a probe on a thread of its own, if the last one was killed, libvirtd has restarted or
  // QEMU may have changed. Reports a kill in `repairs`. Call it periodically. Throws Refused if
  // libvirtd is down.
  void refresh(const Link& link, std::vector<std::string>& repairs);

  // Returns the result of the last successful probe that refresh() has seen.
  [[nodiscard]] HostPlatform platform();

 private:
  void kill_hung_probes(const std::stop_token& stop);

  std::mutex mutex_;
  std::vector<std::int64_t> probed_;  // Identifies what was installed at the last probe.
  const HostPlatform detected_;
  HostPlatform platform_ = detected_;
  const std::chrono::steady_clock::time_point created_ = std::chrono::steady_clock::now();
  std::chrono::steady_clock::time_point retry_at_ = std::chrono::steady_clock::time_point::max();
  std::future<HostPlatform> running_;
  std::atomic<bool> has_killed_ = false;  // Since the last refresh.
  // Kills hung probes. The poll cannot do that, because its own calls to libvirt may wait for the
  // probe.
  std::jthread watchdog_;
};

}  // namespace cierzo::libvirt
