// The bodies of each route's request and response, for the OpenAPI document. Pure.
#pragma once

#include <span>
#include <string>
#include <string_view>

namespace cierzo::api {

// A body is the name of a message of api.proto, a media type, or empty if there is none.
struct RouteBodies {
  std::string_view route;  // The method and the path, as in the route table.
  std::string_view request, response;

  // Returns the message of every response whose status is not 200.
  [[nodiscard]] std::string_view error() const {
    return request == "ManifestRequest" ? "ManifestErrorView" : "ErrorView";
  }
};

[[nodiscard]] std::span<const RouteBodies> route_bodies();

// Returns the OpenAPI 3.1 document of all routes, as JSON.
[[nodiscard]] std::string openapi_document();

}  // namespace cierzo::api
