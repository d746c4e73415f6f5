// Performs the steps of replication on this host, and follows the copies that it sends (rule 25:
// disk replication). Main loop only.
#pragma once
#include <functional>
#include <set>
#include <vector>

#include "agent/runtime/lifetime.hpp"
#include "agent/worker/report_trigger.hpp"
#include "resources/common/executor.hpp"
#include "resources/providers/compute.hpp"
#include "resources/providers/replication.hpp"

namespace cierzo {

class Replicator {
 public:
  // Without a driver, every step fails.
  Replicator(Executor& executor, Replication* driver, ReportTrigger& owner)
      : executor_(executor), driver_(driver), owner_(owner) {}
  Replicator(const Replicator&) = delete;
  Replicator& operator=(const Replicator&) = delete;

  // `done` is called exactly once, unless this object is destroyed first.
  void perform(const InstanceName& name, const ResourceName& resource, const Replicate& step,
               std::function<void(Outcome)> done);

  // Keeps the link of this VM up to date in later polls. Call it after each poll, for each VM whose
  // process the guard has not stopped.
  void track_progress(const PolledVm& vm);
  // Keeps the progress of the replicas that this host is preparing up to date.
  void track_progress(const std::vector<Replica>& replicas);

 private:
  void call_driver(const InstanceName& name, const ResourceName& resource, const Replicate& step,
                   std::function<void(Outcome)> done);

  void clear_replicated_bits_of_disks(const InstanceName& name, const ResourceName& resource);

  Executor& executor_;
  Replication* const driver_;
  ReportTrigger& owner_;
  std::set<InstanceName> refreshing_, shrinking_;
  bool awaits_replicas_ = false;
  Lifetime lifetime_;
};

}  // namespace cierzo
