#include "agent/net/transport.hpp"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include <algorithm>
#include <cstring>
#include <map>
#include <stdexcept>

#include "agent/config/address.hpp"
#include "agent/config/host_keys.hpp"
#include "agent/net/connection_limiter.hpp"
#include "agent/net/endpoint.hpp"
#include "agent/net/join_listener.hpp"
#include "agent/net/peer_connection.hpp"
#include "agent/net/reserved_descriptor.hpp"
#include "agent/net/sockets.hpp"
#include "agent/net/zap.hpp"
#include "agent/proto/codec.hpp"
#include "agent/runtime/clock.hpp"

namespace cierzo {
namespace {

constexpr std::uint64_t dropped_log_interval = 10'000;
constexpr std::chrono::minutes shortage_log_interval{1};

// The local port and the remote address of a TCP connection.
struct Ends {
  std::uint16_t port = 0;
  std::string far;
};
std::optional<Ends> ends_of(int fd) {
  const auto query_address = [fd](auto get, sockaddr_storage& address) {
    socklen_t size = sizeof address;
    return get(fd, reinterpret_cast<sockaddr*>(&address), &size) == 0;
  };
  sockaddr_storage near{}, far{};
  if (!query_address(::getsockname, near) || !query_address(::getpeername, far))
    return std::nullopt;
  char text[INET6_ADDRSTRLEN] = {};
  Ends ends;
  if (near.ss_family == AF_INET && far.ss_family == AF_INET) {
    ends.port = ntohs(reinterpret_cast<const sockaddr_in&>(near).sin_port);
    ::inet_ntop(AF_INET, &reinterpret_cast<const sockaddr_in&>(far).sin_addr, text, sizeof text);
  } else if (near.ss_family == AF_INET6 && far.ss_family == AF_INET6) {
    ends.port = ntohs(reinterpret_cast<const sockaddr_in6&>(near).sin6_port);
    ::inet_ntop(AF_INET6, &reinterpret_cast<const sockaddr_in6&>(far).sin6_addr, text, sizeof text);
  } else {
    return std::nullopt;
  }
  ends.far = text;
  return ends;
}

// Asio's timers use the same clock.
Instant instant_now() { return std::chrono::steady_clock::now(); }

}  // namespace

class Transport::Impl : public std::enable_shared_from_this<Transport::Impl> {
 public:
  Impl(asio::io_context& io, TransportConfig config, Events events);
  // Separate from the constructor, because handlers need shared_from_this(). If it throws, call
  // stop().
  void start(std::vector<Peer> peers);
  void stop();
  bool send(HostId to, const PeerMessage& message);
  void set_tunnel_open(HostId other, bool is);
  void set_peers(std::vector<Peer> peers);
  void set_invited(std::set<std::string> public_keys);
  [[nodiscard]] std::vector<Link> links() const;
  [[nodiscard]] const std::string& endpoint() const { return endpoint_; }

 private:
  void bind();
  void tick();
  void schedule_tick();
  void allow();
  void on_frames(Endpoint::Frames frames);
  void on_join_request(const std::string& key, int connection, const Endpoint::Frames& frames);
  void watch_connections(zmq::socket_t& socket);
  void connection_event(const Endpoint::Frames& frames);
  void on_accept_failed(int error);
  void drop(std::optional<int> connection);
  void log(const std::string& text) const {
    if (events_.log) events_.log(text);
  }

