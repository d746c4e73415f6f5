// Stops the agent without disturbing its VMs: asks the leader to record this host as stopped, so
// that nothing is failed over (rule 14: lost and stopped hosts), and gives up the leadership
// (rule 8: releasing a term). If no leader confirms the record within 3 s, the agent stops anyway
// and the guard stays armed. Main loop only.
#pragma once
#include "agent/api/router.hpp"
#include "agent/cluster/election_driver.hpp"
#include "agent/dependencies.hpp"
#include "agent/worker/worker.hpp"
#include "resources/common/executor.hpp"

namespace cierzo {

class GracefulStop {
 public:
  GracefulStop(Executor& executor, ElectionDriver& election, Worker& worker, api::Router& router,
               AgentProcess& process)
      : executor_(executor),
        election_(election),
        worker_(worker),
        router_(router),
        process_(process) {}

  // Begins the stop, which ends with AgentProcess::agent_stopped(). Further calls do nothing.
  void begin();
  // Returns whether begin() was called.
  [[nodiscard]] bool in_progress() const { return begun_; }

 private:
  void request_record(Time give_up);
  void finish(bool recorded);

  Executor& executor_;
  ElectionDriver& election_;
  Worker& worker_;
  api::Router& router_;
  AgentProcess& process_;
  bool begun_ = false, finished_ = false;
  bool outcome_unknown_ = false;  // The last request may have been stored.
};

}  // namespace cierzo
