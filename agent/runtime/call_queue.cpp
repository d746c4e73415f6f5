#include "agent/runtime/call_queue.hpp"

#include <cstdlib>
#include <utility>

namespace cierzo {
namespace {

// The most calls that run at once, in total and for one owner.
struct CallLimit {
  int total, per_owner;
};

// A call that waits for QEMU also holds one of libvirtd's 20 workers (max_workers). The calls up to
// each rank therefore share a limit, which leaves workers for the higher ranks. The usage sampler
// holds at most two more, and the rest serve the calls that never wait for QEMU (`none`).
enum class QemuRank { routine, start, recovery, none };
constexpr std::pair<QemuRank, CallLimit> libvirtd_limits[] = {
    {QemuRank::routine, {12, 9}}, {QemuRank::start, {15, 12}}, {QemuRank::recovery, {17, 14}}};

struct PoolRow {
  CallLimit threads;
  QemuRank rank;
  // An urgent call lends its thread to the earlier calls of its strand (priority inheritance). It
  // must not overtake them, and their own pool may be full of calls that wait for it.
  bool is_urgent = false;
};

// The sizes {10, 8} match the leader's limit of concurrent actions for each host.
PoolRow row_of(Pool pool) {
  using enum QemuRank;
  constexpr bool urgent = true;
  // clang-format off
  switch (pool) {
    case Pool::disconnect:   return {{4, 2},  none,     urgent};
    case Pool::kill:         return {{10, 8}, none,     urgent};
    case Pool::resume:       return {{10, 8}, none,     urgent};
    case Pool::cpus:         return {{6, 4},  recovery, urgent};
    case Pool::detach:       return {{10, 8}, recovery, urgent};
    case Pool::promote:      return {{10, 8}, none,     urgent};
    case Pool::fence:        return {{2, 2},  none};
    case Pool::poll:         return {{8, 8},  none};  // Each class that hangs keeps one.
    case Pool::start:        return {{10, 8}, start,    urgent};
    case Pool::vm:           return {{8, 6},  routine};
    case Pool::disk:         return {{10, 8}, none};
    case Pool::replication:  return {{6, 4},  start};
    case Pool::bitmap:       return {{3, 2},  routine};
    case Pool::migration:    return {{3, 2},  start};
    case Pool::guest:        return {{10, 8}, routine};
    case Pool::silent_guest: return {{2, 1},  routine};
    case Pool::console:      return {{4, 4},  none};
    case Pool::snapshot:     return {{5, 4},  routine};
    case Pool::storage:      return {{32, 32}, none};  // Each mount that hangs keeps one.
    case Pool::space:        return {{1, 1},  none};
    case Pool::image:        return {{3, 3},  none};
    case Pool::network:      return {{2, 2},  none};
    case Pool::usage:        return {{5, 5},  none};
    case Pool::hook:         return {{2, 2},  none};
    case Pool::notify:       return {{10, 10}, none};
    case Pool::login:        return {{4, 4},  none};
    case Pool::cloud:        return {{64, 8}, none};
    case Pool::upgrade:      return {{1, 1},  none};
    case Pool::doctor:       return {{10, 10}, none};  // One for each probe.
    case Pool::parser:       return {{3, 3},  none};
    case Pool::planning:     return {{5, 5},  none};
  }
  // clang-format on
  std::abort();
}

}  // namespace

CallQueue::CallId CallQueue::add(const Strand& strand, Begin begin) {
  const CallId id = ++last_id_;
  waiting_.emplace(id, Waiting{strand, std::move(begin)});
  strands_[strand.name].insert(id);
  begin_calls();
  return id;
}

bool CallQueue::cancel(CallId id) {
  const auto call = waiting_.extract(id);
  if (call) leave_strand(call.mapped().strand.name, id);
  return !call.empty();
}

void CallQueue::finish(CallId id) { leave_strand(running_.extract(id).mapped().name, id); }

void CallQueue::leave_strand(const std::string& name, CallId id) {
  const auto strand = strands_.find(name);
  strand->second.erase(id);
  if (strand->second.empty()) strands_.erase(strand);
  begin_calls();
}

bool CallQueue::has_thread(Pool pool, const std::string& owner) const {
  const auto is_below = [&](CallLimit free, const auto& counts) {
    for (const auto& [id, call] : running_) {
      if (!counts(call.pool)) continue;
      --free.total;
      if (!owner.empty() && call.owner == owner) --free.per_owner;
    }
    return free.total > 0 && free.per_owner > 0;
  };
  const PoolRow row = row_of(pool);
  if (!is_below(row.threads, [pool](Pool other) { return other == pool; })) return false;
  for (const auto& [rank, limit] : libvirtd_limits) {
    const auto counts = [highest = rank](Pool other) { return row_of(other).rank <= highest; };
    if (counts(pool) && !is_below(limit, counts)) return false;
  }
  return true;
}

// Urgent calls come first, because pools compete for libvirtd's workers. Then the oldest does.
void CallQueue::begin_calls() {
  for (const bool is_urgent : {true, false}) {
    for (auto next = waiting_.begin(); next != waiting_.end();) {
      const auto& [id, call] = *next++;
      const Pool pool = call.strand.pool;
      if (row_of(pool).is_urgent != is_urgent || !has_thread(pool, call.strand.owner)) continue;
      const CallId first = *strands_.at(call.strand.name).begin();
      if (first != id && (!is_urgent || running_.contains(first))) continue;
      running_.emplace(first, call.strand);
      waiting_.extract(first).mapped().begin(first);
    }
  }
}

}  // namespace cierzo
