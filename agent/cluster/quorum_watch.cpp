#include "agent/cluster/quorum_watch.hpp"

#include <utility>

namespace cierzo {
namespace {

// Followers exchange no messages, so they need some time without a leader to find each other.
constexpr int leases_until_quorum_loss = 2;
// The first leader may fail before it has stored the grace period.
constexpr int leases_to_remember_quorum_loss = 4;

}  // namespace

void QuorumWatch::observe(const election::Node& node, Time now) {
  const Duration lease = node.timing().leader_lease;
  if (node.leader_term()) {
    // If the term has outlasted the silence, only this host was cut off.
    if (leaderless_since_ && *node.leader_term() == last_leader_) is_lost_ = false;
    last_leader_ = *node.leader_term();
    leaderless_since_.reset();
    const bool is_recovering = node.has_leader_lease(now) && !node.is_ready_to_lead(now);
    if (!is_recovering && std::exchange(is_lost_, false))
      remembered_until_ = now + leases_to_remember_quorum_loss * lease;
    return;
  }
  if (!leaderless_since_) leaderless_since_ = now;
  if (is_lost_ || now < *leaderless_since_ + leases_until_quorum_loss * lease) return;
  const election::QuorumStatus quorum = node.quorum_status(now);
  is_lost_ = quorum.reachable < quorum.needed;
}

}  // namespace cierzo
