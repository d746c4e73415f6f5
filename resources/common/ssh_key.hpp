// Finds the damage that copying does to an SSH key. Pure.
#pragma once
#include <string>
#include <string_view>

namespace cierzo {

// Returns an error unless a line of an authorized_keys file has a type and one whole key of that
// type, and otherwise an empty string. Options can precede them.
[[nodiscard]] std::string find_public_key_damage(std::string_view line);

// True if a private key in OpenSSH's format has all of its lines.
[[nodiscard]] bool is_whole_private_key(std::string_view text);

}  // namespace cierzo
