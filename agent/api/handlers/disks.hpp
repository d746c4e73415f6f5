// The parts of `agentctl disk` that need nothing of Requests. Main loop only.
#pragma once
#include <string>

#include "agent/proto/api.pb.h"
#include "agent/proto/routes.hpp"
#include "agent/worker/storage_monitor.hpp"
#include "resources/model/cluster_state.hpp"

namespace cierzo {

// The retained disks of all hosts, as far as they have reported to this leader.
[[nodiscard]] api::DisksView list_retained_disks(const ClusterState& cluster);

// Answers the DiskRequest of a purge that the leader has sent on to this host.
void purge_here(StorageMonitor& storage, const std::string& body, const api::Answer& answer);

}  // namespace cierzo
