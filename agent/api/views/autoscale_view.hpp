// Adds the state of autoscaling to the views of resources.
#pragma once

#include "agent/proto/api.pb.h"
#include "monitor/autoscale/role_status.hpp"

namespace cierzo {

enum class WithHistory { no, yes };

// Sets ScaleRow.autoscale for each role of the resources that has a status.
void add_autoscale_rows(const AutoscaleStatuses& statuses, WithHistory history,
                        google::protobuf::RepeatedPtrField<api::ResourceRow>& resources);

}  // namespace cierzo
