// Lets a VM migrate between two hosts with the same UUID. libvirt takes that UUID from the
// firmware, and many mainboards and cloned VMs share one. Each libvirtd refuses a migration cookie
// that has its own UUID, and has no other use for the UUID of its peer.
#pragma once
#include <optional>
#include <string>

#include "resources/os/background_task.hpp"
#include "resources/os/unique_fd.hpp"

namespace cierzo::libvirt {

// Relays the connection between the two libvirtds, and changes the UUID in their cookies.
class HostUuidRelay {
 public:
  // `destination` is the Unix socket that leads to the other libvirtd. Throws Refused.
  HostUuidRelay(const std::string& destination, const std::string& uuid);

  const std::string socket;  // The socket takes the place of `destination`, for one connection.

 private:
  void relay(const std::string& destination, const std::string& uuid, const TaskControl& control);

  UniqueFd listener_;
  std::optional<BackgroundTask> task_;
};

}  // namespace cierzo::libvirt
