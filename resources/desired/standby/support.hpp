// Says which instances can have a standby. The parser, `agentctl plan` and the planner share these
// rules. Pure. (docs/design/STANDBY.md)
#pragma once
#include <string>

#include "resources/model/instance.hpp"

namespace cierzo {

// Returns why `standby: true` is an error for this instance, and what to do; empty if it is none.
[[nodiscard]] std::string standby_conflict(const Instance& instance);

// Returns why the instance's kind of disk leaves it without a standby; empty if it does not. That
// is no error, because the leader chooses the kind, and one manifest must fit every cluster.
[[nodiscard]] std::string standby_storage_obstacle(const Instance& instance);

}  // namespace cierzo
