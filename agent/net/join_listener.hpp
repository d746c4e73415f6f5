// Serves join requests from hosts that hold an open invitation (agent/cluster/join_tokens.hpp). The
// reply goes over a new connection to the address and key in the request. That proves that the new
// host listens there and owns the key, and keeps the reply private. The leader is asked only after
// that connection is up. Include this only in agent/net.
#pragma once
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "agent/net/endpoint.hpp"
#include "agent/net/peer_connection.hpp"
#include "agent/runtime/lifetime.hpp"

namespace cierzo {

class JoinListener {
 public:
  using Asked = std::function<void(const api::JoinRequest&, const JoinReply&)>;

  static constexpr std::size_t bytes_max = 4096;  // The size limit of a request.
  static constexpr std::size_t joiners_max = 8;   // Concurrent requests.
  // The interim status, sent when the reply connection is up.
  static constexpr int status_processing = 102;

  // `shared` outlives this.
  JoinListener(TransportContext& shared, Asked asked) : shared_(shared), asked_(std::move(asked)) {}

  // Handles a message from the authenticated `key`. Returns false if it is no valid JoinRequest.
  [[nodiscard]] bool on_request(const std::string& key, const Endpoint::Frames& frames,
                                Instant now);
  // Call it every PeerConnection::tick_every unless is_idle().
  void tick(Instant now);
  [[nodiscard]] bool is_idle() const { return joiners_.empty(); }
  void clear() { joiners_.clear(); }

 private:
  struct Joiner {
    std::shared_ptr<const api::JoinRequest> request;
    zmq::socket_t reply_socket;
    Instant since;
    bool asked = false, answered = false;
  };

  void answer(const std::string& key, int status, const std::string& body);

  TransportContext& shared_;
  Asked asked_;
  std::map<std::string, Joiner> joiners_;  // By invitation key.
  Lifetime lifetime_;
};

}  // namespace cierzo
