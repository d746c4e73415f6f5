// Sends requests to the leader, or from the leader to the host of an instance, and matches the
// responses. A request is sent once; the Router decides about retries. Main loop only.
// (rule 10: leader lease check)
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <variant>

#include "agent/api/call.hpp"
#include "agent/proto/peer_sender.hpp"

namespace cierzo::api {

class LeaderForwarder {
 public:
  // Why there is no response. The leader may have served the request, but cannot begin it anymore
  // if it mutates.
  enum class Failure { timeout, leader_changed };
  using Result = std::variant<ApiResponse, Failure>;

  LeaderForwarder(const Dependencies& dependencies, PeerSender& peers)
      : deps_(dependencies), peers_(peers) {}

  // Sends the request to the leader and calls `done` once, later. Returns false, and never calls
  // `done`, if nothing could be sent.
  [[nodiscard]] bool send_to_leader(HostId leader, const Call& call,
                                    std::function<void(Result)> done);

  // Sends the request from the leader to another host, and answers the call with the response or
  // an error. A host that gets the request late may still begin it, so a timeout has status 504.
  void send_to_host(const InstanceHost& where, const Call& call);

  // Sends the response to a forwarded request, in several messages if it is long.
  void send_response(HostId to, const std::string& id, const ApiResponse& response);
  // Takes one such message. It is ignored unless it is from the host that was asked.
  void receive_response(HostId from, const ForwardAnswer& part);

  // Ends the requests that were sent to an earlier leader. One that mutates stays pending while no
  // new term is known, because the earlier leader may still begin it.
  void leader_changed();

  // Returns the number of requests that wait for the leader.
  [[nodiscard]] std::size_t pending() const { return to_leader_.size(); }

 private:
  struct ToLeader {
    Term term;
    Mutates mutates;
    std::function<void(Result)> done;
    std::string body{};  // The parts of the response so far.
    std::uint32_t parts = 0;
  };
  struct ToHost {
    HostId host;
    Answer answer;
  };

  const Dependencies deps_;
  PeerSender& peers_;
  std::map<std::string, ToLeader> to_leader_;  // By Forward::id.
  std::map<std::string, ToHost> to_host_;
};

}  // namespace cierzo::api
