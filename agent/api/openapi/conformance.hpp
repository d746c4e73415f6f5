// Compares real responses with the OpenAPI document, so that every test of a route also tests its
// description. (docs/design/API.md)
#pragma once

#include <set>
#include <utility>

#include "agent/api/call.hpp"

namespace cierzo::api {

// Returns whether the body is the message that the document names for this route and status. A body
// that the document describes only by its media type always is. Pure.
[[nodiscard]] bool matches_openapi(const Route& route, const ApiResponse& response);

// Checks the first response of at most 64 KiB for each route and status, and logs a mismatch. Main
// loop only.
class ResponseChecker {
 public:
  // Returns the call's Answer with the check added. This object must outlive it.
  [[nodiscard]] Answer watch(const Call& call);

 private:
  std::set<std::pair<const Route*, int>> checked_;
};

}  // namespace cierzo::api
