// Runs libvirt's default event loop on a dedicated thread, as long as a pointer to it exists.
//
// The loop must be registered before the first connection and cannot be replaced, so that happens
// once per process (pitfall L1: event loop registration). Close all connections before releasing
// it. The thread continues briefly, because libvirt may call back after a close (pitfall L2:
// callbacks after close).
#pragma once
#include <memory>

namespace cierzo::libvirt {

class EventLoop;
[[nodiscard]] std::shared_ptr<EventLoop> event_loop();

}  // namespace cierzo::libvirt
