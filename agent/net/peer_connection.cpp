#include "agent/net/peer_connection.hpp"

#include <utility>

#include "agent/config/address.hpp"
#include "agent/net/endpoint.hpp"
#include "agent/net/sockets.hpp"
#include "agent/proto/codec.hpp"

namespace cierzo {
namespace {

using std::chrono::milliseconds;

// The backoff between reconnects while Hello is unanswered. Recreating the socket loses nothing,
// because `immediate` queues nothing for a disconnected peer.
constexpr milliseconds pause_min{1000};
constexpr milliseconds pause_max{8000};
// The minimum time between reconnects that a peer's Hello triggers.
constexpr milliseconds pause_after_hello{300};
constexpr milliseconds hello_every{5000};    // While the link is up.
constexpr milliseconds answer_within{2000};  // After this, the link is down.
// A refused peer repeats its Hello. After this much silence, its agent is probably stopped.
constexpr milliseconds version_refusal_lasts{30'000};
constexpr int ticks_until_down = 2;
constexpr std::uint64_t malformed_log_interval = 1000;
constexpr std::uint64_t malformed_in_a_row_max = 64;
constexpr std::uint64_t unread_log_interval = 100'000;
// Image chunks are requested one at a time, so more would be duplicates.
constexpr int bulk_queued_max = 4;
constexpr milliseconds tunnel_linger{1000};  // Time for the last data to be sent.
constexpr milliseconds bulk_idle_timeout{10'000};

// Querying the events also makes libzmq update the queue's fill level, which send() does only
// occasionally.
bool is_writable(zmq::socket_t& socket) {
  return (uninterrupted([&] { return socket.get(zmq::sockopt::events); }) & ZMQ_POLLOUT) != 0;
}

}  // namespace

PeerConnection::PeerConnection(Shared& shared, Peer peer, Instant now)
    : shared_(shared),
      peer_(std::move(peer)),
      pause_(pause_min),
      rate_limit_(RateLimit::for_host(now)) {
  link_.id = peer_.id;
  connect(now);
}

zmq::socket_t PeerConnection::socket_to(const std::string& endpoint) const {
  const KeyPair own{shared_.public_key, shared_.config.secret_key};
  return sending_socket(shared_.context, endpoint, peer_.public_key, own,
                        shared_.config.link_timeout);
}

void PeerConnection::connect(Instant now) {
  const std::string endpoint = endpoint_of(peer_.address).value_or("");
  // A closed socket's monitor lingers, so every monitor needs a new name.
  const std::string events = "inproc://cierzo.link." + std::to_string(++shared_.monitors);
  disconnect();
  broken_ = false;
  try {
    socket_ = socket_to(endpoint);
    watch_events(events);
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
  next_connect_ = now + pause_;
  pause_ = std::min(pause_ * 2, pause_max);
  next_hello_ = now;
}

// Stops the monitor before its reader. Otherwise libzmq's only I/O thread would block forever on an
// unread event. (PITFALLS.md Z10)
void PeerConnection::disconnect() {
  if (socket_) zmq_socket_monitor(socket_->handle(), nullptr, 0);
  if (monitor_) {
    monitor_->stop();
    monitor_.reset();
  }
  socket_.reset();
}

PeerConnection::~PeerConnection() { disconnect(); }

bool PeerConnection::is_idle() const {
  return link_.up && !asked_ && !owes_answer_ && !broken_ && ticks_unconnected_ == 0 && !bulk_ &&
         !tunnel_closed_at_;
}

bool PeerConnection::send(const std::string& bytes, Instant now) {
  if (bytes.size() > message_bytes_max) {
    refuse_oversized(bytes.size());
    return false;
  }
  if (socket_ && try_send(*socket_, bytes)) {
    ++link_.sent;
    return true;
  }
  ++link_.unsent;
  if (link_.up) {
    next_hello_ = std::min(next_hello_, now);  // Probe the peer soon.
    shared_.request_tick();
  }
  return false;
}

bool PeerConnection::send_bulk(const std::string& bytes, Instant now) {
  try {
    if (!bulk_) {
      const std::string endpoint = endpoint_of(peer_.address).value_or("");
      bulk_ = socket_to(endpoint);
      // Queue until connected. Late or duplicate image chunks are harmless.
      bulk_->set(zmq::sockopt::immediate, 0);
      bulk_->set(zmq::sockopt::sndhwm, bulk_queued_max);
      bulk_->connect(endpoint);
    }
  } catch (const zmq::error_t&) {  // Out of descriptors. The peer will ask again.
    bulk_.reset();
    return false;
  }
  bulk_used_ = now;
  shared_.request_tick();
  if (is_writable(*bulk_) && try_send(*bulk_, bytes)) return true;
  bulk_.reset();  // The peer does not read, or refused the connection (S7). Reconnect next time.
  return false;
}

void PeerConnection::set_tunnel_open(bool is, Instant now) {
  if (is && tunnel_ && !tunnel_closed_at_) return;  // Already open for another VM.
  rate_limit_ = is ? RateLimit::for_tunnel(now) : RateLimit::for_host(now);
  tunnel_closed_at_.reset();
  if (!is) {
    tunnel_closed_at_ = now;
    return shared_.request_tick();
  }
  try {
    const std::string endpoint = endpoint_of(peer_.address).value_or("");
    tunnel_ = socket_to(endpoint);
    tunnel_->set(zmq::sockopt::immediate, 0);
    tunnel_->connect(endpoint);
  } catch (const zmq::error_t&) {  // Out of descriptors. The migration will time out.
    tunnel_.reset();
  }
}

bool PeerConnection::send_tunnel(const std::string& bytes) {
  return tunnel_ && is_writable(*tunnel_) && try_send(*tunnel_, bytes);
}

// An oversized message is a bug that retries cannot fix, so it must not look like a slow peer. It
// is logged once and then only counted.
void PeerConnection::refuse_oversized(std::size_t bytes) {
  ++link_.unsent;
  if (std::exchange(oversized_logged_, true)) return;
  shared_.log("a message of " + std::to_string(bytes) + " bytes to " + peer_.name +
              " was not sent: the limit is " + std::to_string(message_bytes_max) +
              " bytes; further cases are not logged");
}

bool PeerConnection::send_hello(bool answer) {
  return socket_ && try_send(*socket_, encode(Hello{wire_version, shared_.config.software,
                                                    shared_.process, answer}));
}

void PeerConnection::tick(Instant now) {
  if (bulk_ && now - bulk_used_ >= bulk_idle_timeout) bulk_.reset();
  if (tunnel_closed_at_ && now - *tunnel_closed_at_ >= tunnel_linger) {
    tunnel_closed_at_.reset();
    tunnel_.reset();
  }
  if (now - version_refused_at_ >= version_refusal_lasts) set_version_refusal({});
  broken_ = false;
  const bool open = socket_ && is_writable(*socket_);
  ticks_unconnected_ = open ? 0 : ticks_unconnected_ + 1;
  const bool silent = asked_ && now - *asked_ >= answer_within;
  if (link_.up && (ticks_unconnected_ >= ticks_until_down || silent)) {
    set_link_up(false);
    pause_ = pause_min;
    // If disconnected, libzmq is already reconnecting.
    next_connect_ = silent ? now : now + pause_;
    next_hello_ = now;
  }
  if (!link_.up && now >= next_connect_) connect(now);
  if (owes_answer_ && send_hello(true)) owes_answer_ = false;
  if (now >= next_hello_ && send_hello(false)) {
    if (!asked_) asked_ = now;
    next_hello_ = now + (link_.up ? hello_every : pause_min);
  }
}

// The Hello is not answered, and decode() rejects all other messages of the peer. To the election,
// the peer is therefore an unreachable host, and its lease expires.
void PeerConnection::refuse_version(const Hello& hello, Instant now) {
  set_link_up(false);
  shared_.request_tick();
  version_refused_at_ = now;
  set_version_refusal("the agent on " + peer_.name + " is refused: it uses protocol version " +
                      std::to_string(hello.version) + " (Cierzo " + hello.software +
                      "), not version " + std::to_string(wire_version) + " (Cierzo " +
                      shared_.config.software + "); install the same release on all hosts");
}

void PeerConnection::set_version_refusal(std::string reason) {
  if (reason == version_refusal_) return;
  version_refusal_ = std::move(reason);
  shared_.refused(peer_.id, version_refusal_);
}

void PeerConnection::on_hello(const Hello& hello, Instant now) {
  if (hello.version != wire_version) return refuse_version(hello, now);
  set_version_refusal({});
  const bool restarted = !link_.process.empty() && link_.process != hello.process;
  link_.software = hello.software;
  link_.process = hello.process;
  if (!hello.answer) shared_.request_tick();
  if (hello.answer) {
    asked_.reset();
    pause_ = pause_min;
    set_link_up(true);
    return;
  }
  if (restarted) next_hello_ = now;
  owes_answer_ = !send_hello(true);
  // The peer is reachable and may have reloaded its keys, so reconnect at once.
  if (owes_answer_ && !link_.up && now - connected_at_ >= pause_after_hello) connect(now);
}

void PeerConnection::set_link_up(bool up) {
  if (link_.up == up) return;
  link_.up = up;
  asked_.reset();
  ticks_unconnected_ = 0;
  if (up) {
    refusal_logged_ = false;
    shared_.log("connected to " + peer_.name + " (version " + link_.software + ")");
  } else {
    shared_.log("lost the connection to " + peer_.name);
  }
  shared_.changed(peer_.id, up);
}

void PeerConnection::watch_events(const std::string& name) {
  const int watched = ZMQ_EVENT_DISCONNECTED | ZMQ_EVENT_HANDSHAKE_FAILED_AUTH |
                      ZMQ_EVENT_HANDSHAKE_FAILED_NO_DETAIL | ZMQ_EVENT_HANDSHAKE_FAILED_PROTOCOL;
  zmq::socket_t events(shared_.context, zmq::socket_type::pair);
  events.set(zmq::sockopt::linger, 0);
  // No limit, or the I/O thread could deadlock with disconnect().
  events.set(zmq::sockopt::rcvhwm, 0);
  if (zmq_socket_monitor(socket_->handle(), name.c_str(), watched) != 0) {
    // The link still works, because tick() detects failures later. Log once for all links.
    if (std::exchange(shared_.monitor_error_logged, true)) return;
    return shared_.log(
        "warning: libzmq cannot monitor the connection to " + peer_.name + ": " +
        zmq_strerror(zmq_errno()) +
        "; broken connections are detected late, and handshake errors are not logged");
  }
  events.connect(name);
  const auto take = [this](const Endpoint::Frames& frames) { take_event(frames); };
  monitor_ = std::make_shared<Endpoint>(shared_.io, std::move(events), take);
  monitor_->start();
}

// A monitor event has two frames: the event number and the address.
void PeerConnection::take_event(const Endpoint::Frames& frames) {
  if (frames.size() != 2 || frames[0].size() < sizeof(std::uint16_t)) return;
  const auto kind = *frames[0].data<std::uint16_t>();
  if (kind == ZMQ_EVENT_DISCONNECTED) {
    broken_ = true;
    return shared_.request_tick();
  }
  if (std::exchange(refusal_logged_, true)) return;
  const std::string at = " at " + peer_.address;
  if (kind == ZMQ_EVENT_HANDSHAKE_FAILED_AUTH) {
    shared_.log(peer_.name + at + " rejected this host's key; add " + shared_.public_key +
                " as the key of host " + std::to_string(shared_.config.self.value) +
                " in its configuration");
  } else {
    shared_.log("the handshake with " + peer_.name + at +
                " failed; check that the public key listed for it is correct");
  }
}

bool PeerConnection::received(std::size_t bytes, bool admitted, Instant now) {
  ++link_.received;
  if (admitted || rate_limit_.admit(bytes, now)) return true;
  if (++link_.unread % unread_log_interval == 1) {
    shared_.log("warning: " + peer_.name + " exceeds the rate limit: " +
                std::to_string(link_.unread) + " messages dropped so far; check that host");
  }
  return false;
}

bool PeerConnection::malformed(const std::string& why) {
  ++link_.malformed;
  if (link_.malformed % malformed_log_interval == 1) {
    shared_.log("dropped a malformed message from " + peer_.name + ": " + why +
                (link_.malformed > 1 ? " (" + std::to_string(link_.malformed) + " so far)"
                                     : std::string()));
  }
  return ++malformed_in_a_row_ % malformed_in_a_row_max == 0;
}

}  // namespace cierzo
