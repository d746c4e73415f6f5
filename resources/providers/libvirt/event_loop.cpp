#include "resources/providers/libvirt/event_loop.hpp"

#include <atomic>
#include <cstdio>
#include <cstdlib>
#include <mutex>
#include <thread>

#include "resources/providers/libvirt/handle.hpp"

namespace cierzo::libvirt {

class EventLoop {
 public:
  EventLoop() {
    static std::once_flag registered;
    std::call_once(registered, [] {
      virSetErrorFunc(nullptr, [](void*, virErrorPtr) {});  // Keeps libvirt off stderr.
      if (virEventRegisterDefaultImpl() != 0 || virInitialize() != 0) {
        std::fputs("cannot initialize libvirt\n", stderr);
        std::abort();
      }
    });
    // Without a timer the loop would block forever (pitfall L3: idle event loop). The timer also
    // bounds the time to stop.
    timer_ = virEventAddTimeout(
        500, [](int, void*) {}, nullptr, nullptr);
    thread_ = std::thread([this] {
      while (!stop_) virEventRunDefaultImpl();
      // Run a little longer for the callbacks of connections that were just closed.
      virEventUpdateTimeout(timer_, 10);
      for (int turn = 0; turn < 10; ++turn) virEventRunDefaultImpl();
      virEventRemoveTimeout(timer_);
    });
  }
  EventLoop(const EventLoop&) = delete;
  EventLoop& operator=(const EventLoop&) = delete;
  ~EventLoop() {
    stop_ = true;
    virEventUpdateTimeout(timer_, 0);  // Wakes the thread.
    thread_.join();
  }

 private:
  int timer_ = -1;
  std::atomic<bool> stop_{false};
  std::thread thread_;
};

std::shared_ptr<EventLoop> event_loop() {
  static std::mutex mutex;
  static std::weak_ptr<EventLoop> current;
  const std::lock_guard lock(mutex);
  auto loop = current.lock();
  if (!loop) {
    // The deleter takes the same lock, so that two threads never run libvirt's loop.
    loop.reset(new EventLoop, [](EventLoop* ending) {
      const std::lock_guard wait(mutex);
      delete ending;
    });
    current = loop;
  }
  return loop;
}

}  // namespace cierzo::libvirt
