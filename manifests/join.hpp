// Joins the elements of a range into one string. Pure.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <utility>

namespace cierzo::manifests {

// `to_text` is a function or a member that gives the text of an element.
template <class Range, class ToText = std::identity>
[[nodiscard]] std::string join(const Range& range, std::string_view separator,
                               ToText to_text = {}) {
  std::string text;
  std::string_view before;
  for (const auto& element : range) {
    text += std::exchange(before, separator);
    text += std::invoke(to_text, element);
  }
  return text;
}

}  // namespace cierzo::manifests
