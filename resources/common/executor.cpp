#include "resources/common/executor.hpp"

namespace cierzo {

void Executor::compute(Lane lane, Duration limit, std::function<void()> work, ComputeDone done) {
  const auto error = std::make_shared<std::optional<InternalError>>();
  offload(
      "planning " + std::to_string(static_cast<int>(lane)), limit,
      [error, work = std::move(work)] { *error = catch_internal_error(work); },
      [error, done = std::move(done)](bool in_time) {
        done(in_time ? *error : InternalError{InternalError::Cause::limit, "no result in time"});
      });
}

}  // namespace cierzo
