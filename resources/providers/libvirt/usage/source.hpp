// The UsageSource of a libvirt host. Only the disk counters of VMs come from libvirtd and QEMU.
#pragma once
#include "resources/providers/libvirt/hypervisor.hpp"
#include "resources/providers/usage.hpp"

namespace cierzo::libvirt {

class LibvirtUsage final : public UsageSource {
 public:
  explicit LibvirtUsage(Hypervisor& hypervisor) : hypervisor_(hypervisor) {}

  [[nodiscard]] UsageReadings read(const std::vector<InstanceName>& vms) override;
  [[nodiscard]] UsageReading read_disks(const InstanceName& vm) override;

 private:
  Hypervisor& hypervisor_;
};

}  // namespace cierzo::libvirt
