#include "agent/net/transport.hpp"

#include <arpa/inet.h>
#include <fcntl.h>
#include <netdb.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include <algorithm>
#include <cstring>
#include <deque>
#include <map>
#include <stdexcept>

#include "agent/config/address.hpp"
#include "agent/config/host_keys.hpp"
#include "agent/net/address_probes.hpp"
#include "agent/net/connection_limiter.hpp"
#include "agent/net/endpoint.hpp"
#include "agent/net/join_listener.hpp"
#include "agent/net/path_probes.hpp"
#include "agent/net/peer_connection.hpp"
#include "agent/net/sockets.hpp"
#include "agent/net/zap.hpp"
#include "agent/proto/codec.hpp"
#include "agent/runtime/clock.hpp"
#include "resources/common/lookup.hpp"
#include "resources/os/unique_fd.hpp"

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

// Reserves a descriptor for when the process runs out of them. If accept() fails with EMFILE, the
// connection stays queued and libzmq's I/O thread spins. Closing this descriptor lets libzmq accept
// the connection, which can then be dropped. See "The special problem of accept()ing when you
// can't" in libev's manual. Unlike dup(), open() also reserves a system-wide entry (ENFILE).
UniqueFd reserve_descriptor() { return UniqueFd(::open("/dev/null", O_RDONLY | O_CLOEXEC)); }

// Asio's timers use the same clock.
Instant instant_now() { return std::chrono::steady_clock::now(); }

}  // namespace

std::string resolve_address(const std::string& address) {
  const auto endpoint = endpoint_of(address);
  addrinfo wanted{};
  wanted.ai_family = AF_INET;
  addrinfo* found = nullptr;
  if (!endpoint || ::getaddrinfo(host_of(*endpoint).c_str(), nullptr, &wanted, &found) != 0)
    return {};
  char text[NI_MAXHOST] = {};
  ::getnameinfo(found->ai_addr, found->ai_addrlen, text, sizeof text, nullptr, 0, NI_NUMERICHOST);
  ::freeaddrinfo(found);
  return text + endpoint->substr(endpoint->rfind(':'));
}

class Transport::Impl : public std::enable_shared_from_this<Transport::Impl> {
 public:
  Impl(asio::io_context& io, TransportConfig config, Events events);
  // Separate from the constructor, because handlers need shared_from_this(). If it throws, call
  // stop().
  void start(std::vector<Peer> peers);
  void stop();
  bool send(HostId to, const PeerMessage& message);
  void set_peers(std::vector<Peer> peers);
  void set_invited(std::set<std::string> public_keys);
  Duration discover_links(HostId host);
  [[nodiscard]] PathProbes& paths() { return paths_; }
  void test_address(HostId host, const std::string& address, std::function<void(bool)> done);
  [[nodiscard]] const std::map<HostId, PeerConnection>& peers() const { return peers_; }
  [[nodiscard]] const std::string& endpoint() const { return endpoint_; }
  [[nodiscard]] bool has_waiting_report(HostId host) const {
    return find_by(reports_, &Received::from, host) != nullptr;
  }

 private:
  // A message from a known key that is not decoded yet.
  struct Received {
    HostId from;
    std::string key;
    int connection = -1;
    Endpoint::Frames frames;
  };

  struct Acknowledgment {
    HostId from;
    std::string key;
    int connection = -1;
    election::Message message;
  };

  void learn_path(HostId from, const Hello& hello, int connection);
  template <class Waiting>
  void defer(std::deque<Waiting>& queue, Waiting newest);
  void deliver_deferred_soon();
  void deliver_deferred();
  void deliver(const Received& received);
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
  UniqueFd reserved_descriptor_ = reserve_descriptor();
  asio::io_context& io_;
  Events events_;
  // The order matters: the ZAP handler must be created before any server socket and outlive it
  // (pitfall S3: ZAP handler lifetime).
  TransportContext shared_;
  Zap zap_;
  std::shared_ptr<Endpoint> receiver_;
  ConnectionLimiter limiter_;
  std::shared_ptr<Endpoint> listener_events_;  // libzmq's events for receiver_.
  std::optional<Instant> shortage_logged_at_;
  std::uint64_t dropped_ = 0;
  std::map<HostId, PeerConnection> peers_;
  PathProbes paths_;
  std::map<std::string, HostId> by_key_;
  std::map<HostId, std::string> next_keys_;
  std::deque<Received> reports_;  // One per connection, since a slow link brings older ones.
  // The acknowledgments of non-voters, also one per connection.
  std::deque<Acknowledgment> acknowledgments_;
  std::set<HostId> non_voters_;
  bool is_delivery_posted_ = false;
  std::set<std::string> invited_;
  JoinListener joiners_;
  AddressProbes probes_{shared_};
  asio::steady_timer tick_;
  Instant tick_at_ = Instant::max();  // When the next tick is due.
  std::string endpoint_;
  std::set<std::uint16_t> ports_;
  bool unknown_key_logged_ = false;
  bool stopped_ = false;
};

