// The outgoing connection to one peer: a PUSH socket and its link state. Include this only in
// agent/net.
//
// libzmq reconnects by itself, but not after the peer has refused it (PITFALLS.md S7), and a sender
// cannot see that its messages go unread. So Hello is sent until it is answered, and periodically
// afterward. While it is unanswered, the socket is recreated with backoff. This also detects a host
// that only one side lists in `hosts:`.
#pragma once
#include <chrono>
#include <functional>
#include <optional>
#include <string>
#include <zmq.hpp>

#include "agent/net/endpoint.hpp"
#include "agent/net/rate_limit.hpp"
#include "agent/net/transport.hpp"

namespace cierzo {

// The clock of Asio's timers. It only paces retries; safety does not depend on it.
using Instant = std::chrono::steady_clock::time_point;

class PeerConnection {
 public:
  struct Shared {  // Shared by all links of a transport, and outlives them.
    asio::io_context& io;
    zmq::context_t context;
    TransportConfig config;
    std::string public_key;  // This host's key.
    std::string process;     // Random for each start.
    std::function<void(const std::string&)> log;
    std::function<void(HostId, bool up)> changed;
    std::function<void(HostId, const std::string& reason)> refused;
    std::function<void()> request_tick;  // Called when a link stops being idle.
    std::uint64_t monitors = 0;          // The number of monitors created so far.
    bool monitor_error_logged = false;
  };

  PeerConnection(Shared& shared, Peer peer, Instant now);
  ~PeerConnection();
  PeerConnection(const PeerConnection&) = delete;
  PeerConnection& operator=(const PeerConnection&) = delete;

  bool send(const std::string& bytes, Instant now);
  // Sends over a separate, on-demand connection, so that send() does not wait behind bulk data.
  bool send_bulk(const std::string& bytes, Instant now);
  // Sends in order over the migration tunnel's connection, while the tunnel is open. Returns false
  // if the queue is full. Data in flight is lost if the connection breaks.
  bool send_tunnel(const std::string& bytes);
  // Opens or closes the migration tunnel. The peer has a much higher rate limit while it is open.
  void set_tunnel_open(bool is, Instant now);
  // Sends Hello, detects timeouts and reconnects. Call it every tick_every, or every
  // tick_every_idle while is_idle().
  void tick(Instant now);
  // True if the link is up and nothing is pending. libzmq or a failed send reports any change.
  [[nodiscard]] bool is_idle() const;
  void on_hello(const Hello& hello, Instant now);
  // Counts a received message; `admitted` is the verdict of its connection's own rate limit.
  // Returns false if the peer's rate limit is exceeded too, so the message must not be decoded.
  [[nodiscard]] bool received(std::size_t bytes, bool admitted, Instant now);
  void on_valid_message() { malformed_in_a_row_ = 0; }
  // Counts a malformed message. Returns true if the connection must be dropped.
  [[nodiscard]] bool malformed(const std::string& why);

  [[nodiscard]] const Peer& peer() const { return peer_; }
  [[nodiscard]] const Link& link() const { return link_; }

  static constexpr std::chrono::milliseconds tick_every{100};
  static constexpr std::chrono::milliseconds tick_every_idle{2000};

 private:
  [[nodiscard]] zmq::socket_t socket_to(const std::string& endpoint) const;
  void connect(Instant now);
  void disconnect();
  void watch_events(const std::string& name);
  void take_event(const Endpoint::Frames& frames);
  bool send_hello(bool answer);
  void refuse_oversized(std::size_t bytes);
  void set_link_up(bool up);
  void refuse_version(const Hello& hello, Instant now);
  void set_version_refusal(std::string reason);

  Shared& shared_;
  Peer peer_;
  Link link_;
  std::optional<zmq::socket_t> socket_;  // Empty if it could not be created.
  std::optional<zmq::socket_t> bulk_;    // Empty unless used recently.
  Instant bulk_used_{};
  std::optional<zmq::socket_t> tunnel_;
  std::optional<Instant> tunnel_closed_at_;
  std::shared_ptr<Endpoint> monitor_;  // Receives libzmq's events for socket_.
  bool broken_ = false;                // The connection broke since the last tick.
  Instant connected_at_{};             // When the socket was created.
  Instant next_hello_{};
  Instant next_connect_{};             // Used while the link is down.
  std::optional<Instant> asked_;       // When the first unanswered Hello was sent.
  std::chrono::milliseconds pause_{};  // The backoff before the next reconnect.
  int ticks_unconnected_ = 0;
  bool owes_answer_ = false;
  bool refusal_logged_ = false;  // Since the link was last up.
  std::string version_refusal_;  // Why the peer's protocol version is refused; empty: it is not.
  Instant version_refused_at_{};
  bool oversized_logged_ = false;
  bool connect_error_logged_ = false;
  RateLimit rate_limit_;
  std::uint64_t malformed_in_a_row_ = 0;
};

}  // namespace cierzo
