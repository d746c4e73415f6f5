#include "election/leases/leader_lease.hpp"

namespace cierzo::election {

void LeaderLease::record_heartbeat(std::uint64_t seq, Time at, const Timing& timing) {
  // Drop expired entries, which cannot extend the lease any more.
  while (!ends_.empty() && ends_.begin()->second <= at) ends_.erase(ends_.begin());
  ends_[seq] = at + timing.minus_drift(timing.leader_lease);
  record_grant(self_, seq);
}

void LeaderLease::record_grant(HostId host, std::uint64_t seq) {
  const auto sent = ends_.find(seq);
  if (sent == ends_.end()) return;
  Time& end = granted_[host];
  if (end >= sent->second) return;
  end = sent->second;
  if (members_->is_voter(host)) recompute_expiry();
}

void LeaderLease::recompute_expiry() { until_ = expiry_with_members(*members_); }

Time LeaderLease::expiry_without(HostId voter) const {
  return members_->quorum_expiry([&](HostId id) {
    const auto end = granted_.find(id);
    return id == voter || end == granted_.end() ? Time{} : end->second;
  });
}

Time LeaderLease::expiry_with_members(const Members& members) const {
  return members.quorum_expiry([&](HostId id) {
    const auto end = granted_.find(id);
    return end == granted_.end() ? Time{} : end->second;
  });
}

}  // namespace cierzo::election
