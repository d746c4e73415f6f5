// The other side of join_listener.hpp: a host that has a token and no agent yet asks the cluster to
// let it in. Blocks; for agentctl.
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

// Listens where the host's agent will, asks one after the other of those whom the token names, and
// waits for the answer of one of them: that of the leader, or a refusal in the same form. 503: none
// could be asked, or none has answered; then it may be asked again with the same keys.
// `progress`: what is being done, for people.
[[nodiscard]] api::ApiResponse ask_to_join(const api::JoinToken& token,
                                           const api::JoinRequest& request,
                                           const std::string& listen, const KeyPair& own,
                                           const std::function<void(const std::string&)>& progress);

}  // namespace cierzo
