// The requests of `agentctl token`.
#include <algorithm>

#include "agent/api/handlers/changes.hpp"
#include "agent/api/route_table.hpp"
#include "agent/worker/storage_monitor.hpp"
#include "resources/common/digest.hpp"

namespace cierzo::api {
namespace {

constexpr std::size_t api_tokens_max = 256, token_resources_max = 64;
constexpr double default_token_seconds = 365.0 * 24 * 3600,
                 token_seconds_max = 100 * default_token_seconds;

ApiTokenRow token_row(const ApiToken& token, std::int64_t now) {
  ApiTokenRow row;
  row.set_name(token.name);
  row.set_role(token.role);
  append(*row.mutable_resources(), token.resources);
  if (token.expires_at != 0) row.set_expires_at(format_wall_time(token.expires_at));
  row.set_expired(token.has_expired(now));
  row.set_created_at(format_wall_time(token.created_at));
  row.set_created_by(token.created_by);
  return row;
}

std::vector<FieldError> find_token_errors(const ApiTokenRequest& request) {
  std::vector<FieldError> errors;
  const Role role = role_named(request.role());
  if (!is_name(request.name()))
    errors.push_back({"name", "must be at most 63 letters, digits, dots, hyphens and underscores"});
  if (role < Role::reader) errors.push_back({"role", "must be reader, operator or admin"});
  if (request.ttl_seconds() != 0 &&
      !(request.ttl_seconds() >= 1 && request.ttl_seconds() <= token_seconds_max))
    errors.push_back(
        {"ttl_seconds", "the lifetime must be from 1 s to 100 years, or 0 for no limit"});
  if (role == Role::admin && !request.resources().empty())
    errors.push_back({"resources", "an admin can become root, so its token cannot be limited"});
  if (static_cast<std::size_t>(request.resources_size()) > token_resources_max)
    errors.push_back({"resources", "must be at most 64 names"});
  if (!std::ranges::all_of(request.resources(), is_name))
    errors.push_back(
        {"resources", "each must be the name of one resource; for several, repeat --resource"});
  return errors;
}

}  // namespace

void list_tokens(const Call& call, Leader& leader) {
  ApiTokensView view;
  for (const ApiToken& token : leader.tokens())
    *view.add_tokens() = token_row(token, leader.wall_seconds());
  for (const HostFacts& host : call.cluster.hosts()) {
    if (!leader.has_shared_state(host.id)) view.add_pending_hosts(host.name);
  }
  call.reply(view);
}

void create_token(const Call& call, Leader& leader, const ApiTokenRequest& request) {
  if (const auto errors = find_token_errors(request); !errors.empty())
    return call.answer(invalid_fields(errors));
  if (std::ranges::count(leader.tokens(), request.name(), &ApiToken::name) > 0) {
    const FieldError error{"name", "token " + request.name() + " already exists"};
    return call.answer(invalid_fields({error}, "choose another name, or revoke that token", 409));
  }
  if (leader.tokens().size() >= api_tokens_max)
    return call.answer(refused("there are too many tokens", {}, "see: agentctl token list"));
  const std::string secret = "cierzo_" + call.host.random_secret();
  const std::int64_t now = leader.wall_seconds();
  const auto seconds = static_cast<std::int64_t>(request.has_ttl_seconds() ? request.ttl_seconds()
                                                                           : default_token_seconds);
  const ApiToken token{request.name(),
                       request.role(),
                       sha256(secret),
                       {request.resources().begin(), request.resources().end()},
                       seconds == 0 ? 0 : now + seconds,
                       now,
                       call.request.user};
  ApiTokenRow row = token_row(token, now);
  row.set_secret(secret);
  store_changes(call, {{api_token_prefix + token.name, encode_api_token(token)}}, to_json(row));
}

void revoke_token(const Call& call, Leader& /*leader*/) {
  const std::string& name = call.target.name;
  if (!call.cluster.committed().entries.contains(api_token_prefix + name))
    return call.answer(not_found("there is no token " + name, "see: agentctl token list"));
  store_changes(call, {{api_token_prefix + name, std::nullopt}},
                to_json(accepted_answer(name, ChangeKind::removed)));
}

}  // namespace cierzo::api
