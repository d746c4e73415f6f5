// Turns the bytes of a user's file into text. Every reader of such a file uses this, so that a file
// from a Windows editor means the same as any other. Pure.
#pragma once

#include <expected>
#include <string>
#include <string_view>

#include "manifests/diagnostic.hpp"

namespace cierzo::manifests {

inline constexpr std::string_view byte_order_mark = "\xEF\xBB\xBF";

// Drops the byte order mark, and replaces CRLF with LF. A second call changes nothing.
[[nodiscard]] std::string plain_text(std::string_view bytes);

// Returns plain_text(), or an error unless that is UTF-8 without NUL. The error quotes nothing,
// because the file may be a secret.
[[nodiscard]] std::expected<std::string, Diagnostic> decode_text(std::string_view bytes,
                                                                 const std::string& file);

// Returns the position that follows `before`, which is the start of a decoded text.
[[nodiscard]] Position position_after(std::string_view before, const std::string& file);

// True if the name ends in `ending`, which is lowercase, in either case.
[[nodiscard]] bool has_ending(std::string_view file_name, std::string_view ending);

}  // namespace cierzo::manifests
