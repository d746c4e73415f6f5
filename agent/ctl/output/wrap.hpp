// Long texts on a narrow terminal. Pure.
#pragma once
#include <cstddef>
#include <string>
#include <string_view>

namespace cierzo::ctl {

// Broken between words so that no line is longer than `columns`, but for single words that are; 0:
// not broken at all. The first line begins with `first`, the others with as many spaces and two
// more. Ends with a newline.
[[nodiscard]] std::string folded(std::string_view first, std::string_view text,
                                 std::size_t columns);

}  // namespace cierzo::ctl
