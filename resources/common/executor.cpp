#include "resources/common/executor.hpp"

namespace cierzo {

void Executor::compute(Lane lane, Duration limit, std::function<void()> work, ComputeDone done) {
  const auto error = std::make_shared<std::optional<InternalError>>();
  offload(
      {Pool::planning, "planning " + std::to_string(static_cast<int>(lane))}, limit,
      [error, work = std::move(work)] { *error = catch_internal_error(work); },
      [error, done = std::move(done)](CallEnd end) {
        done(end == CallEnd::returned
                 ? *error
                 : InternalError{InternalError::Cause::limit, "no result in time"});
      });
}

void offload_call(Executor& executor, const Strand& strand, Duration deadline,
                  const std::string& timeout_text, std::function<Outcome()> call,
                  std::function<void(Outcome)> done) {
  const auto outcome = std::make_shared<Outcome>();
  executor.offload(
      strand, deadline, [outcome, call = std::move(call)] { *outcome = call(); },
      [outcome, timeout_text, done = std::move(done)](CallEnd end) {
        if (end == CallEnd::returned) return done(std::move(*outcome));
        if (end == CallEnd::overdue) return done({FailureKind::timeout, timeout_text});
        done({FailureKind::timeout, "internal error; see the log of agentd on the host"});
      });
}

}  // namespace cierzo
