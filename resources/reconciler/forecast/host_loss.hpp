// Answers "what if these hosts fail now?" by running the planner on an assumed state. The N+1
// state, `plan --assume-lost`, `recover_within` and drills all use this forecast, so predictions
// follow the same rules as real failovers. It assumes that the quorum remains
// (quorum_forecast.hpp), and that every action succeeds. Pure.
// (docs/design/CAPACITY.md, "The forecast")
#pragma once
#include <map>
#include <set>
#include <string>
#include <vector>

#include "resources/model/cluster_state.hpp"
#include "resources/scheduler/plan_scope.hpp"

namespace cierzo {

struct Plan;

// What the loss of hosts would do to one instance.
struct LossEffect {
  enum class Kind {
    restart,      // It restarts elsewhere with its data.
    replace,      // It restarts elsewhere with a new disk.
    no_host,      // No host can take it.
    unavailable,  // All current copies of its disk are on lost hosts.
    degraded,     // It keeps its disk and loses the replica.
    blocked,      // Something else keeps it down, such as a maintenance or a missing fence agent.
  };
  InstanceName instance;
  std::string host;  // Where it runs or has its disk now.
  Kind kind = Kind::restart;
  std::string to{};  // The host or the cloud where it restarts; empty if it does not.
  std::string reason{};
  // The VM keeps running when its host's lease expires, or its late writes may still arrive.
  // (rule 14: lost and stopped hosts)
  bool needs_power_fencing = false;
  bool uses_standby = false;  // Its standby takes over in place of a boot.
  // Mass-failure protection suspends its failover. The other members say what happens once an
  // administrator has confirmed the loss. (rule 19: mass-failure protection)
  bool awaits_confirmation = false;
};

class LossForecast {
 public:
  // `with_fence_agent` has the hosts whose power the leader can cut.
  explicit LossForecast(ClusterState cluster, std::set<HostId> with_fence_agent = {});
  LossForecast(const LossForecast&) = delete;
  LossForecast& operator=(const LossForecast&) = delete;

  // Returns what the simultaneous loss of these hosts would do to the affected instances, by name.
  // A stopped instance counts only if it would lose data. The result lasts as long as this object.
  [[nodiscard]] const std::vector<LossEffect>& predict(const std::set<HostId>& lost);
  // True if predict() may be called for these hosts: its result is cached, or this object has not
  // used up its budget of work. A caller that tries many losses must report the remaining ones as
  // unknown.
  [[nodiscard]] bool can_afford(const std::set<HostId>& lost) const;

 private:
  // Where an instance is before any loss.
  struct Location {
    const DesiredResource* desired = nullptr;
    const Instance* instance = nullptr;
    HostId host;  // It runs, starts or has its disk there. Zero if there is no such host.
    ReplicationRecord replication;
    bool is_wanted = false;   // It is to run.
    bool has_vm = false;      // A host that is not lost has or may have its VM.
    bool is_pending = false;  // True if it is about to need capacity, whichever host fails.
    std::vector<std::pair<HostId, PromotionReserve::Entry>> reserved;  // For its replicas.
  };
  struct Failover {
    const Location* location = nullptr;
    LossEffect effect;
  };

  void locate_instances();
  void run_planner(const std::set<HostId>& lost, const PlanScope& scope,
                   std::vector<Failover>& failovers);
  void explain_outage(const Plan& last, Failover& failover) const;
  [[nodiscard]] std::string describe_missing_disk(const Location& location) const;
  void add_quarantined(const std::set<HostId>& lost, std::vector<LossEffect>& effects) const;
  [[nodiscard]] std::string host_name(HostId id) const;

  ClusterState cluster_;  // Its `desired` has only the resources of the last prediction.
  const std::set<HostId> with_fence_agent_;
  std::vector<DesiredResource> all_desired_;
  std::vector<Location> locations_;  // In the order of `all_desired_`.
  // The resources that can decide where an instance of another resource starts.
  std::set<const DesiredResource*> influential_;
  Incarnation newest_;
  std::size_t work_ = 0;  // The budget used: how many reports and hosts the plans have examined.
  std::map<std::set<HostId>, std::vector<LossEffect>> predicted_;
};

}  // namespace cierzo
