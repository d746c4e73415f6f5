// An in-memory cluster that performs a plan's actions at once. The planner's scenarios and property
// tests run on it.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "resources/reconciler/plan.hpp"

namespace cierzo::test {

// A database, servers, and a balancer that subscribes to them. All have start, stop and a check.
std::shared_ptr<const Type> shop_type();
// One stateful role, `store`, with a start script and a health check.
std::shared_ptr<const Type> vault_type();
// One role, `app`, with a start script, a health check and `max_attempts: 2`.
std::shared_ptr<const Type> frail_type();
// A head, and nodes that join it, drain and leave.
std::shared_ptr<const Type> farm_type();
// A board without scripts of its own, and guests that join it.
std::shared_ptr<const Type> bell_type();
// A source that publishes a port and a token, a listener that subscribes to it, and a bystander.
std::shared_ptr<const Type> talk_type();
// Has no scripts. The role `app` starts after the stateful role `nas`.
std::shared_ptr<const Type> appliances_type();
// One role, `vm`, without any script.
std::shared_ptr<const Type> plain_type();

// Sets the readiness that a host derives when a guest begins or ceases to take commands.
inline void set_answers(Observed& vm, bool answers) {
  vm.readiness = answers                     ? Readiness::ready
                 : vm.network_digest.empty() ? Readiness::booting
                                             : Readiness::unresponsive;
}

class FakeCluster {
 public:
  HostView& add_host(const std::string& name, std::uint64_t memory_mib, int cpus);
  // Replaces the resource of that name.
  void declare(std::shared_ptr<const Resource> resource, std::shared_ptr<const Type> type);
  void forget(const std::string& resource);
  // Replaces the text of the type's start script or health check.
  void retype(const std::string& resource, const std::map<std::string, std::string>& texts);
  // Scales the roles like `agentctl scale`. Returns the errors, one per line.
  std::string scale(const std::string& resource, const std::map<std::string, std::string>& roles);
  void forget_counts(const std::string& instance, const std::string& host);

  [[nodiscard]] ClusterState cluster() const;  // Includes the last reports of unreachable hosts.
  HostView& host(const std::string& name);
  Observed& copy(const std::string& instance,
                 const std::string& host);  // Creates the entry if it is missing.
  [[nodiscard]] const Observed* find(const std::string& instance, HostId host) const;
  void erase(const std::string& instance, const std::string& host);
  [[nodiscard]] std::string host_name(HostId id) const;

  void perform(const Action& action);
  void store(const Plan& plan);  // Stores the plan's changes of the catalog.
  void store(const DiskRecord& record);
  void reboot_guest(Observed& copy);
  void heal();  // Makes all failing health checks pass.

  Time now = std::chrono::hours(1);
  std::vector<InFlight> in_flight;
  std::set<ResourceName> unreadable;
  std::map<CircuitBreakerKey, CircuitBreaker> breakers;
  std::map<InstanceName, DiskRecord> disk_records;
  std::optional<Recovered> recovered;
  std::set<ResourceName> backing_up;
  std::map<InstanceName, ScrubRecord> scrubs;
  std::map<InstanceName, std::uint64_t> expired_slow_replicas;
  std::shared_ptr<const SnapshotCatalog> snapshots;
  bool lacks_records = false;
  std::map<std::string, Time> images_awaited;
  double mass_failure_share = 0.5;
  bool maintenance = false;
  int starts_max = 0, host_starts_max = 0;
  std::optional<int> reserve;
  std::optional<Move> move;
  std::optional<FullOutage> outage;
  std::map<RoleKey, Outputs> published;  // The outputs that each start script publishes.
  std::set<std::pair<std::string, std::string>> broken_starts;  // (instance, host)
  // (instance, role), where the role can also be "join", "leave" or "migration"
  std::set<std::pair<std::string, std::string>> broken_scripts;
  std::set<std::pair<std::string, std::string>> unhealthy;  // (instance, role) whose check fails
  bool guests_boot_at_once = true;
  bool copies_take_time = false;         // The scenario sets the progress of transfers and syncs.
  std::uint64_t term = 1, sequence = 0;  // The last incarnation.

 private:
  void start(const StartVm& work, HostId on);
  void stop(const InstanceName& name, const StopVm& work, HostId on);
  void run(const InstanceName& name, const RunScript& work, HostId on);
  void migrate(Observed& copy, const MigrateVm& work);
  void replicate(const InstanceName& name, const Replicate& work, HostView& host);
  void run_member_script(Observed& copy, const RunScript& work) const;
  [[nodiscard]] std::uint64_t memory_used(HostId id) const;
  Observed* present(const InstanceName& name, HostId on);

  std::vector<HostView> hosts_;
  std::map<std::string, DesiredResource> desired_;
  std::map<std::pair<std::string, std::uint32_t>, Observed> copies_;
  std::map<std::string, std::uint64_t> memory_;  // By instance, in KiB.
  std::set<InstanceName> pooled_;                // The instances with a disk in the Ceph pool.
};

}  // namespace cierzo::test
