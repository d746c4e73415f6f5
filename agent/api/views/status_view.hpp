// Converts hosts, resources and plans to the rows of the API. Pure.
#pragma once
#include <set>
#include <string>
#include <vector>

#include "agent/leader/recent_history.hpp"
#include "agent/links/link_state.hpp"
#include "agent/proto/api.pb.h"
#include "monitor/inventory/inventory.hpp"
#include "monitor/status/status.hpp"
#include "resources/reconciler/plan.hpp"

namespace cierzo {

// Appends `text` to the reason of a host and updates its code. An empty text changes nothing.
void add_reason(api::HostRow& row, api::HostReason::Value code, const std::string& text);
void clear_reason(api::HostRow& row);

// Adds the reason that the hypervisor or the storage of a host fails with `error`.
void add_hypervisor_error(api::HostRow& row, const PollError& error);

// The advice for a host that has recovered the cluster although the cluster still runs.
// (rule 22: bootstrap and recovery)
[[nodiscard]] std::string rival_cluster(const std::string& host);

// `report` is the host's last report, or null. `hypervisor_error` says why there is no current one.
// `unreachable_for` is how long the host has been unreachable, or zero if that is unknown. `now` is
// in seconds since 1970, and matters only with a `history`.
[[nodiscard]] api::HostRow host_row(const HostFacts& host, bool voter, const Report* report,
                                    const PollError& hypervisor_error, Duration unreachable_for,
                                    const RecentHistory::Host& history = {}, std::int64_t now = 0);

// Adds the failovers and repairs to the rows of the resources.
void add_recent_history(const RecentHistory& history, api::StatusView& view);

// Adds the redundant links to the rows, with a reason for each failed or missing one.
void add_links(std::vector<api::HostRow>& rows, const HostLinks& links,
               const election::Members& members);

// Describes the progress or failure of an image copy. `from` is the name of the source host.
[[nodiscard]] std::string describe_copy(const ImageCopy& copy, const std::string& from);

// Returns what is wrong with a host's guest network; empty if nothing is.
[[nodiscard]] std::string describe_network(const NetworkState& state);

// Describes the undeclared VMs that the host keeps after a recovery. May be empty.
// (rule 22: bootstrap and recovery)
[[nodiscard]] std::string describe_kept_vms(HostId host, const std::set<Kept>& all);
// Names the other VMs of the host that no resource declares any more, and that have yet to stop.
// `declared` has the names of all instances, including the surplus ones.
[[nodiscard]] std::string describe_leftover_vms(const std::vector<Observed>& on_host,
                                                const std::set<InstanceName>& declared,
                                                const std::set<Kept>& kept);
[[nodiscard]] std::vector<api::ResourceRow> resource_rows(const std::vector<ResourceStatus>& status,
                                                          const std::vector<HostFacts>& hosts);

[[nodiscard]] api::ReplicationRow replication_row(const DiskRedundancy& disk,
                                                  const std::vector<HostFacts>& hosts);
// Compares a replica that the host has reported with the catalog's record.
[[nodiscard]] api::ReplicaState::Value replica_state(const ClusterState& cluster, HostId host,
                                                     const Replica& replica);

[[nodiscard]] api::PlanView plan_view(const Plan& plan, const std::vector<HostFacts>& hosts);

[[nodiscard]] api::DesiredState::Value desired_state(Ensure ensure);

// `plan` must be plan(cluster).
[[nodiscard]] std::vector<api::CloudRow> cloud_rows(const ClusterState& cluster, const Plan& plan);

// Describes the host's foreign disks and its HostInventory::unknown_files; empty if it has none.
[[nodiscard]] std::string describe_unknown_disks(HostId host, const std::set<Kept>& all,
                                                 std::vector<std::string> files);

}  // namespace cierzo
