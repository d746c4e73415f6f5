// Checks a line of an authorized_keys file. Pure.
#pragma once
#include <string_view>

namespace cierzo {

inline constexpr const char* damaged_key_error =
    "has an SSH key that is cut off or damaged; copy its whole line again";

// True if the line has a type and a whole key of that type. Options can precede them.
[[nodiscard]] bool has_whole_ssh_key(std::string_view line);

}  // namespace cierzo
