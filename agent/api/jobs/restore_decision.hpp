// Decides a request to restore a backup, in a child process. Pure.
#pragma once
#include <set>
#include <string>

#include "agent/api/handlers/admission.hpp"
#include "agent/api/handlers/composer.hpp"
#include "agent/cluster/backup_records.hpp"

namespace cierzo::api {

// What the child process needs to decide a restore. Whoever can write to the repository has chosen
// the declaration, so the agent itself never expands it.
struct RestoreInput {
  BackupRequest request;
  jobs::Status found;  // The status lists one backup.
  BackupAnswer rows;   // The rows of the backup in `found`.
  jobs::Job job;       // Without what follows from the backup.
  bool has_job;        // An earlier request has stored it.
  ClusterState cluster;
  std::set<std::string> repositories;
  OperatorAllowances allowed;
  Role role;
  std::int64_t now;
  ClusterAddresses addresses;
  BackupRecords backups;
  std::string seed;  // Random, for the IDs of the fetched disks.
};

// Returns the refusal, or a BackupAnswer. Verdict::next is then the job. If the answer is
// `pending`, the resource does not exist, and Verdict::next is the JSON that declares it as
// stopped.
[[nodiscard]] Verdict decide_restore(const RestoreInput& input);

// Admits that declaration, and adds the job to the same write, so that no start comes between them.
// (rule 39.3: held VMs)
[[nodiscard]] Verdict declare_and_restore(RestoreInput input, const std::string& declaration,
                                          const AdmissionState& state,
                                          const JudgeDeclarations& judge);

}  // namespace cierzo::api
