// The backups of resources, as the API shows them. Main loop only.
#pragma once

#include <cstdint>
#include <string>

#include "agent/cluster/backup_records.hpp"
#include "agent/leader/leader.hpp"
#include "agent/proto/api.pb.h"

namespace cierzo::api {

// Sets ResourceRow.backup. `now` is in seconds since 1970.
void add_backup_summaries(const Leader& leader, std::int64_t now,
                          google::protobuf::RepeatedPtrField<ResourceRow>& resources);

// Returns a warning if the resource's policy names a repository that was not added, or else
// nothing.
[[nodiscard]] std::string missing_repository(const BackupRecords& records,
                                             const Resource& resource);

// Returns why the cluster's format level cannot store the resource's policy, or an empty string.
[[nodiscard]] std::string why_policy_needs_upgrade(const election::Catalog& catalog,
                                                   const Resource& resource);

// Returns "3 h old" or "5 days old".
[[nodiscard]] std::string describe_age(double seconds);

}  // namespace cierzo::api
