// The guest channel through the QEMU guest agent.
#pragma once
#include <chrono>

#include "resources/guest/channel.hpp"
#include "resources/providers/libvirt/hypervisor.hpp"

namespace cierzo::libvirt {

class AgentChannel : public GuestChannel {
 public:
  // Only a sandbox needs `any_domain`, because its domains do not have Cierzo's metadata.
  enum class Reach { instances, any_domain };
  explicit AgentChannel(Hypervisor& hypervisor, Reach reach = Reach::instances)
      : hypervisor_(hypervisor), reach_(reach) {}

  Outcome ping(const InstanceName& name) override;
  Outcome start_command(const InstanceName& name, const GuestCommand& command,
                        GuestHandle& handle) override;
  GuestProgress command_progress(const InstanceName& name, const GuestHandle& handle) override;
  Outcome set_clock(const InstanceName& name) override;
  [[nodiscard]] bool is_freezing(const InstanceName& name) const override {
    return hypervisor_.frozen_guests.is_freezing(name);
  }

 private:
  DomainFound require_guest(const InstanceName& name);

  Hypervisor& hypervisor_;
  const Reach reach_;
};

// Asks the guest agent to power off. It takes at most about a second and reports no result.
void request_power_off(const DomainFound& domain);

// Returns none if the guest agent does not answer.
[[nodiscard]] std::optional<ClaimedAddresses> list_guest_addresses(const DomainFound& domain);

// Returns the bytes of memory that a Linux guest uses, or none if its agent does not say.
[[nodiscard]] std::optional<double> read_guest_memory(const DomainFound& domain);

// False if no guest agent has its channel open. A busy or hung one keeps it open.
[[nodiscard]] bool is_guest_agent_connected(const DomainFound& domain);

// Returns whether the guest's file systems are frozen, or none if its agent does not say.
[[nodiscard]] std::optional<bool> is_guest_frozen(const DomainFound& domain);
[[nodiscard]] std::string frozen_guest_error(const InstanceName& name);

struct FreezeReply {
  std::string error{};    // Empty after a success.
  bool is_empty = false;  // The request has succeeded, but for no file system.
};
// Each makes one request, which may take effect even after a failure. Captures use Freezer.
[[nodiscard]] FreezeReply freeze_guest(const DomainFound& domain, std::chrono::seconds limit);
[[nodiscard]] FreezeReply thaw_guest(const DomainFound& domain, std::chrono::seconds limit);

}  // namespace cierzo::libvirt
