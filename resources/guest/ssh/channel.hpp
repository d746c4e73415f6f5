// The guest channel for `channel: ssh`. It needs nothing of a compute driver but the UUIDs of VMs.
#pragma once
#include <functional>
#include <optional>
#include <string>
#include <utility>

#include "resources/guest/channel.hpp"
#include "resources/guest/ssh/guests.hpp"

namespace cierzo {

class SshChannel : public GuestChannel {
 public:
  // Returns the UUID of the instance's VM, or none when there is no live VM. May throw Refused.
  using FindUuid = std::function<std::optional<std::string>(const InstanceName&)>;

  // Calls for guests that do not use SSH go to `others`. Both references must outlive this object.
  SshChannel(SshGuests& guests, FindUuid find_uuid, GuestChannel& others)
      : guests_(guests), find_uuid_(std::move(find_uuid)), others_(others) {}

  Outcome ping(const InstanceName& name) override;
  Outcome start_command(const InstanceName& name, const GuestCommand& command,
                        GuestHandle& handle) override;
  GuestProgress command_progress(const InstanceName& name, const GuestHandle& handle) override;
  Outcome set_clock(const InstanceName& name) override;
  [[nodiscard]] bool is_freezing(const InstanceName& name) const override {
    return others_.is_freezing(name);
  }

 private:
  std::string require_uuid(const InstanceName& name) const;

  SshGuests& guests_;
  const FindUuid find_uuid_;
  GuestChannel& others_;
};

}  // namespace cierzo
