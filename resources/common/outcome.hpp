// How a call to what the agent stands on has ended, as a value: the world's refusals are no
// exceptions.
#pragma once
#include <string>

namespace cierzo {

enum class FailureKind {
  none,
  not_found,
  already_exists,
  no_capacity,
  timeout,
  unreachable,
  other
};

struct Outcome {
  FailureKind kind = FailureKind::none;
  std::string text;  // For people. Never branch on it.
  [[nodiscard]] bool ok() const { return kind == FailureKind::none; }
};

}  // namespace cierzo