  // Declared first to get a low number, which stays usable if the limit is lowered later.
  ReservedDescriptor reserved_descriptor_;
  asio::io_context& io_;
  Events events_;
  // The order matters: the ZAP handler must be created before any server socket and outlive it
  // (S3).
  PeerConnection::Shared shared_;
  Zap zap_;
  std::shared_ptr<Endpoint> receiver_;
  ConnectionLimiter limiter_;
  std::shared_ptr<Endpoint> listener_events_;  // libzmq's events for receiver_.
  std::optional<Instant> shortage_logged_at_;
  std::uint64_t dropped_ = 0;
  std::map<HostId, PeerConnection> links_;
  std::map<std::string, HostId> by_key_;
  std::set<std::string> invited_;
  JoinListener joiners_;
  asio::steady_timer tick_;
  Instant tick_at_ = Instant::max();  // When the next tick is due.
  std::string endpoint_;
  std::uint16_t port_ = 0;
  bool unknown_key_logged_ = false;
  bool stopped_ = false;
};

Transport::Impl::Impl(asio::io_context& io, TransportConfig config, Events events)
    : io_(io),
      events_(std::move(events)),
      shared_{io, new_context(), std::move(config), {}, random_id(), {}, {}, {}, {}, 0, false},
      zap_(io, shared_.context,
           [this](const std::string& key, const std::string& address) {
             log("refused a connection from " + address + ": unknown key " + key + "...");
           }),
      joiners_(shared_,
               [this](const api::JoinRequest& request, const JoinReply& answer) {
                 if (events_.join_request) events_.join_request(request, answer);
               }),
      tick_(io) {
  shared_.public_key = public_key_of(shared_.config.secret_key);
  shared_.log = [this](const std::string& text) { log(text); };
  // The tick comes after tick_every at the earliest, so a flapping link cannot cause a busy loop.
  shared_.request_tick = [this] { schedule_tick(); };
  // Posted, because this happens while iterating over the links, which the callback may change.
  shared_.changed = [this](HostId id, bool up) {
    asio::post(io_, [self = shared_from_this(), id, up] {
      if (!self->stopped_ && self->events_.link) self->events_.link(id, up);
    });
  };
  shared_.refused = [this](HostId id, const std::string& reason) {
    asio::post(io_, [self = shared_from_this(), id, reason] {
      if (!self->stopped_ && self->events_.refused) self->events_.refused(id, reason);
    });
  };
}

void Transport::Impl::start(std::vector<Peer> peers) {
  bind();
  set_peers(std::move(peers));
}

void Transport::Impl::bind() {
  const auto endpoint = endpoint_of(shared_.config.listen);
  if (!endpoint)
    throw std::runtime_error("listen: '" + shared_.config.listen + "' is not a valid address");
  zmq::socket_t socket = receiving_socket(shared_.context, *endpoint, shared_.config.secret_key);
  watch_connections(socket);  // Before any client can connect.
  try {
    socket.bind(*endpoint);
  } catch (const zmq::error_t& error) {
    throw std::runtime_error("cannot listen on " + *endpoint + ": " + error.what());
  }
  endpoint_ = socket.get(zmq::sockopt::last_endpoint);
  port_ = static_cast<std::uint16_t>(std::stoi(endpoint_.substr(endpoint_.rfind(':') + 1)));
  receiver_ = std::make_shared<Endpoint>(
      io_, std::move(socket), [this](Endpoint::Frames frames) { on_frames(std::move(frames)); });
  receiver_->start();
}

void Transport::Impl::stop() {
  stopped_ = true;
  tick_.cancel();
  // Stop the monitor before its reader (Z10).
  if (receiver_) zmq_socket_monitor(receiver_->socket().handle(), nullptr, 0);
  if (listener_events_) listener_events_->stop();
  if (receiver_) receiver_->stop();
  links_.clear();
  joiners_.clear();
  zap_.stop();
}

void Transport::Impl::tick() {
  const Instant now = instant_now();
  for (auto& [id, link] : links_) link.tick(now);
  joiners_.tick(now);
  for (const int connection : limiter_.overdue(now)) drop(connection);
  tick_at_ = Instant::max();
  schedule_tick();
}

// Ticks rarely while all links are idle. A link that stops being idle requests a tick.
void Transport::Impl::schedule_tick() {
  const bool is_idle =
      joiners_.is_idle() && std::all_of(links_.begin(), links_.end(),
                                        [](const auto& entry) { return entry.second.is_idle(); });
  const Instant next =
      instant_now() + (is_idle ? PeerConnection::tick_every_idle : PeerConnection::tick_every);
  if (next >= tick_at_) return;  // An earlier tick is already scheduled.
  tick_at_ = next;
  tick_.expires_at(next);
  tick_.async_wait([self = shared_from_this()](boost::system::error_code error) {
    if (!error && !self->stopped_) self->tick();
  });
}

void Transport::Impl::on_frames(Endpoint::Frames frames) {
  const char* key = nullptr;
  try {
    if (!frames.empty()) key = frames.front().gets("User-Id");
  } catch (const zmq::error_t&) {
    key = nullptr;  // libzmq throws if the property is missing (S5).
  }
  const auto known = key == nullptr ? by_key_.end() : by_key_.find(key);
  const int connection = frames.empty() ? -1 : zmq_msg_get(frames.front().handle(), ZMQ_SRCFD);
  if (known == by_key_.end() && key != nullptr && invited_.contains(key)) {
    return on_join_request(key, connection, frames);
  }
  if (known == by_key_.end()) {
    drop(connection);
    if (!std::exchange(unknown_key_logged_, true))
      log("closed a connection whose key is no longer authorized");
    return;
  }
  const HostId from = known->second;
  const Instant now = instant_now();
  drop(limiter_.authenticated(connection, from, now));
  PeerConnection& link = links_.at(from);
  std::size_t bytes = 0;
  for (const zmq::message_t& frame : frames) bytes += frame.size();
  if (!link.received(bytes, limiter_.admits(connection, bytes, now), now)) {
    if (limiter_.unread(connection)) drop(connection);
    return;
  }
  std::string error = "it has more than one frame";
  std::optional<PeerMessage> message;
  if (frames.size() == 1) message = decode(frames.front().to_string_view(), error);
  if (!message) {
    if (link.malformed(error)) drop(connection);
    return;
  }
  link.on_valid_message();
  if (const auto* hello = std::get_if<Hello>(&*message)) return link.on_hello(*hello, now);
  events_.message(from, std::move(*message));
}

// The connection stays unauthenticated, so ConnectionLimiter drops it after a few seconds.
void Transport::Impl::on_join_request(const std::string& key, int connection,
                                      const Endpoint::Frames& frames) {
  const bool valid = joiners_.on_request(key, frames, instant_now());
  if (!valid || limiter_.unread(connection)) drop(connection);
  schedule_tick();
}

void Transport::Impl::watch_connections(zmq::socket_t& socket) {
  constexpr const char* name = "inproc://cierzo.connections";
  zmq::socket_t events(shared_.context, zmq::socket_type::pair);
  events.set(zmq::sockopt::linger, 0);
  events.set(zmq::sockopt::rcvhwm, 0);  // Or the I/O thread would wait for this loop (Z10).
  const int watched = ZMQ_EVENT_ACCEPTED | ZMQ_EVENT_ACCEPT_FAILED | ZMQ_EVENT_DISCONNECTED;
  if (zmq_socket_monitor(socket.handle(), name, watched) != 0) {
    throw std::runtime_error(std::string("libzmq cannot monitor connections: ") +
                             zmq_strerror(zmq_errno()));
  }
  events.connect(name);
  const auto take = [this](const Endpoint::Frames& frames) { connection_event(frames); };
  listener_events_ = std::make_shared<Endpoint>(io_, std::move(events), take);
  listener_events_->start();
}

// A monitor event has two frames: the event's number and value, and the address. The value is the
// connection's descriptor, or errno if accept() failed.
void Transport::Impl::connection_event(const Endpoint::Frames& frames) {
  std::uint16_t kind = 0;
  std::int32_t connection = -1;
  if (frames.size() != 2 || frames[0].size() < sizeof kind + sizeof connection) return;
  std::memcpy(&kind, frames[0].data(), sizeof kind);
  std::memcpy(&connection, static_cast<const char*>(frames[0].data()) + sizeof kind,
              sizeof connection);
  if (kind == ZMQ_EVENT_DISCONNECTED) {
    limiter_.ended(connection);
    return;
  }
  if (kind == ZMQ_EVENT_ACCEPT_FAILED) return on_accept_failed(connection);
  // If the reserved descriptor is not available, this connection has used it. Drop the connection
  // to free it for the next one.
  if (!reserved_descriptor_.take()) return drop(connection);
  const auto ends = ends_of(connection);
  if (!ends) return;  // Already closed; the event will follow.
  const auto victim = limiter_.accepted(connection, ends->far, instant_now());
  if (victim && ++dropped_ % dropped_log_interval == 1) {
    log("warning: too many unauthenticated connections, the latest from " + ends->far +
        ": closed " + std::to_string(dropped_) +
        " so far; allow only cluster hosts to reach port " + std::to_string(port_));
  }
  drop(victim);
}

// libzmq retries accept() in a loop and does nothing else until it succeeds.
void Transport::Impl::on_accept_failed(int error) {
  if (error != EMFILE && error != ENFILE) return;
  reserved_descriptor_.give_up();
  const Instant now = instant_now();
  if (shortage_logged_at_ && now - *shortage_logged_at_ < shortage_log_interval) return;
  shortage_logged_at_ = now;
  log(std::string("warning: ") + std::strerror(error) + ": closing new connections to port " +
      std::to_string(port_) +
      " until file descriptors are free; raise LimitNOFILE= in the agentd unit");
}

// Shuts the connection down; libzmq then closes it. The descriptor may have been reused, so only
// connections to our port are touched. A peer that is dropped by accident reconnects.
void Transport::Impl::drop(std::optional<int> connection) {
  if (!connection || *connection < 0) return;
  const auto ends = ends_of(*connection);
  if (ends && ends->port == port_) ::shutdown(*connection, SHUT_RDWR);
}

bool Transport::Impl::send(HostId to, const PeerMessage& message) {
  if (stopped_) return false;
  if (to == shared_.config.self) {
    asio::post(io_, [self = shared_from_this(), message] {
      if (!self->stopped_) self->events_.message(self->shared_.config.self, message);
    });
    return true;
  }
  const auto link = links_.find(to);
  if (link == links_.end()) return false;
  if (std::holds_alternative<TunnelPart>(message)) return link->second.send_tunnel(encode(message));
  const bool bulk = std::holds_alternative<ImageBytes>(message);
  return bulk ? link->second.send_bulk(encode(message), instant_now())
              : link->second.send(encode(message), instant_now());
}

void Transport::Impl::set_tunnel_open(HostId other, bool is) {
  const auto link = links_.find(other);
  if (link != links_.end()) link->second.set_tunnel_open(is, instant_now());
}

void Transport::Impl::set_peers(std::vector<Peer> peers) {
  std::map<HostId, Peer> wanted;
  for (Peer& peer : peers) {
    // This host is not its own peer, so its key is not accepted from outside.
    if (peer.id != shared_.config.self) wanted.emplace(peer.id, std::move(peer));
  }
  std::erase_if(links_, [&](const auto& entry) {
    const auto still = wanted.find(entry.first);
    return still == wanted.end() || still->second != entry.second.peer();
  });
  by_key_.clear();
  unknown_key_logged_ = false;
  for (auto& [id, peer] : wanted) {
    by_key_.emplace(peer.public_key, id);
    links_.try_emplace(id, shared_, peer, instant_now());
  }
  allow();
  limiter_.set_hosts(wanted.size());
  schedule_tick();
}

void Transport::Impl::set_invited(std::set<std::string> public_keys) {
  invited_ = std::move(public_keys);
  allow();
}

void Transport::Impl::allow() {
  std::set<std::string> keys = invited_;
  for (const auto& [key, id] : by_key_) keys.insert(key);
  zap_.allow(std::move(keys));
}

std::vector<Link> Transport::Impl::links() const {
  std::vector<Link> all;
  for (const auto& [id, link] : links_) all.push_back(link.link());
  return all;
}

Transport::Transport(boost::asio::io_context& io, TransportConfig config, Events events) {
  std::vector<Peer> peers = std::exchange(config.peers, {});
  impl_ = std::make_shared<Impl>(io, std::move(config), std::move(events));
  try {
    impl_->start(std::move(peers));
  } catch (const zmq::error_t& error) {
    impl_->stop();
    throw std::runtime_error(std::string("libzmq: ") + error.what());
  } catch (...) {
    impl_->stop();
    throw;
  }
}

Transport::~Transport() { impl_->stop(); }

bool Transport::send(HostId to, const PeerMessage& message) { return impl_->send(to, message); }
void Transport::set_tunnel_open(HostId other, bool is) { impl_->set_tunnel_open(other, is); }
void Transport::set_peers(std::vector<Peer> peers) { impl_->set_peers(std::move(peers)); }
void Transport::set_invited(std::set<std::string> public_keys) {
  impl_->set_invited(std::move(public_keys));
}
std::vector<Link> Transport::links() const { return impl_->links(); }
std::string Transport::endpoint() const { return impl_->endpoint(); }

}  // namespace cierzo
