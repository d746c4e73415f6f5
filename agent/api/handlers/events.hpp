// The events of the log as API rows.
#pragma once

#include <string>

#include "agent/api/call.hpp"
#include "agent/proto/api.pb.h"

namespace cierzo::api {

// Returns the events that match the call's `after` and `since`, oldest first. Unless `about` is
// empty, they are only those about that host, resource or instance.
[[nodiscard]] EventsView list_events(const Call& call, const std::string& about);

}  // namespace cierzo::api
