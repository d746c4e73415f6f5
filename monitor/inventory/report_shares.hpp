// Keeps the guests of one resource from filling their host's report. Pure.
// (docs/design/CONTAINMENT.md, "Shared messages")
#pragma once
#include <cstddef>

#include "monitor/inventory/report.hpp"

namespace cierzo {

// The bytes that each field counts as, so that a share of a message's size also limits its fields.
inline constexpr std::size_t field_weight = 16;
// The room for what all guests of a host say about themselves, and for the errors of their VMs.
inline constexpr std::size_t guest_facts_bytes_max = 2 * 1024 * 1024;

// Leaves out the facts of the resources that have the most, until the others fit. Their guests are
// then reported as before their first probe, so the leader knows nothing about their roles. All
// that the host knows itself stays, such as a VM's existence, state and replica links. Only its
// errors are shortened.
void limit_guest_facts(Report& report);

}  // namespace cierzo