Transport::Impl::Impl(asio::io_context& io, TransportConfig config, Events events)
    : io_(io),
      events_(std::move(events)),
      shared_{io, new_context(), std::move(config), {}, random_id(), {}, {}, {}, {}, {}, false},
      zap_(io, shared_.context,
           [this](const std::string& key, const std::string& address) {
             log("refused a connection from " + address + ": unknown key " + key + "...");
           }),
      joiners_(shared_,
               [this](const api::JoinRequest& request, const JoinReply& answer) {
                 if (events_.join_request) events_.join_request(request, answer);
               }),
      tick_(io) {
  shared_.public_key = public_key_of(shared_.config.secret_key.reveal());
  shared_.log = [this](const std::string& text) { log(text); };
  // The tick comes after tick_every at the earliest, so a flapping link cannot cause a busy loop.
  shared_.request_tick = [this] { schedule_tick(); };
  // Posted, because this happens while iterating over the links, which the callback may change.
  shared_.changed = [this](HostId id, bool up) {
    asio::post(io_, [self = shared_from_this(), id, up] {
      if (!self->stopped_ && self->events_.link) self->events_.link(id, up);
    });
  };
  shared_.established = [this](HostId id) {
    asio::post(io_, [self = shared_from_this(), id] {
      if (const auto peer = self->peers_.find(id); peer != self->peers_.end())
        peer->second.tick(instant_now());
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
  std::vector<std::string> endpoints;
  for (const std::string& address : shared_.config.listen) {
    const auto endpoint = endpoint_of(address);
    if (!endpoint) throw std::runtime_error("listen: '" + address + "' is not a valid address");
    endpoints.push_back(*endpoint);
  }
  zmq::socket_t socket =
      receiving_socket(shared_.context, endpoints.at(0), shared_.config.secret_key.reveal());
  watch_connections(socket);  // Before any client can connect.
  for (const std::string& endpoint : endpoints) {
    try {
      socket.set(zmq::sockopt::ipv6, endpoint.contains('['));
      socket.bind(endpoint);
    } catch (const zmq::error_t& error) {
      // The monitor must not outlive its reader. (pitfall Z10: blocking socket monitor)
      zmq_socket_monitor(socket.handle(), nullptr, 0);
      throw std::runtime_error("cannot listen on " + endpoint + ": " + error.what());
    }
    endpoint_ = socket.get(zmq::sockopt::last_endpoint);
    ports_.insert(
        static_cast<std::uint16_t>(std::stoi(endpoint_.substr(endpoint_.rfind(':') + 1))));
  }
  receiver_ = std::make_shared<Endpoint>(
      io_, std::move(socket), [this](Endpoint::Frames frames) { on_frames(std::move(frames)); });
  receiver_->start();
}

void Transport::Impl::stop() {
  stopped_ = true;
  tick_.cancel();
  // Stop the monitor before its reader. (pitfall Z10: blocking socket monitor)
  if (receiver_) zmq_socket_monitor(receiver_->socket().handle(), nullptr, 0);
  if (listener_events_) listener_events_->stop();
  if (receiver_) receiver_->stop();
  peers_.clear();
  joiners_.clear();
  probes_.clear();
  zap_.stop();
}

void Transport::Impl::tick() {
  const Instant now = instant_now();
  for (auto& [id, link] : peers_) link.tick(now);
  joiners_.tick(now);
  probes_.tick(now);
  for (const int connection : limiter_.overdue(now)) drop(connection);
  tick_at_ = Instant::max();
  schedule_tick();
}

// Ticks rarely while all links are idle. A link that stops being idle requests a tick.
void Transport::Impl::schedule_tick() {
  const bool is_idle = joiners_.is_idle() && probes_.is_idle() &&
                       std::all_of(peers_.begin(), peers_.end(),
                                   [](const auto& entry) { return entry.second.is_idle(); });
  const Instant next =
      instant_now() + (is_idle ? shared_.config.link_timeout : PeerConnection::tick_every);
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
    key = nullptr;  // libzmq throws if the property is missing (pitfall S5: sender identity).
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
  if (const auto next = next_keys_.find(from);
      next != next_keys_.end() && next->second == key && peers_.at(from).peer().public_key != key) {
    Peer peer = peers_.at(from).peer();
    peer.public_key = key;
    peers_.erase(from);
    peers_.try_emplace(from, shared_, peer, now);
    schedule_tick();
  }
  PeerConnection& link = peers_.at(from);
  std::size_t bytes = 0;
  for (const zmq::message_t& frame : frames) bytes += frame.size();
  if (!link.received(bytes, limiter_.admits(connection, bytes, now), now)) {
    if (limiter_.unread(connection)) drop(connection);
    return;
  }
  const bool is_report = is_encoded_report(frames.front().to_string_view());
  Received received{from, known->first, connection, std::move(frames)};
  if (is_report) return defer(reports_, std::move(received));
  deliver(received);
}

template <class Waiting>
void Transport::Impl::defer(std::deque<Waiting>& queue, Waiting newest) {
  const auto older = std::ranges::find_if(queue, [&](const Waiting& waiting) {
    return waiting.from == newest.from && waiting.connection == newest.connection;
  });
  (older != queue.end() ? *older : queue.emplace_back()) = std::move(newest);
  deliver_deferred_soon();
}

void Transport::Impl::deliver_deferred_soon() {
  if (std::exchange(is_delivery_posted_, true)) return;
  asio::post(io_, [self = shared_from_this()] {
    self->is_delivery_posted_ = false;
    if (!self->stopped_) self->deliver_deferred();
  });
}

// Delivers only a part in each turn of the loop, so that the socket is read in between. A key may
// have been removed while its message waited.
void Transport::Impl::deliver_deferred() {
  const Instant until = instant_now() + Endpoint::batch_time_max;
  while (!acknowledgments_.empty() && instant_now() < until) {
    Acknowledgment next = std::move(acknowledgments_.front());
    acknowledgments_.pop_front();
    if (value_or(by_key_, next.key) == next.from)
      events_.message(next.from, std::move(next.message));
  }
  if (!reports_.empty()) {
    const Received report = std::move(reports_.front());
    reports_.pop_front();
    if (value_or(by_key_, report.key) == report.from) deliver(report);
  }
  if (!acknowledgments_.empty() || !reports_.empty()) deliver_deferred_soon();
}

void Transport::Impl::deliver(const Received& received) {
  const auto& [from, key, connection, frames] = received;
  const Instant now = instant_now();
  PeerConnection& link = peers_.at(from);
  std::string error = "it has more than one frame";
  std::optional<PeerMessage> message;
  std::uint64_t copy_id = 0;
  bool is_of_later_release = false;
  if (frames.size() == 1)
    message = decode(frames.front().to_string_view(), error, &copy_id, &is_of_later_release);
  if (!message) {
    if (!is_of_later_release && link.malformed(error)) drop(connection);
    return;
  }
  if (!link.accept(*message, copy_id)) return;
  if (const auto* hello = std::get_if<Hello>(&*message)) {
    learn_path(from, *hello, connection);
    return link.on_hello(*hello, now);
  }
  link.note_use(now);
  if (auto* inner = std::get_if<election::Message>(&*message);
      inner != nullptr && std::holds_alternative<election::HeartbeatAck>(inner->body) &&
      non_voters_.contains(from)) {
    return defer(acknowledgments_, {from, key, connection, std::move(*inner)});
  }
  events_.message(from, std::move(*message));
}

// Only a question arrives over the link that it names. The descriptor may have been reused; the
// next Hello corrects a wrong path.
void Transport::Impl::learn_path(HostId from, const Hello& hello, int connection) {
  if (hello.answer || hello.link >= links_max) return;
  const auto ends = ends_of(connection);
  if (!ends || !ports_.contains(ends->port)) return;
  if (!paths_.learn(from, hello.link, connection)) return;
  log("warning: " + peers_.at(from).peer().name +
      " answers no pings, so packet loss, flapping and a wrong MTU go undetected; allow ICMP echo "
      "between the hosts");
}

// The connection stays unauthenticated, so ConnectionLimiter drops it after a few seconds.
void Transport::Impl::on_join_request(const std::string& key, int connection,
                                      const Endpoint::Frames& frames) {
  const bool valid = joiners_.on_request(key, frames, instant_now());
  if (!valid || limiter_.unread(connection)) drop(connection);
  schedule_tick();
}

void Transport::Impl::watch_connections(zmq::socket_t& socket) {
  const int watched =
      ZMQ_EVENT_LISTENING | ZMQ_EVENT_ACCEPTED | ZMQ_EVENT_ACCEPT_FAILED | ZMQ_EVENT_DISCONNECTED;
  listener_events_ =
      start_monitor(io_, shared_.context, socket, watched,
                    [this](const Endpoint::Frames& frames) { connection_event(frames); });
  if (!listener_events_) {
    throw std::runtime_error(std::string("libzmq cannot monitor connections: ") +
                             zmq_strerror(zmq_errno()));
  }
}

// A monitor event has two frames: the event's number and value, and the address. The value is the
// socket's descriptor, or errno if accept() failed.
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
  if (kind == ZMQ_EVENT_LISTENING) return paths_.add_listener(connection);
  if (kind == ZMQ_EVENT_ACCEPT_FAILED) return on_accept_failed(connection);
  // If the reserved descriptor is not available, this connection has used it. Drop the connection
  // to free it for the next one.
  if (!reserved_descriptor_) reserved_descriptor_ = reserve_descriptor();
  if (!reserved_descriptor_) return drop(connection);
  const auto ends = ends_of(connection);
  if (!ends) return;  // Already closed; the event will follow.
  const auto victim = limiter_.accepted(connection, ends->far, instant_now());
  if (victim && ++dropped_ % dropped_log_interval == 1) {
    log("warning: too many unauthenticated connections, the latest from " + ends->far +
        ": closed " + std::to_string(dropped_) +
        " so far; allow only cluster hosts to reach port " + std::to_string(ends->port));
  }
  drop(victim);
}

// libzmq retries accept() in a loop and does nothing else until it succeeds.
void Transport::Impl::on_accept_failed(int error) {
  if (error != EMFILE && error != ENFILE) return;
  reserved_descriptor_ = UniqueFd();
  const Instant now = instant_now();
  if (shortage_logged_at_ && now - *shortage_logged_at_ < shortage_log_interval) return;
  shortage_logged_at_ = now;
  log(std::string("warning: ") + std::strerror(error) + ": closing new connections to port " +
      std::to_string(*ports_.begin()) +
      " until file descriptors are free; raise LimitNOFILE= in the agentd unit");
}

// Shuts the connection down; libzmq then closes it. The descriptor may have been reused, so only
// connections to our ports are touched. A peer that is dropped by accident reconnects.
void Transport::Impl::drop(std::optional<int> connection) {
  if (!connection || *connection < 0) return;
  const auto ends = ends_of(*connection);
  if (ends && ports_.contains(ends->port)) ::shutdown(*connection, SHUT_RDWR);
}

bool Transport::Impl::send(HostId to, const PeerMessage& message) {
  if (stopped_) return false;
  if (to == shared_.config.self) {
    asio::post(io_, [self = shared_from_this(), message] {
      if (!self->stopped_) self->events_.message(self->shared_.config.self, message);
    });
    return true;
  }
  const auto link = peers_.find(to);
  if (link == peers_.end()) return false;
  constexpr std::size_t small_bytes_max = 16 * 1024;  // The logs of a bug report are larger.
  const auto* checkup = std::get_if<DoctorMessage>(&message);
  const auto* job = std::get_if<JobMessage>(&message);
  const bool bulk = std::holds_alternative<ImageBytes>(message) ||
                    (job != nullptr && job->is_bulk) ||
                    std::holds_alternative<BackupChains>(message) ||
                    std::holds_alternative<SnapshotBlocks>(message) ||
                    (checkup != nullptr && checkup->bytes.size() > small_bytes_max);
  return bulk ? link->second.send_bulk(encode(message, 0, nullptr, shared_.config.format_level()),
                                       instant_now())
              : link->second.send(message, instant_now());
}

void Transport::Impl::set_peers(std::vector<Peer> peers) {
  std::map<HostId, Peer> wanted;
  std::size_t links = links_max, links_used = 1;
  for (Peer& peer : peers) {
    if (peer.id == shared_.config.self) links = std::min(links, peer.addresses.size());
    // This host is not its own peer, so its key is not accepted from outside.
    if (peer.id != shared_.config.self) wanted.emplace(peer.id, std::move(peer));
  }
  for (const auto& [id, connection] : peers_)
    if (!wanted.contains(id)) paths_.forget(id);
  std::erase_if(peers_, [&](const auto& entry) {
    const auto still = wanted.find(entry.first);
    const std::string& key = entry.second.peer().public_key;
    return still == wanted.end() ||
           (still->second.public_key != key && still->second.next_key != key) ||
           still->second.name != entry.second.peer().name;
  });
  by_key_.clear();
  next_keys_.clear();
  non_voters_.clear();
  unknown_key_logged_ = false;
  for (auto& [id, peer] : wanted) {
    by_key_.emplace(peer.public_key, id);
    if (!peer.votes) non_voters_.insert(id);
    if (!peer.next_key.empty()) next_keys_[id] = by_key_.emplace(peer.next_key, id).first->first;
    peer.addresses.resize(std::min(peer.addresses.size(), links));
    links_used = std::max(links_used, peer.addresses.size());
    PeerConnection& connection = peers_.try_emplace(id, shared_, peer, instant_now()).first->second;
    connection.set_addresses(peer.addresses, instant_now());
    connection.set_on_demand(peer.on_demand, instant_now());
  }
  allow();
  limiter_.set_hosts(wanted.size(), links_used);
  schedule_tick();
}

void Transport::Impl::set_invited(std::set<std::string> public_keys) {
  invited_ = std::move(public_keys);
  allow();
}

Duration Transport::Impl::discover_links(HostId host) {
  const auto known = peers_.find(host);
  return known == peers_.end() ? Duration{} : known->second.discover_links(instant_now());
}

void Transport::Impl::allow() {
  std::set<std::string> keys = invited_;
  for (const auto& [key, id] : by_key_) keys.insert(key);
  zap_.allow(std::move(keys));
}

void Transport::Impl::test_address(HostId host, const std::string& address,
                                   std::function<void(bool)> done) {
  const auto known = peers_.find(host);
  if (known == peers_.end()) return done(false);
  probes_.start(address, known->second.peer().public_key, std::move(done), instant_now());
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
std::vector<std::string> Transport::data_addresses(HostId host) const {
  const auto found = impl_->peers().find(host);
  if (found == impl_->peers().end()) return {};
  std::vector<std::string> all = found->second.peer().addresses;
  std::ranges::rotate(all, all.begin() + found->second.data_link());
  return all;
}
void Transport::set_peers(std::vector<Peer> peers) { impl_->set_peers(std::move(peers)); }
void Transport::set_invited(std::set<std::string> public_keys) {
  impl_->set_invited(std::move(public_keys));
}
bool Transport::has_waiting_report(HostId host) const { return impl_->has_waiting_report(host); }
Duration Transport::discover_links(HostId host) { return impl_->discover_links(host); }
void Transport::send_probes(HostId host, std::uint32_t link, ProbeCount count) {
  impl_->paths().send(host, link, count);
}
std::optional<ProbeRound> Transport::collect_probes(HostId host) {
  return impl_->paths().collect(host);
}
void Transport::test_address(HostId host, const std::string& address,
                             std::function<void(bool)> done) {
  impl_->test_address(host, address, std::move(done));
}
std::vector<PeerStatus> Transport::peers() const {
  std::vector<PeerStatus> all;
  for (const auto& [id, peer] : impl_->peers()) all.push_back(peer.status());
  return all;
}
std::vector<PeerLinks> Transport::links() const {
  std::vector<PeerLinks> all;
  for (const auto& [id, peer] : impl_->peers()) all.push_back(peer.links());
  return all;
}
std::string Transport::endpoint() const { return impl_->endpoint(); }

}  // namespace cierzo
