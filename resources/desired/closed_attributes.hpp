// Finds the settings that a limited token tries to change although they are closed to it. Pure.
// (docs/design/SECURITY.md, "Scope of a token")
#pragma once
#include <string>
#include <vector>

#include "resources/desired/references.hpp"

namespace cierzo {

// Returns a message for each closed setting that differs from the stored resource. A new resource
// may have the defaults, or the settings of a deleted one or of another one in the scope, which an
// undelete and a clone need. `requested` is the declaration before the leader has added to it.
[[nodiscard]] std::vector<std::string> find_closed_changes(const Resource& requested,
                                                           const TokenScope& scope);

}  // namespace cierzo
