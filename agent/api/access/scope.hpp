// The limit of a token to some resources. Main loop only.
#pragma once
#include <optional>
#include <string>

#include "agent/api/call.hpp"

namespace cierzo::api {

[[nodiscard]] bool is_in_scope(const Identity& identity, const std::string& resource);

// Returns the response that refuses the call. A limited token may use only the routes that name one
// of its resources or their instances, and the few whose handlers call is_in_scope(). `leader` may
// be null. A seat has the rule of seats.hpp instead.
[[nodiscard]] std::optional<ApiResponse> refuse_outside_scope(const Call& call,
                                                              const Leader* leader);

// On the leader: completes the identity from the catalog's token, which the host that received the
// request may not know to be revoked yet. Returns the response if the token is no longer valid.
[[nodiscard]] std::optional<ApiResponse> confirm_token(Call& call, const Leader& leader);

}  // namespace cierzo::api
