// The outgoing connection to one peer over one link: a PUSH socket and its state. Include this only
// in agent/net.
//
// libzmq reconnects by itself, but not after the peer has refused it (pitfall S7: no reconnect
// after rejection), and a sender cannot see that its messages go unread. So Hello is sent until it
// is answered, and periodically afterward. While it is unanswered, the socket is recreated with
// backoff. This also detects a host that only one side lists in `hosts:`.
#pragma once
#include <chrono>
#include <functional>
#include <optional>
#include <string>

#include "agent/net/endpoint.hpp"
#include "agent/net/transport.hpp"

namespace cierzo {

// The clock of Asio's timers. It only paces retries; safety does not depend on it.
using Instant = std::chrono::steady_clock::time_point;

// Shared by all connections of a transport, and outlives them.
struct TransportContext {
  asio::io_context& io;
  zmq::context_t context;
  TransportConfig config;
  std::string public_key;  // This host's key.
  std::string process;     // Random for each start.
  std::function<void(const std::string&)> log;
  std::function<void(HostId, bool up)> changed;
  std::function<void(HostId, const std::string& reason)> refused;
  std::function<void()> request_tick;       // Called when a connection stops being idle.
  std::function<void(HostId)> established;  // A link to an on-demand peer can carry messages.
  bool monitor_error_logged = false;

  // Returns an unconnected socket for the agent that has `key`. Throws zmq::error_t.
  [[nodiscard]] zmq::socket_t socket_to(const std::string& endpoint, const std::string& key);
};

class LinkConnection {
 public:
  // Connects to the peer's address of link `number`. The references outlive this.
  LinkConnection(TransportContext& shared, const Peer& peer, std::uint32_t number, Instant now);
  ~LinkConnection() { disconnect(); }
  LinkConnection(const LinkConnection&) = delete;
  LinkConnection& operator=(const LinkConnection&) = delete;

  // Returns false if the link is disconnected or its queue is full.
  bool send(const std::string& bytes, Instant now);
  // Sends Hello, detects timeouts and reconnects. See PeerConnection::tick().
  void tick(Instant now);
  // Call it before the first tick() of a link that has only sent answers so far. Otherwise that
  // tick would reconnect, and lose what is queued.
  void postpone_reconnect(Instant now);
  // Answers a Hello that arrived over the peer's link `asked`. Returns false if that failed.
  bool send_answer(std::uint32_t asked) { return send_hello(true, asked); }
  // The peer has sent a Hello over this link, so it is reachable.
  void on_question(bool peer_restarted, Instant now);
  // The peer has answered a Hello that was sent over this link.
  void on_answer();
  void set_down() { set_up(false); }

  [[nodiscard]] bool is_up() const { return up_; }
  // True if the link is up and nothing is pending. libzmq or a failed send reports any change.
  [[nodiscard]] bool is_idle() const {
    return up_ && !asked_ && !broken_ && ticks_unconnected_ == 0;
  }
  [[nodiscard]] const std::string& address() const { return address_; }

 private:
  void connect(Instant now, bool after_break = false);
  void disconnect();
  void watch_events();
  void take_event(const Endpoint::Frames& frames);
  bool send_hello(bool answer, std::uint32_t link);
  void set_up(bool up);

  TransportContext& shared_;
  const Peer& peer_;
  const std::uint32_t number_;
  const std::string address_;
  bool up_ = false, was_up_ = false;
  std::optional<zmq::socket_t> socket_;  // Empty if it could not be created.
  std::shared_ptr<Endpoint> monitor_;    // Receives libzmq's events for socket_.
  bool broken_ = false;                  // The connection broke since the last tick.
  Instant connected_at_{};               // When the socket was created.
  Instant used_at_{};  // When it last got a message to send, other than an answer.
  Instant next_hello_{};
  Instant next_connect_{};        // Used while the link is down.
  std::optional<Instant> asked_;  // When the first unanswered Hello was sent.
  std::int64_t connects_ = 0;     // The attempts since the backoff was last reset.
  int ticks_unconnected_ = 0;
  bool refusal_logged_ = false;  // Since the link was last up.
  bool connect_error_logged_ = false;
};

}  // namespace cierzo
