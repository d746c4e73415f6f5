// The guest channel through the QEMU guest agent.
#pragma once
#include "resources/guest/channel.hpp"
#include "resources/providers/libvirt/hypervisor.hpp"

namespace cierzo::libvirt {

class AgentChannel : public GuestChannel {
 public:
  explicit AgentChannel(Hypervisor& hypervisor) : hypervisor_(hypervisor) {}

  Outcome ping(const InstanceName& name) override;
  Outcome start_command(const InstanceName& name, const GuestCommand& command,
                        GuestHandle& handle) override;
  GuestProgress command_progress(const InstanceName& name, const GuestHandle& handle) override;
  Outcome set_clock(const InstanceName& name) override;

 private:
  DomainFound require_guest(const Connection& connection, const InstanceName& name);

  Hypervisor& hypervisor_;
};

// Asks the guest agent to power off. It takes at most about a second and reports no result.
void request_power_off(const DomainFound& domain);

}  // namespace cierzo::libvirt
