// What a student may do. The session has a proof of the lab card, which the leader compares with
// the stored labs at every request. Access therefore ends with the seat. (docs/design/SECURITY.md)
#pragma once
#include <optional>
#include <string>

#include "agent/api/route.hpp"

namespace cierzo::api {

// Returns the Identity::token of a seat. It does not reveal the password. Pure.
[[nodiscard]] std::string seat_proof(const std::string& user, const std::string& password);

// True for the routes of a higher role that a seat may use for its own VMs. Pure.
[[nodiscard]] bool is_console_route(const Route& route);

// Returns the response that refuses a call of a seat: status 401 if the seat is gone, and 403 for
// anything but its session and its own consoles. `leader` may be null. Main loop only.
[[nodiscard]] std::optional<ApiResponse> refuse_outside_seat(const Call& call,
                                                             const Leader* leader);

}  // namespace cierzo::api
