// A resource as a picture: its roles in the order in which they start, their instances, where these
// are and how they are. Pure.
#pragma once
#include <string>

#include "agent/ctl/output/format.hpp"
#include "agent/proto/api.pb.h"

namespace cierzo::ctl {

// For a terminal: a level for each step of the start.
[[nodiscard]] std::string draw(const api::DescribeView& view, const Look& look);

// For graphviz: agentctl graph myweb --output dot | dot -Tsvg >myweb.svg
[[nodiscard]] std::string to_dot(const api::DescribeView& view);

}  // namespace cierzo::ctl
