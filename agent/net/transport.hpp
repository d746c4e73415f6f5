// The transport between agents: ZeroMQ with CURVE, on the main loop.
//
// One bound PULL socket receives everything, and one PUSH socket per peer sends. Traffic is
// one-way, so there are no routing IDs to spoof (PITFALLS.md R1-R3). The sender's key is looked up
// for every message, so removing a key takes effect at once, even on open connections (S5).
//
// Images (ImageBytes) and live migrations (TunnelPart) use separate connections to the same socket,
// so heartbeats do not wait behind them.
//
// Delivery is at most once, and unordered across reconnections. Nothing is queued for a
// disconnected peer, because old election messages must not arrive minutes later. The protocols
// retry.
#pragma once
#include <cstdint>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "agent/proto/messages.hpp"
#include "resources/common/ids.hpp"

namespace boost::asio {
class io_context;
}

namespace cierzo {

// The size limit of a message. A longer one is never sent, because the receiver would close the
// connection on every retry.
inline constexpr std::size_t message_bytes_max = 8 * 1024 * 1024;
// The limit on the total size of the catalog's keys and values. Store and FetchReply (rule 5) carry
// the whole catalog in one message, so a larger catalog could leave the cluster without a leader
// forever. The remaining 2 MiB are for the encoding: 14 bytes each for up to 149,000 entries.
inline constexpr std::size_t catalog_bytes_max = 6 * 1024 * 1024;
// Queue limits per connection; libzmq applies them approximately. The receive queue is shorter, so
// that a flooding host meets TCP backpressure instead of filling the memory.
inline constexpr int queued_messages_max = 64;
inline constexpr int received_messages_max = 16;

namespace api {
class JoinRequest;
}
// Answers a join request with the status and body of an api::ApiResponse.
using JoinReply = std::function<void(int status, const std::string& body)>;

struct Peer {
  HostId id;
  std::string name;        // For log messages.
  std::string address;     // In a form that endpoint_of() accepts.
  std::string public_key;  // Z85
  bool operator==(const Peer&) const = default;
};

struct TransportConfig {
  HostId self;
  std::string listen;      // In a form that endpoint_of() accepts.
  std::string secret_key;  // Z85
  std::vector<Peer> peers;
  std::string software;  // The version sent in Hello, such as "0.1.0".
  // A connection that is silent for this long is reopened, because a half-open one would swallow
  // messages for minutes (R4). Host leases, not this timeout, decide whether a host is lost.
  Duration link_timeout = std::chrono::seconds(1);
};

// The state of the link to one peer, for status and metrics.
struct Link {
  HostId id;
  bool up = false;                     // The last Hello was answered, so both directions work.
  std::string software, process;       // From the peer's last Hello.
  std::uint64_t sent = 0, unsent = 0;  // Unsent: disconnected, queue full, or oversized.
  std::uint64_t received = 0, malformed = 0;  // Malformed: decode() failed.
  std::uint64_t unread = 0;                   // Discarded by the rate limit.
};

class Transport {
 public:
  // Callbacks, called on the main loop. They may call the transport, but must not destroy it.
  struct Events {
    // Delivers every message except Hello. `from` is this host only for messages to itself.
    std::function<void(HostId from, PeerMessage)> message;
    std::function<void(HostId, bool up)> link;  // May be empty.
    // An invited host asks to join. `answer` may be called once on the main loop, even after the
    // transport was destroyed. May be empty.
    std::function<void(const api::JoinRequest&, JoinReply answer)> join_request{};
    std::function<void(const std::string&)> log;  // Logs one line. May be empty.
    // A peer is refused for its protocol version: none of its messages is delivered. An empty
    // `reason` ends the refusal. May be empty.
    std::function<void(HostId, const std::string& reason)> refused{};
  };

  // Binds at once. Throws std::runtime_error if the address is in use, the key is invalid, or
  // libzmq lacks CURVE.
  Transport(boost::asio::io_context& io, TransportConfig config, Events events);
  ~Transport();
  Transport(const Transport&) = delete;
  Transport& operator=(const Transport&) = delete;

  // Returns true if libzmq queued the message, and false if the peer is unknown, disconnected or
  // slow; the caller retries later. A message above message_bytes_max always fails, which is logged
  // once per link. A message to this host is delivered through the loop.
  bool send(HostId to, const PeerMessage& message);

  // Opens or closes the migration tunnel to a host. TunnelParts are sent only while it is open, and
  // the host's rate limit is raised meanwhile.
  void set_tunnel_open(HostId other, bool is);

  // Replaces the list of peers. Links to unchanged peers are not disturbed.
  void set_peers(std::vector<Peer> peers);

  // Sets the public keys of the open invitations. These keys may send only join requests. See
  // join_listener.hpp.
  void set_invited(std::set<std::string> public_keys);

  [[nodiscard]] std::vector<Link> links() const;  // Ordered by ID.
  [[nodiscard]] std::string endpoint() const;     // The bound address, with the actual port.

 private:
  class Impl;
  std::shared_ptr<Impl> impl_;
};

}  // namespace cierzo
