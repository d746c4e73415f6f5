// The DiskWatch of a Linux host with QEMU. It runs the process of probe.hpp from its first use.
#pragma once
#include <optional>

#include "resources/os/child.hpp"
#include "resources/providers/disk_watch.hpp"
#include "resources/providers/libvirt/factory.hpp"

namespace cierzo::libvirt {

class LinuxDiskWatch final : public DiskWatch {
 public:
  explicit LinuxDiskWatch(const LibvirtConfig& config) : config_(config) {}

  std::vector<DiskReading> take_readings() override;
  Outcome fence(const PolledVm& vm) override;

 private:
  const LibvirtConfig& config_;
  std::optional<Child> probe_;
  std::chrono::steady_clock::time_point next_start_{};
};

}  // namespace cierzo::libvirt
