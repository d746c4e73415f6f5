// The exception with which a driver reports a failure internally. It leaves the driver as an
// Outcome.
#pragma once
#include <exception>
#include <string>
#include <utility>

#include "resources/common/outcome.hpp"

namespace cierzo {

struct Refused {
  Outcome outcome;
};

[[noreturn]] inline void refuse(FailureKind kind, std::string text) {
  throw Refused{{kind, std::move(text)}};
}

[[noreturn]] inline void refuse(std::string text) { refuse(FailureKind::other, std::move(text)); }

inline void require_ok(Outcome outcome) {
  if (!outcome.ok()) throw Refused{std::move(outcome)};
}

// Runs `work` and converts its exceptions into an Outcome.
template <class Call>
Outcome guarded(Call work) {
  try {
    work();
    return {};
  } catch (const Refused& refused) {
    return refused.outcome;
  } catch (const std::exception& error) {
    return {FailureKind::other, error.what()};
  }
}

}  // namespace cierzo
