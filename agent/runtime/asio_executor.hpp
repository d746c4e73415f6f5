// The executor of the real agent: timers and results on the main io_context, blocking calls on
// small pools, ordered within a strand.
#pragma once
#include <memory>

#include "agent/runtime/clock.hpp"
#include "resources/common/executor.hpp"

namespace boost::asio {
class io_context;
}

namespace cierzo {

// For calls to the hypervisor: as many as the leader orders of a host at a time. For guests that
// answer: no call lasts, but one that begins to hang keeps a thread for ten seconds and more, until
// it is known not to answer. There is one thread more for those, and one for surveys. All these are
// fewer than libvirtd's own (max_workers, 20), or guests that hang could make it look dead. Images:
// to get to know them, to write, to read for others.
inline constexpr unsigned pool_threads = 8, guest_threads = 8, fence_threads = 2, hook_threads = 2,
                          image_threads = 3, storage_threads = 4;

class AsioExecutor : public Executor {
 public:
  explicit AsioExecutor(boost::asio::io_context& io);
  ~AsioExecutor() override;  // Waits for the calls under way.

  [[nodiscard]] Time now() const override;
  void post(std::function<void()> then) override;
  void after(Duration delay, std::function<void()> then) override;
  void offload(const std::string& strand, Duration deadline, std::function<void()> call,
               std::function<void(bool in_time)> done) override;

 private:
  struct State;
  std::unique_ptr<State> state_;
};

}  // namespace cierzo
