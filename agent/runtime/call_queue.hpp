// Decides when each offloaded call may begin, by the order of its strand and the sizes of the
// pools. It has no thread and no clock, so that agentd and the simulator share it. Not thread-safe.
#pragma once
#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>

#include "resources/common/executor.hpp"

namespace cierzo {

class CallQueue {
 public:
  using CallId = std::uint64_t;
  // Starts the call. It must not use the queue.
  using Begin = std::function<void(CallId)>;

  // Adds a call, which may begin before this function returns.
  CallId add(const Strand& strand, Begin begin);
  // Forgets a call and returns true, unless it has begun.
  bool cancel(CallId id);
  // Frees the thread and the strand of a call that has begun.
  void finish(CallId id);

 private:
  struct Waiting {
    Strand strand;
    Begin begin;
  };

  [[nodiscard]] bool has_thread(Pool pool, const std::string& owner) const;
  void leave_strand(const std::string& name, CallId id);
  void begin_calls();

  CallId last_id_ = 0;
  std::map<CallId, Waiting> waiting_;
  std::map<CallId, Strand> running_;                 // With the pool whose thread it has.
  std::map<std::string, std::set<CallId>> strands_;  // The waiting and running calls of each.
};

}  // namespace cierzo
