// The executor of agentd. Timers and results run on the main io_context. Blocking calls run on
// thread pools, in order within each strand.
#pragma once
#include <memory>

#include "agent/runtime/clock.hpp"
#include "resources/common/executor.hpp"

namespace boost::asio {
class io_context;
}

namespace cierzo {

// The sizes of the thread pools. `pool_threads` matches the leader's limit of concurrent actions
// per host. Guest calls are short, but a guest that begins to hang blocks a thread for over ten
// seconds. Unresponsive guests and polls have one more thread each. Together these must stay below
// libvirtd's max_workers (20), or hanging guests could make it look dead. Images have one thread
// each for hashing, writing and reading. Of the threads for usage figures, at most two wait for
// libvirtd, which still leaves it a worker for the poll, and two for files.
inline constexpr unsigned pool_threads = 8, guest_threads = 8, fence_threads = 2, hook_threads = 2,
                          image_threads = 3, storage_threads = 4, console_threads = 4,
                          cloud_threads = 8, planning_threads = 3, snapshot_threads = 4,
                          notify_threads = 10, usage_threads = 5, login_threads = 4;

class AsioExecutor : public Executor {
 public:
  explicit AsioExecutor(boost::asio::io_context& io);
  ~AsioExecutor() override;  // Waits for the running calls.

  [[nodiscard]] Time now() const override;
  void post(std::function<void()> then) override;
  void after(Duration delay, std::function<void()> then) override;
  void offload(const Strand& strand, Duration deadline, std::function<void()> call,
               std::function<void(CallEnd)> done) override;

 private:
  struct State;
  std::unique_ptr<State> state_;
};

}  // namespace cierzo
