// Converts the timeline of a failover to its row of the API. Pure.
#pragma once
#include <string>

#include "agent/proto/api.pb.h"
#include "monitor/recovery/timeline.hpp"

namespace cierzo {

// `host` names the host or the hosts whose loss it describes.
[[nodiscard]] api::RecoveryRow recovery_row(const DesiredResource& desired, const std::string& host,
                                            const RecoveryTimeline& recovery);

}  // namespace cierzo
