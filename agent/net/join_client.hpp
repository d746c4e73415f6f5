// The client for join_listener.hpp: agentctl uses it to join a host to a cluster with a join token.
// It blocks.
#pragma once
#include <functional>
#include <string>

#include "agent/config/host_keys.hpp"
#include "agent/proto/request.hpp"
#include "agent/proto/token.hpp"

namespace cierzo {

namespace api {
class JoinRequest;
}  // namespace api

// Listens on the future agent's address and asks the token's members in turn. Returns the leader's
// reply, or a failure in the same form. Status 503 means that no member answered; the request may
// then be repeated with the same keys. `progress` receives lines for the user.
[[nodiscard]] api::ApiResponse ask_to_join(const api::JoinToken& token,
                                           const api::JoinRequest& request,
                                           const std::string& listen, const KeyPair& own,
                                           const std::function<void(const std::string&)>& progress);

}  // namespace cierzo
