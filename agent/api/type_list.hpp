// Lists the types in the configured directories for `agentctl type list`.
#pragma once
#include <string>
#include <vector>

namespace cierzo {

namespace api {
class TypesView;
}  // namespace api

// Reads the directories on each call, so that new types appear at once. A later directory overrides
// an earlier one. An invalid type is listed with its error as the summary.
[[nodiscard]] api::TypesView types_view(const std::vector<std::string>& directories);

}  // namespace cierzo
