// The page that shows the cluster in a browser: one document with its style and script inside,
// which loads nothing but the agent's live view (event_stream.hpp).
#pragma once
#include <string>

namespace cierzo {

inline constexpr const char* page_type = "text/html; charset=utf-8";

[[nodiscard]] const std::string& page();

// For Content-Security-Policy: only that style and that script run, whatever a name may hold.
[[nodiscard]] const std::string& page_policy();

}  // namespace cierzo
