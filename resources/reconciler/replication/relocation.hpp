// Decides when a replica that is in sync moves because it would not survive a failure or could not
// take over: it shares a zone with another copy, or a failover has used up its host's reserve.
// It stays until its successor is in sync, so a wrong diagnosis costs only a sync. Pure.
// (docs/design/CAPACITY.md)
#pragma once
#include <optional>
#include <set>

#include "resources/reconciler/context.hpp"

namespace cierzo::reconciler {

// Returns the host of the replica that should move first, or nullptr. The instance must have a VM.
[[nodiscard]] const HostView* find_misplaced_replica(const Context& ctx, const Subject& s);

// True when the zones allow that replica to move from one host to the other.
[[nodiscard]] bool is_better_for_replica(const Context& ctx, const Subject& s, const HostView& from,
                                         const HostView& to);

// Keeps these moves out of the way of more important work. An object lasts for one plan.
class RelocationTurns {
 public:
  [[nodiscard]] bool may_begin(Context& ctx, const Subject& s);
  void note_sync(const Context& ctx, HostId primary) { busy(ctx).insert(primary); }

 private:
  std::set<HostId>& busy(const Context& ctx);

  std::optional<std::set<HostId>> busy_;  // The hosts that send a sync.
};

}  // namespace cierzo::reconciler
