// Reads what QEMU and the host's kernel know of a guest that does not answer.
#pragma once
#include <optional>

#include "resources/providers/compute.hpp"
#include "resources/providers/libvirt/hypervisor.hpp"

namespace cierzo::libvirt {

// Implements ComputeDriver::read_activity(). Any thread may call it, and it does not throw.
[[nodiscard]] std::optional<GuestActivity> read_guest_activity(Hypervisor& hypervisor,
                                                               const InstanceName& name);

}  // namespace cierzo::libvirt
