// agentctl host invite [NAME]: prints a token with which one host can join the cluster. The secret
// key in the token is generated here, and the cluster stores only the public key. --revoke revokes
// unused tokens.
#include "agent/config/host_keys.hpp"
#include "agent/ctl/api_client.hpp"
#include "agent/ctl/subcommand.hpp"
#include "agent/proto/token.hpp"

namespace cierzo::ctl {
namespace {

struct InviteOptions {
  std::string name;
  std::chrono::seconds validity{3600};
  bool revoke = false;
};

int revoke_tokens(Context& context, const InviteOptions& options) {
  api::InviteRequest request;
  request.set_name(options.name);
  request.set_revoke(true);
  const auto view = api_post<api::InviteView>(context, "/v1/cluster/invite", request);
  std::string text;
  for (const std::string& one : view.revoked()) text += "taken back: a token " + one + "\n";
  print(context, view, text.empty() ? "no token was open\n" : text);
  return exit_done;
}

int run_host_invite(Context& context, const InviteOptions& options) {
  if (options.revoke) return revoke_tokens(context, options);
  const KeyPair keys = generate_keys();
  api::InviteRequest request;
  request.set_key(keys.public_key);
  request.set_name(options.name);
  request.set_seconds(static_cast<std::uint32_t>(options.validity.count()));
  const auto view = api_post<api::InviteView>(context, "/v1/cluster/invite", request);
  api::JoinToken token;
  token.set_secret_key(keys.secret_key);
  token.set_name(options.name);
  *token.mutable_members() = view.members();
  api::TokenView printed;
  printed.set_token(encode_token(token));
  printed.set_expires(view.expires());
  print(context, printed, printed.token() + "\n");
  context.err << "Good for one host until " << view.expires()
              << ", and a secret until then. There, as root: agentctl host join\n";
  return exit_done;
}

std::vector<Option> declare_host_invite(InviteOptions& options) {
  return {Option("NAME", &options.name, "that the machine must have"),
          Option("--ttl TIME", &options.validity, "how long it is good for, with s, m or h")
              .accept_time("smh")
              .accept_range(1, 7 * 24 * 3600)
              .show_default("1h"),
          Option("--revoke", &options.revoke,
                 "take back tokens that no machine has used; with NAME only those for it")};
}

const Registration host_invite_subcommand(
    {50, "host invite", "print a token with which one machine can join the cluster",
     "agentctl host invite node2 --ttl 15m"},
    declare_host_invite, run_host_invite);

}  // namespace
}  // namespace cierzo::ctl
