// What is wrong with a site, and what to do about it: the first thing that an administrator wants
// to know. Pure.
#pragma once
#include <string>
#include <vector>

#include "agent/proto/api.pb.h"

namespace cierzo::ctl {

struct Problem {
  std::string what;  // "myweb-server-1 failed on node2: start failed 3 times: ..."
  std::string next;  // What to do; empty: nothing, or `what` says it.
};

// Hosts first. What has the same reason is one trouble. What is merely under way is none.
[[nodiscard]] std::vector<Problem> troubles(const api::StatusView& view);

[[nodiscard]] bool is_wrong(const api::InstanceRow& instance, const api::ResourceRow& resource);

}  // namespace cierzo::ctl
