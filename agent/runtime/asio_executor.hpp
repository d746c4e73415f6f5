// The executor of agentd. Timers and results run on the main io_context. Blocking calls run on
// threads that are created on demand, within the limits of CallQueue.
#pragma once
#include <memory>

#include "agent/runtime/clock.hpp"
#include "agent/runtime/compute_lanes.hpp"
#include "resources/common/executor.hpp"

namespace boost::asio {
class io_context;
}

namespace cierzo {

class AsioExecutor : public Executor {
 public:
  explicit AsioExecutor(boost::asio::io_context& io);
  ~AsioExecutor() override;  // Waits for the running calls.

  [[nodiscard]] Time now() const override;
  void post(std::function<void()> then) override;
  void after(Duration delay, std::function<void()> then) override;
  void offload(const Strand& strand, Duration deadline, std::function<void()> call,
               std::function<void(CallEnd)> done) override;
  void compute(Lane lane, Duration limit, std::function<void()> work, ComputeDone done) override;
  // See ComputeLanes::is_exhausted().
  [[nodiscard]] bool is_exhausted() const { return lanes_.is_exhausted(); }

 private:
  struct State;
  std::unique_ptr<State> state_;
  ComputeLanes lanes_{*this};
};

}  // namespace cierzo
