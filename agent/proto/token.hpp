// The text that `agentctl host invite` prints and `agentctl host join` takes. Pure.
#pragma once
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace cierzo {

namespace api {
class JoinToken;
}

// One word of letters, digits, '-' and '_', with a digest of itself: "cierzo1_...".
[[nodiscard]] std::string encode_token(const api::JoinToken& token);
// None: `error` says what is wrong with it, without quoting it. Blanks around it do not count.
[[nodiscard]] std::optional<api::JoinToken> decode_token(std::string_view text, std::string& error);

struct Invitation {
  std::int64_t expires = 0;  // Seconds since 1970, by the wall clocks of the cluster's hosts.
  std::string name;          // That the host must have; empty: any.
  std::string key;           // Of the machine that has taken it; empty: none yet.
  bool done = false;         // That machine was let in. Kept, so that it can be told again.
  bool operator==(const Invitation&) const = default;
};

[[nodiscard]] std::string encode_invitation(const Invitation& invitation);
[[nodiscard]] std::optional<Invitation> decode_invitation(std::string_view bytes);

}  // namespace cierzo
