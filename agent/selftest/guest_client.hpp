// A TCP client in a guest network, for a host that need not have an address there. It has a network
// namespace with a link-local address, and a port on the bridge. Its packets therefore pass the
// same packet filters as those of a real client. It leaves nothing behind, however the agent ends.
#pragma once
#include <optional>
#include <string>
#include <thread>

#include "resources/model/network/network.hpp"
#include "resources/os/task_control.hpp"
#include "resources/providers/bridge/tap.hpp"

namespace cierzo::selftest {

// Returns a random address of 169.254.1.0 to 169.254.254.255. (RFC 3927)
[[nodiscard]] std::string random_link_local_address();

class GuestClient {
 public:
  // Waits until the bridge forwards for the client. Throws Refused.
  GuestClient(const NetworkConfig& network, const TaskControl& control);

  // Connects to the recorder at an IPv4 address. The result is empty if that fails within a
  // fraction of a second. Any thread may call it.
  [[nodiscard]] UniqueFd connect(const std::string& address) const;

 private:
  void create_namespace();
  void relay_frames(const std::stop_token& stop) const;

  bridge::Tap port_, interface_;  // On the bridge, and in the namespace.
  UniqueFd namespace_;
  std::jthread relay_;
};

// Sends a line to the recorder, and returns its answer. Returns none if the connection is empty or
// breaks, or after 10 s.
[[nodiscard]] std::optional<std::string> ask_recorder(const UniqueFd& connection,
                                                      const std::string& request);

}  // namespace cierzo::selftest
