// Tries addresses by a handshake, which proves that the agent with a given key listens there. It
// sends no message, so it works with agents of any version. Include this only in agent/net.
#pragma once
#include <functional>
#include <list>
#include <string>

#include "agent/net/link_connection.hpp"

namespace cierzo {

class AddressProbes {
 public:
  static constexpr std::size_t probes_max = 64;  // Further ones fail at once.

  // `shared` outlives this.
  explicit AddressProbes(TransportContext& shared) : shared_(shared) {}

  // Calls `done` once: from tick(), or at once if it cannot try.
  void start(const std::string& address, const std::string& key, std::function<void(bool)> done,
             Instant now);
  // Call it every PeerConnection::tick_every unless is_idle().
  void tick(Instant now);
  [[nodiscard]] bool is_idle() const { return probes_.empty(); }
  void clear() { probes_.clear(); }

 private:
  struct Probe {
    zmq::socket_t socket;
    Instant give_up;
    std::function<void(bool)> done;
  };

  TransportContext& shared_;
  std::list<Probe> probes_;
};

}  // namespace cierzo
