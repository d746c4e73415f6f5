// Tells a loss of quorum from an ordinary election, in which the voters still reach each other.
// It outlasts the terms of this host. Pure. (rule 33: failover delay)
#pragma once
#include <optional>

#include "election/node.hpp"

namespace cierzo {

class QuorumWatch {
 public:
  // Call it after each input to the node.
  void observe(const election::Node& node, Time now);
  // True if a term that begins now follows a loss of quorum.
  [[nodiscard]] bool was_lost(Time now) const { return is_lost_ || now < remembered_until_; }

 private:
  std::optional<Time> leaderless_since_;
  Term last_leader_{};
  bool is_lost_ = false;
  Time remembered_until_{};
};

}  // namespace cierzo
