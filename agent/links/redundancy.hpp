// Decides which messages to one peer are copied to all of its links, and discards the surplus
// copies from that peer. See "Redundant links" in LEADERSHIP.md. Pure.
//
// A link fails silently, and TCP takes longer to notice than a leader lease lasts. So no decision
// here waits for a link to be known as down. Every message is copied, except the heartbeats and
// their acknowledgments, which are nearly all of the traffic. They are copied once one goes
// unanswered.
#pragma once
#include <cstdint>
#include <deque>
#include <optional>

#include "agent/proto/messages.hpp"

namespace cierzo {

class LinkRedundancy {
 public:
  // The number of heartbeats that are copied after an unanswered one. With the default timing they
  // outlast the detection of a failed link. Otherwise one more heartbeat is lost.
  static constexpr int copied_heartbeats = 50;
  // A copy that is later than this many other messages is delivered again. The protocols allow
  // that.
  static constexpr std::size_t remembered_max = 1024;

  // `seed` must be random, so that the IDs differ from those of an earlier run of the agent.
  explicit LinkRedundancy(std::uint64_t seed) : last_id_(seed / 2) {}

  // Records an outgoing message. Returns the ID for its copies, or 0 if one link is enough.
  [[nodiscard]] std::uint64_t on_send(const PeerMessage& message);
  // Records an incoming message with its copy ID, or 0. Returns false if it has arrived before.
  [[nodiscard]] bool on_receive(const PeerMessage& message, std::uint64_t copy_id);

 private:
  std::uint64_t last_id_;
  std::optional<std::uint64_t> unanswered_;  // The `seq` of the last heartbeat, until its answer.
  int heartbeats_to_copy_ = 0;
  bool copies_acknowledgments_ = false;  // The peer's last heartbeat was a copy.
  std::deque<std::uint64_t> received_;   // The latest copy IDs.
};

}  // namespace cierzo
