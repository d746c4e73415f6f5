// One host's end of one migration tunnel. It runs on a thread of its own, so that the agent's main
// loop never sees a VM's data.
//
// The source opens a TLS connection for each local connection, and sends the number of its endpoint
// as the first byte. One more connection carries a heartbeat in each direction. The tunnel ends
// with that connection.
#pragma once
#include <chrono>
#include <functional>
#include <string>
#include <thread>
#include <vector>

#include "resources/common/outcome.hpp"
#include "resources/os/socket_address.hpp"
#include "resources/os/unique_fd.hpp"

namespace cierzo::tunnel {

// A tunnel ends after this long without a heartbeat, or without a response on any one connection.
// This limits how long a VM stays paused for a switchover that cannot finish.
inline constexpr std::chrono::seconds silence_timeout{5};
// The destination waits this long for the source's first connection.
inline constexpr std::chrono::seconds admission_timeout{60};
// libvirt has one connection between the daemons, one for the memory, and one for each disk.
inline constexpr std::size_t streams_max = 32;

// The callbacks run on the relay's thread.
struct RelayConfig {
  std::string key;
  // Nonblocking sockets that listen. The source has one for each endpoint. The destination has its
  // TCP port.
  std::vector<UniqueFd> listeners{};
  std::optional<SocketAddress> destination{};  // Only the source has it.
  std::vector<std::string> endpoints{};        // Only the destination has them: the sockets' paths.
  // Only the destination has them: the known IP addresses of the source. It may use another one.
  std::vector<std::string> source_addresses{};
  // Called at most once: when the other host has connected, or with the reason why it has not.
  std::function<void(Outcome)> connected{};
  // Called for the first error after that.
  std::function<void(Outcome)> failed{};
};

// Starts the relay. Destroying the thread closes all sockets, and waits only for the current batch.
[[nodiscard]] std::jthread start_relay(RelayConfig config);

}  // namespace cierzo::tunnel
