#include "agent/net/link_connection.hpp"

#include <algorithm>
#include <utility>

#include "agent/config/address.hpp"
#include "agent/net/sockets.hpp"
#include "agent/proto/codec.hpp"
#include "resources/common/backoff.hpp"

namespace cierzo {
namespace {

using std::chrono::milliseconds;

// The backoff between reconnects while Hello is unanswered. Recreating the socket loses nothing,
// because `immediate` queues nothing for a disconnected peer.
constexpr Backoff hello_backoff{milliseconds(1000), milliseconds(8000)};
// The minimum time between reconnects that a peer's Hello triggers.
constexpr milliseconds pause_after_hello{300};
constexpr milliseconds hello_every{5000};  // While the link is up and carries messages.
// In multiples of the link timeout: when an unused link sends Hello, and when a link without an
// answer is down.
constexpr int timeouts_until_hello = 2, timeouts_until_down = 2;
constexpr int ticks_until_down = 2;
// When a connection breaks, half of the host lease is already over. Its next socket therefore
// repeats its SYN quickly. A peer with a longer round trip is reached by the socket after that one.
constexpr int quick_connect_timeout_ms = 100, quick_reconnect_ms = 20;
// Linux retransmits twice within about 0.4 s, and would then wait for another 0.8 s. Only a new
// connection can renew the host lease during that wait. (pitfall R11: retransmission backoff)
constexpr milliseconds retransmit_for{550};
// An answer is lost if the peer's connection is about to break. Without a repetition, this link
// would be recreated although it works, perhaps during the next gap.
constexpr milliseconds repeat_hello_after{500};

}  // namespace

zmq::socket_t TransportContext::socket_to(const std::string& endpoint, const std::string& key) {
  return sending_socket(context, endpoint, key, {public_key, config.secret_key.reveal()},
                        config.link_timeout);
}

LinkConnection::LinkConnection(TransportContext& shared, const Peer& peer, std::uint32_t number,
                               Instant now)
    : shared_(shared), peer_(peer), number_(number), address_(peer.addresses.at(number)) {
  connect(now);
}

bool LinkConnection::send(const std::string& bytes, Instant now) {
  used_at_ = now;
  if (socket_ && try_send(*socket_, bytes)) return true;
  if (up_) {
    next_hello_ = std::min(next_hello_, now);  // Probe the peer soon.
    shared_.request_tick();
  }
  return false;
}

bool LinkConnection::send_hello(bool answer, std::uint32_t link) {
  return socket_ && try_send(*socket_, encode(Hello{wire_version, shared_.config.software,
                                                    shared_.process, answer, link}));
}

void LinkConnection::tick(Instant now) {
  broken_ = false;
  const bool open = socket_ && is_writable(*socket_);
  ticks_unconnected_ = open ? 0 : ticks_unconnected_ + 1;
  const Duration timeout = shared_.config.link_timeout;
  const bool silent = asked_ && now - *asked_ >= timeouts_until_down * timeout;
  if (up_ && (ticks_unconnected_ >= ticks_until_down || silent)) {
    set_up(false);
    connects_ = 0;
    connect(now, !open);
  }
  if (!up_ && now >= next_connect_) connect(now);
  const bool is_unused = now - used_at_ >= timeouts_until_hello * timeout;
  if ((is_unused || now >= next_hello_) && send_hello(false, number_)) {
    used_at_ = now;
    if (!asked_) asked_ = now;
    next_hello_ = now + repeat_hello_after;
  }
}

void LinkConnection::postpone_reconnect(Instant now) { next_connect_ = now + hello_backoff.first; }

void LinkConnection::on_question(bool peer_restarted, Instant now) {
  if (peer_restarted) next_hello_ = now;
  // The peer may have reloaded its keys, so reconnect at once.
  if (up_ || now - connected_at_ < pause_after_hello) return;
  if (!socket_ || !is_writable(*socket_)) connect(now);
}

void LinkConnection::on_answer() {
  if (up_ && asked_) next_hello_ = *asked_ + hello_every;
  asked_.reset();
  connects_ = 0;
  set_up(true);
}

void LinkConnection::set_up(bool up) {
  if (std::exchange(up_, up) == up) return;
  asked_.reset();
  ticks_unconnected_ = 0;
  if (up) refusal_logged_ = false;
  // Non-voters check each other all the time, which must not fill the log.
  const bool is_routine = !std::exchange(was_up_, true) && peer_.on_demand;
  if (peer_.addresses.size() < 2 || is_routine) return;
  shared_.log("link " + std::to_string(number_) + " to " + peer_.name + " at " + address_ +
              (up ? " is up" : " is down"));
}

void LinkConnection::connect(Instant now, bool after_break) {
  const std::string endpoint = endpoint_of(address_).value_or("");
  disconnect();
  broken_ = false;
  try {
    socket_ = shared_.socket_to(endpoint, peer_.public_key);
    socket_->set(zmq::sockopt::tcp_maxrt, std::min(socket_->get(zmq::sockopt::tcp_maxrt),
                                                   static_cast<int>(retransmit_for.count())));
    if (after_break) {
      socket_->set(zmq::sockopt::connect_timeout, quick_connect_timeout_ms);
      socket_->set(zmq::sockopt::reconnect_ivl_max, quick_reconnect_ms);
    }
    watch_events();
    socket_->connect(endpoint);
    connect_error_logged_ = false;
  } catch (const zmq::error_t& error) {
    // For example, descriptors ran out. Other links are unaffected, and this one is retried.
    disconnect();
    if (!std::exchange(connect_error_logged_, true)) {
      shared_.log("warning: cannot connect to " + peer_.name + ": " + error.what() + "; retrying");
    }
  }
  connected_at_ = now;
  next_connect_ = now + hello_backoff.after(++connects_);
  next_hello_ = now;
}

// Stops the monitor before its reader. Otherwise libzmq's only I/O thread would block forever on an
// unread event. (pitfall Z10: blocking socket monitor)
void LinkConnection::disconnect() {
  if (socket_) zmq_socket_monitor(socket_->handle(), nullptr, 0);
  if (monitor_) {
    monitor_->stop();
    monitor_.reset();
  }
  socket_.reset();
}

void LinkConnection::watch_events() {
  const int watched = ZMQ_EVENT_DISCONNECTED | ZMQ_EVENT_HANDSHAKE_FAILED_AUTH |
                      ZMQ_EVENT_HANDSHAKE_FAILED_NO_DETAIL | ZMQ_EVENT_HANDSHAKE_FAILED_PROTOCOL |
                      (peer_.on_demand ? ZMQ_EVENT_HANDSHAKE_SUCCEEDED : 0);
  monitor_ = start_monitor(shared_.io, shared_.context, *socket_, watched,
                           [this](const Endpoint::Frames& frames) { take_event(frames); });
  // The link still works, because tick() detects failures later. Log once for all links.
  if (monitor_ || std::exchange(shared_.monitor_error_logged, true)) return;
  shared_.log("warning: libzmq cannot monitor the connection to " + peer_.name + ": " +
              zmq_strerror(zmq_errno()) +
              "; broken connections are detected late, and handshake errors are not logged");
}

// A monitor event has two frames: the event number and the address.
void LinkConnection::take_event(const Endpoint::Frames& frames) {
  if (frames.size() != 2 || frames[0].size() < sizeof(std::uint16_t)) return;
  const auto kind = *frames[0].data<std::uint16_t>();
  if (kind == ZMQ_EVENT_HANDSHAKE_SUCCEEDED) return shared_.established(peer_.id);
  if (kind == ZMQ_EVENT_DISCONNECTED) {
    broken_ = true;
    return shared_.request_tick();
  }
  if (std::exchange(refusal_logged_, true)) return;
  const std::string at = " at " + address_;
  if (kind == ZMQ_EVENT_HANDSHAKE_FAILED_AUTH) {
    shared_.log(peer_.name + at + " rejected this host's key " + shared_.public_key +
                ". If this lasts, the host was removed or its key was changed; see "
                "docs/guides/hosts.md. Before a cluster's first start, check `hosts` in the "
                "agentd.yaml of " +
                peer_.name);
  } else {
    shared_.log("the handshake with " + peer_.name + at +
                " failed; check that the public key listed for it is correct");
  }
}

}  // namespace cierzo
