#include "agent/net/sockets.hpp"

#include <stdexcept>

#include "agent/net/transport.hpp"
#include "agent/net/zap.hpp"
#include "agent/runtime/clock.hpp"

namespace cierzo {
namespace {

using std::chrono::milliseconds;

constexpr int sockets_max = 8192;  // Per context: two for each of 1,000 peers, with headroom.
// The handshake timeout in milliseconds.
constexpr int handshake_within = 5000;
// A sender that is gone is noticed after this many seconds of silence, and as many probes.
constexpr int keepalive_seconds = 6;
// The kernel's listen backlog.
constexpr int connections_waiting = 512;
// ZMQ_ZAP_ENFORCE_DOMAIN: Debian's zmq.h hides it, the library has it.
// (pitfall S2: hidden ZAP option)
constexpr int zap_enforce_domain = 93;
// DSCP AF42. Linux derives the interactive socket priority from it, so that heartbeats overtake a
// resync or a migration in every queue that has priorities. See tc-prio(8).
constexpr int heartbeat_tos = 0x90;
constexpr milliseconds connect_timeout{500};
constexpr milliseconds reconnect_first{20};
// After 5 s of silence, a host has 2 s to be heard, and ARP may take one of them.
// (rule 33: failover delay)
constexpr milliseconds reconnect_max{200};

int count(milliseconds length) { return static_cast<int>(length.count()); }

}  // namespace

zmq::context_t new_context() {
  zmq::context_t context;
  context.set(zmq::ctxopt::max_sockets, sockets_max);
  // Termination never waits for messages. (pitfall Z7: lingering close)
  context.set(zmq::ctxopt::blocky, false);
  return context;
}

zmq::socket_t receiving_socket(zmq::context_t& context, const std::string& endpoint,
                               const std::string& secret_key) {
  zmq::socket_t socket(context, zmq::socket_type::pull);
  socket.set(zmq::sockopt::tos, heartbeat_tos);
  socket.set(zmq::sockopt::linger, 0);
  socket.set(zmq::sockopt::rcvhwm, received_messages_max);
  // See pitfall S10 (unlimited message size).
  socket.set(zmq::sockopt::maxmsgsize, static_cast<std::int64_t>(message_bytes_max));
  socket.set(zmq::sockopt::tcp_keepalive, 1);
  socket.set(zmq::sockopt::tcp_keepalive_idle, keepalive_seconds);
  socket.set(zmq::sockopt::tcp_keepalive_intvl, 1);
  socket.set(zmq::sockopt::tcp_keepalive_cnt, keepalive_seconds);
  socket.set(zmq::sockopt::backlog, connections_waiting);
  socket.set(zmq::sockopt::handshake_ivl, handshake_within);
  socket.set(zmq::sockopt::ipv6, endpoint.contains('['));
  socket.set(zmq::sockopt::curve_server, true);
  socket.set(zmq::sockopt::curve_secretkey, secret_key);
  // Without this, a missing ZAP handler would admit every client. (pitfall S1: CURVE without ZAP)
  socket.set(zmq::sockopt::zap_domain, zap_domain);
  const int enabled = 1;
  if (zmq_setsockopt(socket.handle(), zap_enforce_domain, &enabled, sizeof enabled) != 0) {
    throw std::runtime_error(
        "this libzmq cannot enforce authentication; install Debian's libzmq5, 4.3 or later");
  }
  return socket;
}

zmq::socket_t sending_socket(zmq::context_t& context, const std::string& endpoint,
                             const std::string& server_key, const KeyPair& own,
                             Duration link_timeout) {
  zmq::socket_t socket(context, zmq::socket_type::push);
  socket.set(zmq::sockopt::tos, heartbeat_tos);
  // Closing never waits for a peer. (pitfall Z7: lingering close)
  socket.set(zmq::sockopt::linger, 0);
  // Do not queue while disconnected, because old messages must not arrive later.
  socket.set(zmq::sockopt::immediate, 1);
  socket.set(zmq::sockopt::sndhwm, queued_messages_max);
  socket.set(zmq::sockopt::maxmsgsize, static_cast<std::int64_t>(message_bytes_max));
  // A host that comes back must be reachable well within a second. TCP alone would wait for its
  // next retransmission, which may be many seconds away.
  const auto timeout = std::chrono::duration_cast<milliseconds>(link_timeout);
  socket.set(zmq::sockopt::connect_timeout, count(connect_timeout));
  socket.set(zmq::sockopt::reconnect_ivl, count(reconnect_first));
  socket.set(zmq::sockopt::reconnect_ivl_max, count(reconnect_max));
  // A connection whose messages TCP cannot deliver ends after the timeout. An idle one is tested
  // with Hello, and not with libzmq's pings. (pitfall Z11: heartbeats abort a slow receiver)
  socket.set(zmq::sockopt::tcp_maxrt, count(timeout));
  socket.set(zmq::sockopt::ipv6, endpoint.contains('['));
  socket.set(zmq::sockopt::curve_serverkey, server_key);
  socket.set(zmq::sockopt::curve_publickey, own.public_key);
  socket.set(zmq::sockopt::curve_secretkey, own.secret_key);
  return socket;
}

std::shared_ptr<Endpoint> start_monitor(asio::io_context& io, zmq::context_t& context,
                                        zmq::socket_t& socket, int events,
                                        std::function<void(Endpoint::Frames)> on_event) {
  // A closed socket's monitor lingers, so every monitor needs a new name.
  const std::string name = "inproc://cierzo.monitor." + random_id();
  zmq::socket_t reader(context, zmq::socket_type::pair);
  reader.set(zmq::sockopt::linger, 0);
  // Without this, the I/O thread would wait for this loop. (pitfall Z10: blocking socket monitor)
  reader.set(zmq::sockopt::rcvhwm, 0);
  if (zmq_socket_monitor(socket.handle(), name.c_str(), events) != 0) return nullptr;
  reader.connect(name);
  auto monitor = std::make_shared<Endpoint>(io, std::move(reader), std::move(on_event));
  monitor->start();
  return monitor;
}

// Querying the events also makes libzmq update the queue's fill level, which send() does only
// occasionally.
bool is_writable(zmq::socket_t& socket) {
  return (uninterrupted([&] { return socket.get(zmq::sockopt::events); }) & ZMQ_POLLOUT) != 0;
}

bool try_send(zmq::socket_t& socket, const std::string& bytes, zmq::send_flags flags) {
  return uninterrupted([&] {
    return socket.send(zmq::buffer(bytes), flags | zmq::send_flags::dontwait).has_value();
  });
}

}  // namespace cierzo
