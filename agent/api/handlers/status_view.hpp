// Pictures of the site for people and scripts, made from what the agent knows. Pure.
#pragma once
#include <set>
#include <string>
#include <vector>

#include "agent/proto/api.pb.h"
#include "monitor/inventory/inventory.hpp"
#include "monitor/status/status.hpp"
#include "resources/reconciler/plan.hpp"

namespace cierzo {

// Appends `text` to the reason of a host and updates its code. An empty text changes nothing.
void add_reason(api::HostRow& row, api::HostReason::Value code, const std::string& text);
void clear_reason(api::HostRow& row);

// Adds the reason that the hypervisor or the storage of a host fails with `error`.
void add_hypervisor_error(api::HostRow& row, const std::string& error);

// The advice for a host that has recovered the cluster although the cluster still runs. (rule 22)
[[nodiscard]] std::string rival_cluster(const std::string& host);

// One row for a host. `report`: its last inventory, or null. `hypervisor_error`: why there is none,
// or none of now. `silent`: for how long it has not been heard; zero: not known.
[[nodiscard]] api::HostRow host_row(const HostFacts& host, bool voter, const Report* report,
                                    const std::string& hypervisor_error, Duration silent);

// "copying web.qcow2 from node1, 45 % of 1.2 GiB", or why that has failed. `from` is its name.
[[nodiscard]] std::string copying(const ImageCopy& copy, const std::string& from);

// What that host keeps though nothing declares it; empty: nothing. (rule 22)
[[nodiscard]] std::string kept_on(HostId host, const std::set<Kept>& all);
[[nodiscard]] std::vector<api::ResourceRow> resource_rows(const std::vector<ResourceStatus>& status,
                                                          const std::vector<HostFacts>& hosts);

// Returns a response to a change with the outcome "accepted" and no rows.
[[nodiscard]] api::ApplyAnswer accepted_answer();
[[nodiscard]] api::ChangeRow change_row(const std::string& name, const std::string& change);
// Returns the accepted response to a single change.
[[nodiscard]] api::ApplyAnswer accepted_answer(const std::string& name, const std::string& change);

[[nodiscard]] api::PlanView plan_view(const Plan& plan, const std::vector<HostFacts>& hosts);

[[nodiscard]] std::string to_string(const Incarnation& incarnation);  // "counter.owner.sequence"
[[nodiscard]] std::string to_string(HostState state);
[[nodiscard]] std::string to_string(Ensure ensure);

}  // namespace cierzo
