// Finds the problems of a cluster and the advice for each. Pure.
#pragma once
#include <string>
#include <vector>

#include "agent/proto/api.pb.h"

namespace cierzo::ctl {

struct Problem {
  std::string text;  // "myweb-server-1 failed on node2: start failed 3 times: ..."
  std::string hint;  // The advice. Empty if there is none or if `text` includes it.
};

// Returns the problems of hosts first. Instances with the same state and reason form one problem.
// Work in progress is not a problem.
[[nodiscard]] std::vector<Problem> find_problems(const api::StatusView& view);

[[nodiscard]] bool has_problem(const api::InstanceRow& instance, const api::ResourceRow& resource);

}  // namespace cierzo::ctl
