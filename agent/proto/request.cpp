#include "agent/proto/request.hpp"

#include <utility>

#include "agent/proto/api.pb.h"
#include "agent/proto/json.hpp"

namespace cierzo::api {

std::string role_name(Role role) {
  constexpr const char* names[] = {"none", "seat", "reader", "operator", "admin"};
  return names[static_cast<int>(role)];
}

Role role_named(const std::string& name) {
  for (const Role role : {Role::seat, Role::reader, Role::operating, Role::admin}) {
    if (role_name(role) == name) return role;
  }
  return Role::none;
}

ApiResponse failure(int status, const std::string& error, const std::string& hint,
                    const std::vector<std::string>& errors) {
  ErrorView view;
  view.set_error(error);
  append(*view.mutable_errors(), errors);
  view.set_hint(hint);
  return {status, to_json(view)};
}

ApiResponse usage(const std::string& error, const std::string& hint) {
  return failure(400, error, hint);
}

ApiResponse not_found(const std::string& error, const std::string& hint) {
  return failure(404, error, hint);
}

ApiResponse refused(const std::string& error, std::vector<std::string> errors,
                    const std::string& hint) {
  return failure(409, error, hint, std::move(errors));
}

ApiResponse no_leader(const std::string& why) {
  return failure(
      status_unavailable, "no leader: " + why,
      "try again when the cluster has quorum; to find the missing voters, run: agentctl hosts");
}

ApiResponse outcome_unknown(const std::string& why) {
  return failure(status_outcome_unknown, why + "; the request may or may not have taken effect",
                 "check the result with: agentctl status");
}

}  // namespace cierzo::api
