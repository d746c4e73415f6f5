// Removes the locks that interrupted jobs have left in a repository. restic recognizes the lock of
// a dead process only on that process's host, and elsewhere waits for 30 minutes. Main loop only.
#pragma once
#include <cstdint>
#include <set>
#include <string>

#include "agent/cluster/backup_records.hpp"
#include "agent/leader/jobs/round.hpp"

namespace cierzo {

class StaleLocks {
 public:
  // Lets each host of a job that has lately failed remove its own dead locks, once it is online.
  void remove(JobRound& round, const BackupRecords& records);

 private:
  std::set<std::string> finished_;  // The IDs of the tasks that have ended.
};

}  // namespace cierzo
