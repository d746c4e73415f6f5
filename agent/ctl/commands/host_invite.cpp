// agentctl host invite [NAME]: prints a token with which one machine can join the site. The secret
// in it is made here and told to nobody: the site stores its public half. With --revoke it takes
// back what it has printed before.
#include "agent/config/host_keys.hpp"
#include "agent/ctl/api_client.hpp"
#include "agent/proto/token.hpp"

namespace cierzo::ctl {

namespace {

int take_back(const Options& options, Terminal& terminal) {
  api::InviteRequest request;
  request.name = options.host.name;
  request.revoke = true;
  auto answer =
      ask_view<api::InviteView>(options, "POST", "/v1/site/invite", api::to_json(request));
  if (const auto* refusal = std::get_if<Refusal>(&answer)) return fail(options, terminal, *refusal);
  const auto& view = std::get<api::InviteView>(answer);
  std::string text;
  for (const std::string& one : view.revoked) text += "taken back: a token " + one + "\n";
  print(options, terminal, view, text.empty() ? "no token was open\n" : text);
  return exit_done;
}

}  // namespace

int host_invite(const Options& options, Terminal& terminal) {
  if (options.revoke) return take_back(options, terminal);
  const KeyPair keys = generate_keys();
  const api::InviteRequest request{keys.public_key, options.host.name,
                                   static_cast<std::uint32_t>(options.valid_seconds)};
  auto answer =
      ask_view<api::InviteView>(options, "POST", "/v1/site/invite", api::to_json(request));
  if (const auto* refusal = std::get_if<Refusal>(&answer)) return fail(options, terminal, *refusal);
  const auto& view = std::get<api::InviteView>(answer);
  const Token token{keys.secret_key, options.host.name, view.members};
  const api::TokenView printed{encode_token(token), view.expires};
  print(options, terminal, printed, printed.token + "\n");
  terminal.err << "Good for one host until " << view.expires
               << ", and a secret until then. There, as root: agentctl host join\n";
  return exit_done;
}

}  // namespace cierzo::ctl
