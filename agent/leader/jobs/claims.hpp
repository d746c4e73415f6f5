// Ties a job to the resource that it was created for, and says which VMs wait for its disks. Pure.
// (rule 39: life cycle of jobs)
#pragma once
#include <string>
#include <vector>

#include "agent/cluster/catalog_view.hpp"
#include "agent/proto/jobs/records.hpp"

namespace cierzo {

// The lowest format level at which Job.claim is stored, and a job can be shown as `canceled`.
inline constexpr std::uint32_t job_claims_level = 2;

// Returns `known` with what the catalog adds to it. A claim only grows.
[[nodiscard]] jobs::Claim extend_claim(jobs::Claim known, const jobs::Job& job,
                                       const Desired& desired);

// Returns the resource of that name, even a quarantined one. Returns null if it is deleted, or if
// it is a later one than that of the claim.
[[nodiscard]] const DesiredResource* find_claimed(const jobs::Claim& claim,
                                                  const std::string& resource,
                                                  const Desired& desired);

// Returns why the job cannot go on if something that it needs was deleted, or else an empty string.
[[nodiscard]] std::string why_claim_is_void(const jobs::Claim& claim, const jobs::Job& job,
                                            const Desired& desired);

// False if the instance's next start would be on an empty disk.
[[nodiscard]] bool has_data(const InstanceName& name, const Desired& desired,
                            const std::vector<Observed>& observed);

// True if an instance was stopped under this name by a job that gave it no data, and not by a user.
[[nodiscard]] bool is_stopped_without_data(const std::string& stopped_by);

// Returns the changes that go with the end of a job. A held stateful instance that has got no data
// stays stopped, so that no periodic apply starts it empty. A later restore lifts that stop.
// `job` is the record with its parts, before its end.
[[nodiscard]] std::vector<election::CatalogChange> release_held_instances(
    const jobs::Claim& claim, const jobs::Job& job, bool has_succeeded, const Desired& desired,
    const std::vector<Observed>& observed);

}  // namespace cierzo
