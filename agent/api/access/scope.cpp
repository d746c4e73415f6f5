#include "agent/api/access/scope.hpp"

#include <algorithm>

#include "agent/api/access/seats.hpp"
#include "agent/leader/jobs/coordinator.hpp"
#include "manifests/join.hpp"

namespace cierzo::api {
namespace {

constexpr std::string_view routes_for_any_scope[] = {
    "/v1/status", "/v1/apply",  "/v1/version",   "/v1/health",       "/health",
    "/v1/types",  page_path,    "/v1/manifests", "/v1/openapi.json", "/v1/manifest.schema.json",
    "/v1/usage",  "/v1/session"};

bool has_instance_in_scope(const Call& call, const Leader& leader, const InstanceName& name) {
  return std::ranges::any_of(leader.desired().resources(), [&](const auto& entry) {
    return is_in_scope(call.request.identity, entry.first.value) &&
           find_instance_or_surplus(entry.second, name);
  });
}

// A token can follow the jobs that it may begin.
bool has_job_in_scope(const Call& call, const Leader& leader) {
  const jobs::Job* job = find_value(leader.jobs().records(), call.target.name);
  if (job && job->has_request())
    return has_instance_in_scope(call, leader, {job->request().instance()});
  return job && is_snapshot_job(*job) && is_in_scope(call.request.identity, job->resource());
}

}  // namespace

bool is_in_scope(const Identity& identity, const std::string& resource) {
  return identity.resources.empty() || std::ranges::count(identity.resources, resource) > 0;
}

std::optional<ApiResponse> refuse_outside_scope(const Call& call, const Leader* leader) {
  const Identity& identity = call.request.identity;
  if (identity.role == Role::seat) return refuse_outside_seat(call, leader);
  const std::string_view path = call.target.route->path;
  if (identity.resources.empty() || std::ranges::count(routes_for_any_scope, path) > 0 ||
      (path.find("{resource}") != path.npos && is_in_scope(identity, call.target.name)) ||
      (path == "/v1/jobs/{job}" && leader && has_job_in_scope(call, *leader)) ||
      (path.find("{instance}") != path.npos && leader &&
       has_instance_in_scope(call, *leader, {call.target.name}))) {
    return std::nullopt;
  }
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
