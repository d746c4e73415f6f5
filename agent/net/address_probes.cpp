#include "agent/net/address_probes.hpp"

#include "agent/config/address.hpp"
#include "agent/net/sockets.hpp"

namespace cierzo {

void AddressProbes::start(const std::string& address, const std::string& key,
                          std::function<void(bool)> done, Instant now) {
  const auto endpoint = endpoint_of(address);
  if (!endpoint || probes_.size() >= probes_max) return done(false);
  try {
    zmq::socket_t socket = shared_.socket_to(*endpoint, key);
    socket.connect(*endpoint);
    probes_.push_back({std::move(socket), now + address_test_timeout, done});
  } catch (const zmq::error_t&) {
    return done(false);
  }
  shared_.request_tick();
}

void AddressProbes::tick(Instant now) {
  for (auto probe = probes_.begin(); probe != probes_.end();) {
    const bool reached = is_writable(probe->socket);
    if (!reached && now < probe->give_up) {
      ++probe;
      continue;
    }
    const auto done = std::move(probe->done);
    probe = probes_.erase(probe);
    done(reached);
  }
}

}  // namespace cierzo
