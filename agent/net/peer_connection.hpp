// The way to one peer: a PUSH socket, and what is known of it. Gate file: libzmq's types stay in
// this folder.
//
// libzmq reconnects by itself, but a peer that was refused once never comes back (TRAPS S7), and
// nothing tells a sender that nobody reads. So a Hello goes out until it is answered, and from time
// to time after that; while it is not answered the socket is made anew, at growing intervals. Who
// is in `hosts:` of only one side is found here too.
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

// Of this process: Asio's timers run on it. It only spaces attempts; nothing safe depends on it.
using Instant = std::chrono::steady_clock::time_point;

class PeerConnection {
 public:
  struct Shared {  // The same for every link of a transport; outlives them.
    asio::io_context& io;
    zmq::context_t context;
    TransportConfig config;
    std::string public_key;  // Our own.
    std::string process;     // Random for each start.
    std::function<void(const std::string&)> log;
    std::function<void(HostId, bool up)> changed;
    std::function<void(HostId, const std::string& reason)> refused;
    std::function<void()> request_tick;  // A link is not calm any more: tick soon.
    std::uint64_t monitors = 0;          // Made so far.
    bool monitor_error_logged = false;   // That libzmq cannot watch a connection.
  };

  PeerConnection(Shared& shared, Peer peer, Instant now);
  ~PeerConnection();
  PeerConnection(const PeerConnection&) = delete;
  PeerConnection& operator=(const PeerConnection&) = delete;

  bool send(const std::string& bytes, Instant now);
  // Over a connection of its own, which is made when it is needed and closed when it has rested:
  // what is sent by send() does not wait behind it.
  bool send_bulk(const std::string& bytes, Instant now);
  // Between set_tunnel_open(true) and set_tunnel_open(false), over a third one, in order. False:
  // there is no room now. What is lost with the connection is lost.
  bool send_tunnel(const std::string& bytes);
  // A domain moves between the two hosts: far more is read of the peer, until it is over.
  void set_tunnel_open(bool is, Instant now);
  // Answers, says Hello, gives up, connects anew. Called every tick_every; every tick_every_idle
  // will do while the link is is_idle().
  void tick(Instant now);
  // It is up and nothing is awaited: what happens to it is told by libzmq (a connection that
  // breaks) or noticed by who sends.
  [[nodiscard]] bool is_idle() const;
  void on_hello(const Hello& hello, Instant now);
  // A message of so many bytes came; `admitted`: its connection's own share suffices. False: it is
  // beyond what is read of a peer; do not even decode it, and hang up.
  [[nodiscard]] bool received(std::size_t bytes, bool admitted, Instant now);
  void on_valid_message() { malformed_in_a_row_ = 0; }
  // True: it says nothing else any more; hang up.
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
  std::optional<zmq::socket_t> socket_;  // None: it could not be made.
  std::optional<zmq::socket_t> bulk_;    // None: nothing went over it lately.
  Instant bulk_used_{};
  std::optional<zmq::socket_t> tunnel_;
  std::optional<Instant> tunnel_closed_at_;  // Since when nothing passes any more.
  std::shared_ptr<Endpoint> monitor_;        // What libzmq tells of the socket.
  bool broken_ = false;                      // Its connection broke since the last tick.
  Instant connected_at_{};                   // When the socket was made.
  Instant next_hello_{};
  Instant next_connect_{};             // While not up.
  std::optional<Instant> asked_;       // The first Hello since the last answer.
  std::chrono::milliseconds pause_{};  // Before the next attempt; doubles.
  int ticks_unconnected_ = 0;
  bool owes_answer_ = false;
  bool refusal_logged_ = false;  // Since it was last up.
  std::string version_refusal_;  // Why the peer's protocol version is refused; empty: it is not.
  Instant version_refused_at_{};
  bool oversized_logged_ = false;
  bool connect_error_logged_ = false;
  RateLimit rate_limit_;
  std::uint64_t malformed_in_a_row_ = 0;
};

}  // namespace cierzo
