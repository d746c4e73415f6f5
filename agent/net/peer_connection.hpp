// The outgoing connections to one peer: one for each link, and those for bulk data. Include this
// only in agent/net.
#pragma once
#include <chrono>
#include <deque>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>
#include <zmq.hpp>

#include "agent/links/redundancy.hpp"
#include "agent/net/link_connection.hpp"
#include "agent/net/rate_limit.hpp"
#include "agent/net/transport.hpp"

namespace cierzo {

class PeerConnection {
 public:
  PeerConnection(TransportContext& shared, Peer peer, Instant now);
  PeerConnection(const PeerConnection&) = delete;
  PeerConnection& operator=(const PeerConnection&) = delete;

  // Changes the addresses. Links that keep theirs are not disturbed.
  void set_addresses(std::vector<std::string> addresses, Instant now);
  void set_on_demand(bool is, Instant now);
  // Opens an on-demand connection, or keeps it open. Sending does the same.
  void note_use(Instant now);
  // See LinkNetwork.
  Duration discover_links(Instant now);

  // Sends over one link or over all, as LinkRedundancy decides. Returns false if none took it.
  bool send(const PeerMessage& message, Instant now);
  // Sends over a separate, on-demand connection, so that send() does not wait behind bulk data.
  bool send_bulk(const std::string& bytes, Instant now);
  // Returns the link that images and live migrations take now.
  [[nodiscard]] std::uint32_t data_link() const;
  // Sends Hello, detects timeouts and reconnects. Call it every tick_every, or every
  // link timeout while is_idle().
  void tick(Instant now);
  // True if all links are up and nothing is pending. libzmq or a failed send reports any change.
  [[nodiscard]] bool is_idle() const;
  void on_hello(const Hello& hello, Instant now);
  // Counts a received message; `admitted` is the verdict of its connection's own rate limit.
  // Returns false if the peer's rate limit is exceeded too, so the message must not be decoded.
  [[nodiscard]] bool received(std::size_t bytes, bool admitted, Instant now);
  // Records a decoded message. Returns false if a copy of it has arrived before.
  [[nodiscard]] bool accept(const PeerMessage& message, std::uint64_t copy_id);
  // Counts a malformed message. Returns true if the connection must be dropped.
  [[nodiscard]] bool malformed(const std::string& why);

  [[nodiscard]] const Peer& peer() const { return peer_; }
  [[nodiscard]] const PeerStatus& status() const { return status_; }
  [[nodiscard]] PeerLinks links() const;

  static constexpr std::chrono::milliseconds tick_every{100};

 private:
  // A connection for bulk data, which stays on the link where it began.
  struct DataConnection {
    zmq::socket_t socket;
    std::uint32_t link = 0;
  };

  // A lasting connection is always active. One that is only answering sends no Hello of its own,
  // because two hosts would otherwise keep each other's connections open forever.
  enum class State { closed, answering, active };
  // A message that waits for an on-demand connection.
  struct HeldMessage {
    std::string bytes;
    Instant since;
  };

  void close_if_unused(Instant now);
  bool send_over_links(const std::string& bytes, bool copies, Instant now);
  void send_held(Instant now);
  void update_links(Instant now);
  void update_status();
  void send_answers();
  [[nodiscard]] std::optional<DataConnection> connect_data() const;
  void refuse_oversized(std::size_t bytes, const std::string& excess);
  void refuse_version(const Hello& hello, Instant now);
  void set_version_refusal(std::string reason);

  TransportContext& shared_;
  Peer peer_;
  PeerStatus status_;
  State state_;
  Instant active_since_{};
  Instant used_at_{};                 // The last message, or the peer's last Hello while answering.
  std::uint32_t last_data_link_ = 0;  // When the connection was last closed.
  std::deque<HeldMessage> held_;
  std::vector<std::unique_ptr<LinkConnection>> links_;  // By number. Empty while closed.
  // The connection to a former address. It carries messages while the new one is being established,
  // such as the response to the change of that address.
  std::unique_ptr<LinkConnection> replaced_;
  Instant replaced_at_{};
  LinkRedundancy redundancy_;
  std::set<std::uint32_t> owed_answers_;  // The links whose Hello is not answered yet.
  std::optional<DataConnection> bulk_;    // Empty unless used recently.
  Instant bulk_used_{};
  std::string version_refusal_;  // Why the peer's protocol version is refused; empty: it is not.
  Instant version_refused_at_{};
  bool oversized_logged_ = false;
  RateLimit rate_limit_;
  std::uint64_t malformed_in_a_row_ = 0;
};

}  // namespace cierzo
