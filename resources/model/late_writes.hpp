// Decides whether the writes that a killed VM had in flight can reach its disk after a failover.
// Such a VM fails over only after confirmed fencing. Pure. (rule 14: lost and stopped hosts)
#pragma once
#include <string>

#include "resources/model/cluster_state.hpp"

namespace cierzo {

// Returns the source of an external disk of the instance that does not exclude late writes, or an
// empty string. The report of any host counts, so the result does not depend on where the VM runs.
[[nodiscard]] std::string find_late_write_source(const ClusterState& cluster,
                                                 const Instance& instance);

// Returns that source if the lost host may still write to it, or else an empty string. Without a
// report from the host, the disk record says whether the VM may have run there.
[[nodiscard]] std::string find_late_write_source(const ClusterState& cluster,
                                                 const Instance& instance, const HostView& lost);

// Brings DiskRecord::late_writes up to date with the hosts' reports.
void record_late_writes(const ClusterState& cluster, const Instance& instance, DiskRecord& record);

}  // namespace cierzo
