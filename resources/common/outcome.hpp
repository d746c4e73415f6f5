// The result of a driver call. External failures are returned as values, not thrown.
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
  frozen,   // The guest's file systems are frozen, so it runs no command.
  unfit,    // The disk is damaged or outdated.
  damaged,  // A backup or its repository is damaged.
  locked,   // Another process, perhaps on another host, has locked an external disk.
  other
};

struct Outcome {
  FailureKind kind = FailureKind::none;
  std::string text;  // For display only. Code must branch on `kind`.
  [[nodiscard]] bool ok() const { return kind == FailureKind::none; }
};

}  // namespace cierzo
