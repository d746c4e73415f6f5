// The parts of `agentctl disk` that need nothing of Requests. Main loop only.
#pragma once
#include <string>

#include "agent/api/disk_views.hpp"
#include "agent/api/request.hpp"
#include "agent/storage/watch.hpp"
#include "resources/world.hpp"

namespace cierzo {

// The retained disks of all hosts, as far as they have reported to this leader.
[[nodiscard]] api::DisksView list_retained_disks(const World& world);

// Answers the DiskRequest of a purge that the leader has sent on to this host.
void purge_here(StorageWatch& storage, const std::string& body, const api::Answer& answer);

}  // namespace cierzo
