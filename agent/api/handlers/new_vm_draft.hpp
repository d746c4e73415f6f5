// Turns the request of `agentctl create` and of the form New VM into a manifest. All of their
// defaults are here. The manifest's parser and its admission check the values. Pure.
#pragma once
#include <vector>

#include "agent/proto/api.pb.h"
#include "agent/proto/request.hpp"
#include "resources/model/cluster_state.hpp"
#include "resources/model/network/network.hpp"

namespace cierzo::api {

struct NewVmDraft {
  NewVmAnswer answer;  // Without `plan` and `changes`. It is void if there are errors.
  std::vector<FieldError> errors;
};

// `existing` is the resource that already has the name, or null. It keeps its address.
[[nodiscard]] NewVmDraft draft_new_vm(const NewVmRequest& request, const ClusterState& cluster,
                                      const ClusterAddresses& addresses,
                                      const DesiredResource* existing);

}  // namespace cierzo::api
