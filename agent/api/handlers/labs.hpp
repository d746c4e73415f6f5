// What other handlers do for labs. Pure.
#pragma once
#include <cstdint>
#include <string>
#include <vector>

#include "agent/cluster/catalog_view.hpp"
#include "agent/proto/api.pb.h"
#include "agent/proto/declarations.hpp"

namespace cierzo::api {

// Gives the seats of the requested labs the addresses that they already have, and makes an expired
// lab stay stopped. `now` is in seconds since 1970.
void admit_labs(Declarations& request, const Desired& desired, std::int64_t now,
                std::vector<std::string>& errors, std::vector<std::string>& warnings);

// Adds a warning for each requested lab that does not fit. `cluster` includes the request.
void add_seat_warnings(const ClusterState& cluster, const std::vector<DesiredResource>& requested,
                       std::vector<std::string>& warnings);

// Adds a row for each requested lab or, without a request, for every lab.
void add_lab_capacity(const ClusterState& cluster, const std::vector<DesiredResource>& requested,
                      PlanView& view);

// Returns the VMs of a seat, or none if the lab has no such seat.
[[nodiscard]] std::vector<SeatVm> seat_vms(const DesiredResource& lab, const std::string& user);

}  // namespace cierzo::api
