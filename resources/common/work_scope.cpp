#include "resources/common/work_scope.hpp"

#include <exception>
#include <utility>

namespace cierzo {
namespace {

thread_local const WorkScope* volatile innermost_scope = nullptr;  // Signal handlers read it.
thread_local InternalError unwound_scope;  // The first scope that the current exception has left.

}  // namespace

const char* to_string(WorkKind kind) {
  constexpr const char* names[] = {"front",  "handler",    "expansion", "planning",
                                   "driver", "quarantine", "controller"};
  return names[static_cast<int>(kind)];
}

WorkScope::WorkScope(Entered, WorkKind kind, std::string_view subject)
    : kind_(kind), subject_(subject), outer_(current()), exceptions_(std::uncaught_exceptions()) {
  __atomic_signal_fence(__ATOMIC_RELEASE);
  innermost_scope = this;
  if (exceptions_ == 0) unwound_scope.subject.clear();
}

// The delegation makes the destructor run even if the hook throws.
WorkScope::WorkScope(WorkKind kind, std::string_view subject)
    : WorkScope(Entered{}, kind, subject) {
  if (on_entry != nullptr) on_entry(*this);
}

WorkScope::~WorkScope() {
  innermost_scope = outer_;
  const int exceptions = std::uncaught_exceptions();
  if (exceptions == 0) unwound_scope.subject.clear();
  if (exceptions <= exceptions_ || !unwound_scope.subject.empty()) return;
  unwound_scope.kind = kind_;
  unwound_scope.subject = subject_;
}

const WorkScope* WorkScope::current() { return innermost_scope; }

std::optional<InternalError> catch_internal_error(const std::function<void()>& work) {
  unwound_scope = {};
  try {
    work();
    return std::nullopt;
  } catch (const std::exception& error) {
    unwound_scope.text = std::string("exception: ") + error.what();
  } catch (...) {
    unwound_scope.text = "an unknown exception";
  }
  return std::exchange(unwound_scope, {});
}

}  // namespace cierzo
