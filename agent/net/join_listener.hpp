// Those who are no hosts of the cluster and have an open invitation
// (agent/cluster/join_tokens.hpp). Each may say one thing, a JoinRequest, and is answered over a
// connection of our own, to the address and under the key that it named: so whoever is let in
// listens there and has that key, and nobody else can read the answer. Nothing is asked of the
// leader before that connection stands. Gate file: libzmq's types stay in this folder.
#pragma once
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "agent/net/endpoint.hpp"
#include "agent/net/peer_connection.hpp"

namespace cierzo {

class JoinListener {
 public:
  using Asked = std::function<void(const api::JoinRequest&, const JoinReply&)>;

  static constexpr std::size_t bytes_max = 4096;  // Of what a guest says.
  static constexpr std::size_t joiners_max = 8;   // That are being answered at once.
  // Said when the connection to the guest stands: the rest may take a while. (102 Processing)
  static constexpr int status_processing = 102;

  // `shared` outlives this.
  JoinListener(PeerConnection::Shared& shared, Asked asked)
      : shared_(shared), asked_(std::move(asked)) {}

  // `key` is what the guest has proven. False: it is nothing that a guest may say.
  [[nodiscard]] bool on_request(const std::string& key, const Endpoint::Frames& frames,
                                Instant now);
  // To be called every PeerConnection::tick_every while not calm.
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

  PeerConnection::Shared& shared_;
  Asked asked_;
  std::map<std::string, Joiner> joiners_;  // By their invitations.
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
};

}  // namespace cierzo
