// Draws a resource: its roles in start order, and their instances with host and state. Pure.
#pragma once
#include <string>

#include "agent/ctl/output/format.hpp"
#include "agent/proto/api.pb.h"

namespace cierzo::ctl {

// Returns a drawing for the terminal, with one row per level of start dependencies.
[[nodiscard]] std::string draw(const api::DescribeView& view, const Style& style);

// Returns a graph in the DOT language of Graphviz.
[[nodiscard]] std::string to_dot(const api::DescribeView& view);

}  // namespace cierzo::ctl
