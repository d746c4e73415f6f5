// The web page: one HTML document with inline style and script. It loads only the agent's live view
// (event_stream.hpp).
#pragma once
#include <string>

namespace cierzo {

inline constexpr const char* page_type = "text/html; charset=utf-8";

[[nodiscard]] const std::string& page();

// Returns the Content-Security-Policy, which allows only the page's own style and script.
[[nodiscard]] const std::string& page_policy();

}  // namespace cierzo
