#include "agent/api/openapi/conformance.hpp"

#include <fmt/core.h>

#include "agent/proto/json_schema.hpp"
#include "agent/runtime/log.hpp"

namespace cierzo::api {

bool matches_openapi(const Route& route, const ApiResponse& response) {
  const std::string_view body =
      response.status == 200 ? route.handler.response.name() : "ErrorView";
  return body.contains('/') || is_json_of(body, response.body);
}

Answer ResponseChecker::watch(const Call& call) {
  constexpr std::size_t bytes_max = 64 * 1024;
  return [this, route = call.target.route, answer = call.answer](ApiResponse response) {
    if (response.body.size() <= bytes_max && checked_.emplace(route, response.status).second &&
        !matches_openapi(*route, response)) {
      log::warning(
          fmt::format("response {} to {} {} differs from the OpenAPI document; report this unless "
                      "the hosts run different versions",
                      response.status, route->method, route->path));
    }
    answer(std::move(response));
  };
}

}  // namespace cierzo::api
