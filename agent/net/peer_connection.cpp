#include "agent/net/peer_connection.hpp"

#include <algorithm>
#include <utility>

#include "agent/config/address.hpp"
#include "agent/net/sockets.hpp"
#include "agent/proto/codec.hpp"
#include "agent/runtime/clock.hpp"

namespace cierzo {
namespace {

using std::chrono::milliseconds;

// A refused peer repeats its Hello. After this much silence, its agent is probably stopped.
constexpr milliseconds version_refusal_lasts{30'000};
constexpr std::uint64_t malformed_log_interval = 1000;
constexpr std::uint64_t malformed_in_a_row_max = 64;
constexpr std::uint64_t unread_log_interval = 100'000;
// Image chunks are requested four at a time, and ZeroMQ learns late that a queue has drained.
constexpr int bulk_queued_max = 16;
constexpr std::size_t image_header_bytes = 1024;
constexpr milliseconds replaced_link_linger{1000};
constexpr milliseconds bulk_idle_timeout{10'000};
constexpr milliseconds held_message_lifetime{1000};

}  // namespace

PeerConnection::PeerConnection(TransportContext& shared, Peer peer, Instant now)
    : shared_(shared),
      peer_(std::move(peer)),
      state_(peer_.on_demand ? State::closed : State::active),
      redundancy_(std::hash<std::string>{}(random_id())),
      rate_limit_(RateLimit::for_host(now)) {
  status_.id = peer_.id;
  update_links(now);
}

void PeerConnection::set_addresses(std::vector<std::string> addresses, Instant now) {
  if (addresses == peer_.addresses) return;
  peer_.addresses = std::move(addresses);
  bulk_.reset();
  update_links(now);
  update_status();
}

void PeerConnection::set_on_demand(bool is, Instant now) {
  if (std::exchange(peer_.on_demand, is) != is) note_use(now);
}

void PeerConnection::note_use(Instant now) {
  used_at_ = now;
  if (std::exchange(state_, State::active) == State::active) return;
  active_since_ = now;
  for (const auto& link : links_) link->postpone_reconnect(now);
  update_links(now);
  shared_.request_tick();
}

Duration PeerConnection::discover_links(Instant now) {
  if (!peer_.on_demand || peer_.addresses.size() < 2) return {};
  note_use(now);
  return std::max<Duration>(active_since_ + link_discovery_time - now, {});
}

// This is no failure, so it is neither logged nor reported.
void PeerConnection::close_if_unused(Instant now) {
  if (!peer_.on_demand || now - used_at_ < shared_.config.idle_timeout) return;
  last_data_link_ = data_link();
  state_ = State::closed;
  status_.up = false;
  links_.clear();
  owed_answers_.clear();
}

void PeerConnection::update_links(Instant now) {
  if (state_ == State::closed) return;
  links_.resize(peer_.addresses.size());
  for (std::uint32_t number = 0; number < links_.size(); ++number) {
    std::unique_ptr<LinkConnection>& link = links_[number];
    if (link && endpoint_of(link->address()) == endpoint_of(peer_.addresses[number])) continue;
    if (link && link->is_up()) {
      replaced_ = std::move(link);
      replaced_at_ = now;
    }
    link = std::make_unique<LinkConnection>(shared_, peer_, number, now);
  }
}

// The peer is connected while any link is up, so the failure of one link does not count.
// (rule 11: broken connections)
void PeerConnection::update_status() {
  const bool up = std::ranges::any_of(links_, [](const auto& link) { return link->is_up(); });
  if (std::exchange(status_.up, up) == up) return;
  if (!up || !peer_.on_demand) {
    shared_.log(up ? "connected to " + peer_.name + " (version " + status_.software + ")"
                   : "lost the connection to " + peer_.name);
  }
  shared_.changed(peer_.id, up);
}

PeerLinks PeerConnection::links() const {
  PeerLinks made{peer_.id};
  if (state_ != State::active) return made;
  for (const auto& link : links_) made.up.push_back(link->is_up());
  return made;
}

bool PeerConnection::is_idle() const {
  return owed_answers_.empty() && !replaced_ && !bulk_ && held_.empty() &&
         (state_ != State::active ||
          std::ranges::all_of(links_, [](const auto& link) { return link->is_idle(); }));
}

bool PeerConnection::send(const PeerMessage& message, Instant now) {
  note_use(now);
  const auto* job = std::get_if<JobMessage>(&message);
  if (std::holds_alternative<ImageRequest>(message) ||
      std::holds_alternative<SnapshotRequest>(message) || (job != nullptr && job->may_request_bulk))
    rate_limit_.expect(image_bytes_max + image_header_bytes);
  const std::uint64_t copy_id = links_.size() > 1 ? redundancy_.on_send(message) : 0;
  std::string excess;
  const std::string bytes = encode(message, copy_id, &excess, shared_.config.format_level());
  if (bytes.size() > message_bytes_max)
    excess = "the limit is " + std::to_string(message_bytes_max) + " bytes";
  if (!excess.empty()) {
    refuse_oversized(bytes.size(), excess);
    return false;
  }
  send_held(now);
  // Copies wait for the handshake.
  const bool copies = copy_id != 0 && !status_.process.empty();
  bool sent = held_.empty() && send_over_links(bytes, copies, now);
  if (!sent && peer_.on_demand && !status_.up && std::ssize(held_) < queued_messages_max) {
    held_.push_back({bytes, now});
    sent = true;
  }
  ++(sent ? status_.sent : status_.unsent);
  return sent;
}

void PeerConnection::send_held(Instant now) {
  while (!held_.empty() && (now - held_.front().since >= held_message_lifetime ||
                            send_over_links(held_.front().bytes, false, now))) {
    held_.pop_front();
  }
}

bool PeerConnection::send_over_links(const std::string& bytes, bool copies, Instant now) {
  bool sent = false;
  for (const auto& link : links_) {
    if (link->is_up() && (copies || !sent) && link->send(bytes, now)) sent = true;
  }
  // A link that has just connected works before its Hello is answered.
  for (const auto& link : links_) {
    if (!link->is_up() && (copies || !sent) && link->send(bytes, now)) sent = true;
  }
  return sent || (replaced_ && replaced_->send(bytes, now));
}

// A long migration opens further streams after the on-demand connection has closed.
std::uint32_t PeerConnection::data_link() const {
  if (!status_.up && last_data_link_ < peer_.addresses.size()) return last_data_link_;
  return choose_link(links().up, shared_.config.data_link);
}

// The connection queues until it is established. Returns nothing if descriptors have run out.
std::optional<PeerConnection::DataConnection> PeerConnection::connect_data() const {
  try {
    const std::uint32_t link = data_link();
    const std::string endpoint = endpoint_of(peer_.addresses[link]).value_or("");
    zmq::socket_t socket = sending_socket(shared_.context, endpoint, peer_.public_key,
                                          {shared_.public_key, shared_.config.secret_key.reveal()},
                                          shared_.config.link_timeout);
    socket.set(zmq::sockopt::immediate, 0);
    socket.set(zmq::sockopt::tos, 0);  // Images must not share the priority of heartbeats.
    socket.set(zmq::sockopt::sndhwm, bulk_queued_max);
    socket.connect(endpoint);
    return DataConnection{std::move(socket), link};
  } catch (const zmq::error_t&) {
    return std::nullopt;
  }
}

// Late, lost or duplicate image chunks are harmless, because the peer asks again.
bool PeerConnection::send_bulk(const std::string& bytes, Instant now) {
  note_use(now);
  if (!bulk_ || bulk_->link != data_link()) {
    bulk_ = connect_data();
  }
  if (!bulk_) return false;
  bulk_used_ = now;
  // The next request arrives on every link, and a fast copy has many of them.
  for (std::size_t i = 0; i < links_.size(); ++i) rate_limit_.expect(image_header_bytes);
  shared_.request_tick();
  if (is_writable(bulk_->socket) && try_send(bulk_->socket, bytes)) return true;
  // The peer does not read, or refused the connection (pitfall S7: no reconnect after rejection).
  // Reconnect next time.
  bulk_.reset();
  return false;
}

// An oversized message is a bug that retries cannot fix, so it must not look like a slow peer. It
// is logged once and then only counted.
void PeerConnection::refuse_oversized(std::size_t bytes, const std::string& excess) {
  ++status_.unsent;
  if (std::exchange(oversized_logged_, true)) return;
  shared_.log("a message of " + std::to_string(bytes) + " bytes to " + peer_.name +
              " was not sent: " + excess + "; further cases are not logged");
}

void PeerConnection::tick(Instant now) {
  if (now - replaced_at_ >= replaced_link_linger) replaced_.reset();
  if (bulk_ && now - bulk_used_ >= bulk_idle_timeout) bulk_.reset();
  if (now - version_refused_at_ >= version_refusal_lasts) set_version_refusal({});
  close_if_unused(now);
  if (state_ == State::active) {
    for (const auto& link : links_) link->tick(now);
  }
  send_held(now);
  send_answers();
  update_status();
}

// An answer takes all links, so that each link's state depends on no other single link.
void PeerConnection::send_answers() {
  std::erase_if(owed_answers_, [this](std::uint32_t asked) {
    bool sent = false;
    for (const auto& link : links_) sent = link->send_answer(asked) || sent;
    return sent;
  });
}

// The Hello is not answered, and decode() rejects all other messages of the peer. To the election,
// the peer is therefore an unreachable host, and its lease expires.
void PeerConnection::refuse_version(const Hello& hello, Instant now) {
  for (const auto& link : links_) link->set_down();
  update_status();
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
  const bool restarted = !status_.process.empty() && status_.process != hello.process;
  status_.software = hello.software;
  status_.process = hello.process;
  if (state_ != State::active) {
    if (hello.answer) return;
    state_ = State::answering;
    used_at_ = now;
    update_links(now);
  }
  // A link that this host does not know of protects only one direction. It is not answered, so that
  // the peer shows it as down. That is brief while a change of addresses spreads.
  if (hello.link < links_.size()) {
    if (hello.answer) {
      links_[hello.link]->on_answer();
    } else {
      owed_answers_.insert(hello.link);
      send_answers();
      links_[hello.link]->on_question(restarted, now);
    }
  }
  update_status();
  if (!hello.answer || !is_idle()) shared_.request_tick();
}

bool PeerConnection::accept(const PeerMessage& message, std::uint64_t copy_id) {
  malformed_in_a_row_ = 0;
  return redundancy_.on_receive(message, copy_id);
}

bool PeerConnection::received(std::size_t bytes, bool admitted, Instant now) {
  ++status_.received;
  if (admitted || rate_limit_.admit(bytes, now)) return true;
  if (++status_.unread % unread_log_interval == 1) {
    shared_.log("warning: " + peer_.name + " exceeds the rate limit: " +
                std::to_string(status_.unread) + " messages dropped so far; check that host");
  }
  return false;
}

bool PeerConnection::malformed(const std::string& why) {
  ++status_.malformed;
  if (status_.malformed % malformed_log_interval == 1) {
    shared_.log("dropped a malformed message from " + peer_.name + ": " + why +
                (status_.malformed > 1 ? " (" + std::to_string(status_.malformed) + " so far)"
                                       : std::string()));
  }
  return ++malformed_in_a_row_ % malformed_in_a_row_max == 0;
}

}  // namespace cierzo
