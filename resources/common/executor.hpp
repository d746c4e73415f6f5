// The interface through which the worker runs timers and blocking calls. The agent implements it
// with an io_context and thread pools. Tests use virtual time.
#pragma once
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "resources/common/ids.hpp"
#include "resources/common/outcome.hpp"
#include "resources/common/work_scope.hpp"

namespace cierzo {

// A strand's name selects its thread pool, so that a hanging call only blocks calls of its own
// kind. There are pools for the hypervisor poll, responsive guests, unresponsive guests, fence
// agents, hooks ("hook ..."), images ("images ..."), external disks ("storage ..."), snapshots
// ("snapshot ..."), notifications ("notify ..."), usage figures ("usage ..."), passwords
// ("login ...") and clouds ("cloud ..."). Any other name selects the pool for hypervisor calls.
inline constexpr const char* poll_strand = "poll";
[[nodiscard]] inline std::string guest_strand(const InstanceName& name) {
  return "guest " + name.value;
}
[[nodiscard]] inline std::string unresponsive_guest_strand(const InstanceName& name) {
  return "silent " + name.value;
}

// The queues of Executor::compute(), each with a thread of its own. A reader's work thus delays no
// change, and no request delays a failover.
enum class Lane { convergence, jobs, status, preview, change };
using ComputeDone = std::function<void(const std::optional<InternalError>&)>;

class Executor {
 public:
  Executor() = default;
  Executor(const Executor&) = delete;
  Executor& operator=(const Executor&) = delete;
  virtual ~Executor() = default;

  // Reads the monotonic clock; see Time.
  [[nodiscard]] virtual Time now() const = 0;

  // Runs `then` on the main loop, after everything that was posted earlier. Thread-safe.
  virtual void post(std::function<void()> then) = 0;

  // Runs `then` on the main loop after at least `delay`.
  virtual void after(Duration delay, std::function<void()> then) = 0;

  // Runs `call` in a thread pool after the earlier calls of its strand. Then calls `done` once on
  // the main loop: with true if the call returned, or false if `deadline` passed first. A call that
  // has not started by its deadline never starts. An overdue call keeps running and blocks its
  // strand, and the state of its subject is unknown until it returns.
  virtual void offload(const std::string& strand, Duration deadline, std::function<void()> call,
                       std::function<void(bool in_time)> done) = 0;

  // Runs pure `work` on another thread, after the earlier work of its lane. It may use only what it
  // owns, and must take no lock and write no log. Then calls `done` once on the main loop, with the
  // error if the work has thrown, crashed or run for longer than `limit`; its results must not be
  // used then. Work that has waited for `limit` never begins. The default catches only exceptions.
  virtual void compute(Lane lane, Duration limit, std::function<void()> work, ComputeDone done);
};

// Offloads a call that has a result. `done` receives none if the deadline passed.
template <class Result, class Call>
void offload(Executor& executor, const std::string& strand, Duration deadline, Call call,
             std::function<void(std::optional<Result>)> done) {
  // Shared, because an overdue call still writes its result after `done` has run.
  auto slot = std::make_shared<std::optional<Result>>();
  executor.offload(
      strand, deadline, [slot, call = std::move(call)]() mutable { *slot = call(); },
      [slot, done = std::move(done)](bool in_time) {
        done(in_time ? std::move(*slot) : std::optional<Result>());
      });
}

// Offloads a driver's call. If the deadline passes, `done` receives a `timeout` with that text.
inline void offload_call(Executor& executor, const std::string& strand, Duration deadline,
                         const std::string& timeout_text, std::function<Outcome()> call,
                         std::function<void(Outcome)> done) {
  offload<Outcome>(executor, strand, deadline, std::move(call),
                   [timeout_text, done = std::move(done)](const std::optional<Outcome>& outcome) {
                     done(outcome.value_or(Outcome{FailureKind::timeout, timeout_text}));
                   });
}

}  // namespace cierzo
