// The dangers to data that neither the state nor the health of an instance shows: files that its
// next start would lack, and snapshots that are about to expire. Pure.
#pragma once
#include <cstdint>

#include "agent/proto/api.pb.h"
#include "resources/model/cluster_state.hpp"

namespace cierzo::api {

// Sets ResourceRow.data_problems. `now` is in seconds since 1970.
void add_data_problems(const ClusterState& cluster, std::int64_t now, StatusView& view);

}  // namespace cierzo::api
