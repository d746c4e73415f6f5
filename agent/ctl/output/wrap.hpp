// Wraps long text for a narrow terminal. Pure.
#pragma once
#include <cstddef>
#include <string>
#include <string_view>

namespace cierzo::ctl {

// Breaks `text` between words into lines of at most `columns`, or not at all if that is zero. Long
// words are not split. The first line starts with `first`, and the others are indented by its width
// plus `hang`. The result ends with a newline.
[[nodiscard]] std::string wrap_text(std::string_view first, std::string_view text,
                                    std::size_t columns, std::size_t hang = 2);

}  // namespace cierzo::ctl
