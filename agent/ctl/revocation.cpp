#include "agent/ctl/revocation.hpp"

#include "agent/ctl/wait.hpp"
#include "manifests/join.hpp"

namespace cierzo::ctl {

void confirm_revocation(Context& context, api::ApplyAnswer& answer) {
  Waiting waiting(context, std::chrono::seconds(5));
  std::string pending = "the hosts";
  do {
    // The client may have revoked its own token, and then gets no answer.
    const auto view = ask_view<api::ApiTokensView>(context, "GET", "/v1/tokens");
    const auto* tokens = std::get_if<api::ApiTokensView>(&view);
    if (tokens == nullptr) continue;
    if (tokens->pending_hosts().empty()) return;
    pending = manifests::join(tokens->pending_hosts(), ", ");
    waiting.overwrite("waiting for " + pending);
  } while (waiting.again());
  answer.add_warnings("the revocation is not confirmed by " + pending +
                      ", where old credentials may still show data and reach guests; see: agentctl "
                      "token list");
}

}  // namespace cierzo::ctl
