#include "agent/api/access/scope.hpp"

#include <algorithm>

#include "agent/api/access/seats.hpp"
#include "agent/leader/jobs/coordinator.hpp"
#include "manifests/join.hpp"

namespace cierzo::api {
namespace {

bool has_instance_in_scope(const Call& call, const Leader& leader, const InstanceName& name) {
  return std::ranges::any_of(leader.desired().declared(), [&](const auto& entry) {
    return is_in_scope(call.request.identity, entry.first.value) &&
           find_instance_or_surplus(entry.second, name);
  });
}

// A token can follow the jobs that it may begin.
bool has_job_in_scope(const Call& call, const Leader& leader) {
  const jobs::Job* job = find_value(leader.jobs().records(), call.target.name);
  if (job && job->has_request())
    return has_instance_in_scope(call, leader, {job->request().instance()});
  return job &&
         (job->has_snapshot() || job->has_clone() || job->has_rehearsal() || job->has_drill()) &&
         is_in_scope(call.request.identity, job->resource());
}

bool has_target_in_scope(const Call& call, const Leader* leader) {
  switch (call.target.route->scope) {
    case Scope::cluster:
      break;
    case Scope::any:
      return true;
    case Scope::resource:
      return is_in_scope(call.request.identity, call.target.name);
    case Scope::instance:
    case Scope::console:
      return leader && has_instance_in_scope(call, *leader, {call.target.name});
    case Scope::job:
      return leader && has_job_in_scope(call, *leader);
  }
  return false;
}

}  // namespace

bool is_in_scope(const Identity& identity, const std::string& resource) {
  return identity.resources.empty() || std::ranges::count(identity.resources, resource) > 0;
}

std::optional<ApiResponse> refuse_outside_scope(const Call& call, const Leader* leader) {
  const Identity& identity = call.request.identity;
  if (identity.role == Role::seat) return refuse_outside_seat(call, leader);
  if (identity.resources.empty() || has_target_in_scope(call, leader)) return std::nullopt;
  return failure(403,
                 "this token may not " + call.request.method + " " + call.request.target +
                     ": it is limited to " + manifests::join(identity.resources, ", "),
                 "use another token");
}

std::optional<ApiResponse> confirm_token(Call& call, const Leader& leader) {
  Identity& identity = call.request.identity;
  if (identity.token.empty() || identity.role == Role::seat) return std::nullopt;
  const auto token = std::ranges::find(leader.tokens(), identity.token, &ApiToken::sha256);
  if (token == leader.tokens().end() || token->has_expired(leader.wall_seconds()))
    return failure(401, "the token has expired or was revoked", "see: agentctl token list");
  identity.resources = token->resources;
  return std::nullopt;
}

}  // namespace cierzo::api
