// Finds the suggestion for "did you mean" messages.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace cierzo::manifests {

// Counts the insertions, deletions, replacements and adjacent swaps between two words (optimal
// string alignment). It compares bytes and takes a.size() * b.size() steps.
[[nodiscard]] std::size_t edit_distance(std::string_view a, std::string_view b);

// Returns the first of the closest names in `known`, ignoring case. Returns none if that needs more
// than one edit and more than a third of the name's length.
[[nodiscard]] std::optional<std::string> nearest(std::string_view name,
                                                 const std::vector<std::string>& known);

// Returns "did you mean 'NEAREST'?", or `otherwise` if no name is near.
[[nodiscard]] inline std::string did_you_mean(std::string_view name,
                                              const std::vector<std::string>& known,
                                              const std::string& otherwise = {}) {
  const auto near = nearest(name, known);
  return near ? "did you mean '" + *near + "'?" : otherwise;
}

}  // namespace cierzo::manifests
