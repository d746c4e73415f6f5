// All that the leader knows of one resource, instance or host, for whoever wants to know why it is
// as it is. From the same world as its plan. Pure.
#pragma once
#include <string>
#include <variant>
#include <vector>

#include "agent/proto/api.pb.h"
#include "monitor/status/status.hpp"
#include "resources/reconciler/plan.hpp"

namespace cierzo {

struct Subject {
  const std::string& name;
  const ClusterState& cluster;
  const std::vector<ResourceStatus>& status;
  const std::vector<api::ResourceRow>& resources;  // Of `status`.
  const std::vector<api::HostRow>& hosts;
};

struct UnknownSubject {
  std::string next;  // What may have been meant.
};

// Without events. A name that is a resource's and a host's is taken for the resource's.
[[nodiscard]] std::variant<api::DescribeView, UnknownSubject> describe(const Subject& subject);

}  // namespace cierzo
