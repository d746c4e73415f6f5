// Keeps secrets out of the guest's output that is quoted in the status, which every user may read
// and which notifications repeat. Pure.
#pragma once
#include <string>
#include <string_view>

namespace cierzo {

// Removes the passwords that cloud-init generates and prints on the console.
[[nodiscard]] std::string remove_generated_passwords(std::string_view console);

// Replaces the words of the text that may be secrets of this user data with "***": those that it
// has on a line about a credential, and those that look like no ordinary word or name. The others
// stay, because they say which package or command has failed.
[[nodiscard]] std::string redact_user_data(std::string_view text, std::string_view user_data);

}  // namespace cierzo
