#include "agent/links/redundancy.hpp"

#include <algorithm>
#include <utility>

namespace cierzo {
namespace {

template <class Body>
const Body* body_of(const PeerMessage& message) {
  const auto* inner = std::get_if<election::Message>(&message);
  return inner == nullptr ? nullptr : std::get_if<Body>(&inner->body);
}

}  // namespace

std::uint64_t LinkRedundancy::on_send(const PeerMessage& message) {
  if (const auto* heartbeat = body_of<election::Heartbeat>(message)) {
    if (std::exchange(unanswered_, heartbeat->seq)) heartbeats_to_copy_ = copied_heartbeats;
    if (heartbeats_to_copy_ == 0) return 0;
    --heartbeats_to_copy_;
  } else if (body_of<election::HeartbeatAck>(message) && !copies_acknowledgments_) {
    return 0;
  }
  return ++last_id_;
}

bool LinkRedundancy::on_receive(const PeerMessage& message, std::uint64_t copy_id) {
  if (copy_id != 0) {
    if (std::find(received_.begin(), received_.end(), copy_id) != received_.end()) return false;
    received_.push_back(copy_id);
    if (received_.size() > remembered_max) received_.pop_front();
  }
  if (body_of<election::Heartbeat>(message)) copies_acknowledgments_ = copy_id != 0;
  const auto* answer = body_of<election::HeartbeatAck>(message);
  if (answer != nullptr && unanswered_ == answer->seq) unanswered_.reset();
  return true;
}

}  // namespace cierzo
