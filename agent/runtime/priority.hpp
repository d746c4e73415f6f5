// The CPU priority of the threads that carry heartbeats.
#pragma once
#include <functional>

namespace cierzo {

// Gives the calling thread, and the threads that `start_threads` creates, a nice value of -19, so
// that driver calls, plans and child processes do not delay them. Later threads and processes have
// the normal priority. Without CAP_SYS_NICE it only calls `start_threads`. See sched(7).
void raise_priority(const std::function<void()>& start_threads);

}  // namespace cierzo
