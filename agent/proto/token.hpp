// The text that `agentctl host invite` prints and `agentctl host join` takes. Pure.
#pragma once
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "agent/proto/views.hpp"

namespace cierzo {

// Whoever has it may bring one host into the site. Never logged, never stored by an agent.
struct Token {
  std::string secret_key;               // Of the invitation. (agent/cluster/join_tokens.hpp)
  std::string name;                     // That the new host must have; empty: any.
  std::vector<api::MemberRow> members;  // Whom to ask, by address and key.
};

// One word of letters, digits, '-' and '_', with a digest of itself: "cierzo1_...".
[[nodiscard]] std::string encode_token(const Token& token);
// None: `error` says what is wrong with it, without quoting it. Blanks around it do not count.
[[nodiscard]] std::optional<Token> decode_token(std::string_view text, std::string& error);

struct Invitation {
  std::int64_t expires = 0;  // Seconds since 1970, by the wall clocks of the site's hosts.
  std::string name;          // That the host must have; empty: any.
  std::string key;           // Of the machine that has taken it; empty: none yet.
  bool done = false;         // That machine was let in. Kept, so that it can be told again.
  bool operator==(const Invitation&) const = default;
};

[[nodiscard]] std::string encode_invitation(const Invitation& invitation);
[[nodiscard]] std::optional<Invitation> decode_invitation(std::string_view bytes);

}  // namespace cierzo
