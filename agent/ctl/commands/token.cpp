// agentctl token create|list|revoke: manages the tokens of the HTTP API.
#include "agent/ctl/api_client.hpp"
#include "agent/ctl/guests/names.hpp"
#include "agent/ctl/output/format.hpp"
#include "agent/ctl/output/table.hpp"
#include "agent/ctl/revocation.hpp"
#include "agent/ctl/subcommand.hpp"
#include "manifests/join.hpp"

namespace cierzo::ctl {
namespace {

struct TokenOptions {
  std::string name, role = "reader";
  std::uint64_t seconds = std::uint64_t{365} * 24 * 3600;
  std::vector<std::string> resources;
};

// A token also covers the instances that its resource gets later, such as further seats of a lab.
// Only the name of a lone VM may therefore stand for its resource.
std::string resource_for_token(const Context& context, const std::string& name) {
  const Named named = look_up_name(context, name);
  if (named.instance.empty()) return named.resource;
  const api::StatusView status = get_leader_status(context);
  const api::ResourceRow* resource = find_named(status.resources(), named.resource);
  const api::InstanceRow* vm =
      resource ? find_named(resource->instances(), named.instance) : nullptr;
  if (vm && vm->has_display_name()) return named.resource;
  throw Refusal{exit_failed,
                named.instance + " is an instance of " + named.resource +
                    ", and a token covers all instances of a resource",
                "name the resource instead: " + named.resource};
}

int run_token_create(Context& context, const TokenOptions& options) {
  api::ApiTokenRequest request;
  request.set_name(options.name);
  request.set_role(options.role);
  request.set_ttl_seconds(api::to_number(options.seconds));
  for (const std::string& name : options.resources)
    request.add_resources(resource_for_token(context, name));
  const auto token = api_post<api::ApiTokenRow>(context, "/v1/tokens", request);
  print(context, token, token.secret() + "\n");
  context.err << "Token " << token.name() << " has the role " << token.role()
              << prefixed(" until ", token.expires_at())
              << ". Keep it secret. It cannot be shown again.\n";
  return exit_done;
}

int run_token_list(Context& context) {
  const auto view = api_get<api::ApiTokensView>(context, "/v1/tokens");
  if (!view.pending_hosts().empty())
    context.err << "warning: revoked tokens may still work, because this list is not confirmed by "
                << manifests::join(view.pending_hosts(), ", ") << "\n";
  std::vector<Row> rows;
  for (const api::ApiTokenRow& token : view.tokens()) {
    rows.push_back({{token.name()},
                    {token.role()},
                    {token.resources().empty() ? "all" : manifests::join(token.resources(), ",")},
                    {token.expired()              ? "expired"
                     : token.expires_at().empty() ? "never"
                                                  : token.expires_at()},
                    {token.created_by()}});
  }
  if (rows.empty()) {
    return print_answer(context, view,
                        "there are no tokens; create one with: agentctl token create NAME\n");
  }
  return print_answer(
      context, view,
      table({{"NAME"}, {"ROLE"}, {"RESOURCES"}, {"EXPIRES"}, {"CREATED BY"}}, rows, context.color));
}

int run_token_revoke(Context& context, const TokenOptions& options) {
  auto answer = value_or_throw(ask_view<api::ApplyAnswer>(
      context, "DELETE", "/v1/tokens/" + encode_path_segment(options.name)));
  confirm_revocation(context, answer);
  return print_answer(context, answer,
                      warning_lines(answer.warnings()) + "token " + options.name + " is revoked\n");
}

std::vector<Option> declare_token_name(TokenOptions& options) {
  return {Option("NAME", &options.name, "Name of the token, which the audit log shows").require()};
}

std::vector<Option> declare_token_create(TokenOptions& options) {
  return {declare_token_name(options).front(),
          Option("--role ROLE", &options.role, "reader, operator or admin")
              .accept({"reader", "operator", "admin"})
              .show_default("reader"),
          Option("--ttl TIME", &options.seconds, "Lifetime of the token, or off for no limit")
              .accept_time_or_off()
              .show_default("365d"),
          Option("--resource NAME", &options.resources, "Limit the token to this resource")};
}

const Registration token_group({.name = "token", .summary = "Create, list or revoke API tokens"});

const Registration token_create_subcommand(
    {.name = "token create",
     .summary = "Create a token for the HTTP API",
     .description = R"(
Prints the secret once. The cluster stores only its hash. The token is valid on
every host. An admin's token is equivalent to root on all of them.
)",
     .examples = {"agentctl token create prometheus",
                  "agentctl token create ci --role operator --ttl 90d --resource myweb"}},
    declare_token_create, run_token_create);

const Registration token_list_subcommand({.name = "token list",
                                          .summary = "List the tokens of the HTTP API",
                                          .examples = {"agentctl token list"}},
                                         run_token_list);

const Registration token_revoke_subcommand({.name = "token revoke",
                                            .summary = "Revoke a token of the HTTP API",
                                            .examples = {"agentctl token revoke ci"}},
                                           declare_token_name, run_token_revoke);

}  // namespace
}  // namespace cierzo::ctl
