// Injects exceptions into WorkScopes for as long as it exists.
#pragma once
#include <algorithm>
#include <stdexcept>
#include <string>
#include <vector>

#include "resources/common/work_scope.hpp"

namespace cierzo::test {

class ThrowingScopes {
 public:
  ~ThrowingScopes() { WorkScope::on_entry = nullptr; }

  // Each scope is "KIND/SUBJECT", such as "planning/shop".
  void set(std::vector<std::string> scopes) {
    scopes_ = std::move(scopes);
    WorkScope::on_entry = [](const WorkScope& scope) {
      const std::string name = to_string(scope.kind()) + ("/" + std::string(scope.subject()));
      if (std::ranges::count(scopes_, name) > 0) throw std::logic_error("injected bug");
    };
  }

 private:
  static inline std::vector<std::string> scopes_;
};

}  // namespace cierzo::test
