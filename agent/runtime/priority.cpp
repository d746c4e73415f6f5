#include "agent/runtime/priority.hpp"

#include <sched.h>
#include <sys/resource.h>

#include <algorithm>

namespace cierzo {

void raise_priority(const std::function<void()>& start_threads) {
  constexpr int nice = -19;  // A guard without a real-time policy has -20.
  // A policy that the administrator has chosen stays.
  if ((::sched_getscheduler(0) & ~SCHED_RESET_ON_FORK) != SCHED_OTHER) return start_threads();
  const sched_param none{};
  ::sched_setscheduler(0, SCHED_OTHER, &none);
  // On Linux, these calls affect only the calling thread.
  ::setpriority(PRIO_PROCESS, 0, std::min(nice, ::getpriority(PRIO_PROCESS, 0)));
  start_threads();
  ::sched_setscheduler(0, SCHED_OTHER | SCHED_RESET_ON_FORK, &none);
}

}  // namespace cierzo
