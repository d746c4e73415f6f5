// Finds the problems of a cluster and the advice for each. Pure.
#pragma once
#include <string>
#include <vector>

#include "agent/proto/api.pb.h"
#include "monitor/notifications/problem.hpp"

namespace cierzo::problems {

using notify::Problem;

// Returns the problems of hosts first. Instances with the same state and reason form one problem.
// Work in progress is not a problem. Every problem has a subject, so that it can be sent.
[[nodiscard]] std::vector<Problem> find_problems(const api::StatusView& view);

// Returns the problems, and what else notifications must know about the cluster.
[[nodiscard]] notify::Observation observe(const api::StatusView& view);

// Fills StatusView.problems from the rest of the view.
void add_problem_rows(api::StatusView& view);

// Returns true if the health checks of the instance are failing or flapping.
[[nodiscard]] bool is_unhealthy(const api::InstanceRow& instance);

[[nodiscard]] bool has_problem(const api::InstanceRow& instance, const api::ResourceRow& resource);

// The advice for a VM that would wait for `host confirm-lost` because of late writes.
inline constexpr const char* manual_failover_advice =
    "for an automatic failover, configure fence agents, or use NFSv4 with its default options";

// Returns "a, b", or "a, b, c, d, e and 3 more".
[[nodiscard]] std::string abbreviate_names(const std::vector<std::string>& names);

}  // namespace cierzo::problems
