// The interfaces through which the API reads the cluster and acts on this host. Changes to the
// catalog go through CatalogWriter. ApiBackend implements both interfaces. Main loop only.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "agent/cluster/catalog_writer.hpp"
#include "agent/config/config.hpp"
#include "agent/leader/leader.hpp"
#include "agent/links/address_tester.hpp"
#include "agent/proto/messages.hpp"
#include "agent/proto/request.hpp"
#include "election/node.hpp"
#include "monitor/events/event_log.hpp"
#include "monitor/status/status.hpp"
#include "resources/cloud/driver.hpp"
#include "resources/common/executor.hpp"
#include "resources/common/outcome.hpp"
#include "resources/model/network/network.hpp"

namespace cierzo {
class UsageService;
}
namespace cierzo::doctor {
class Service;
}
namespace cierzo::notify {
class HostNotifier;
}

namespace cierzo::api {

class ConsoleRequest;
class Containment;
class ExecRequest;
class HostRow;
class LogsRequest;
struct Logins;

// The cluster as this host knows it now.
class ClusterView {
 public:
  virtual ~ClusterView() = default;

  // Returns the leader if this host leads and may act, or else null. Do not keep the pointer.
  [[nodiscard]] virtual Leader* active_leader() const = 0;
  // Returns the term of the current leader, on whichever host it is.
  [[nodiscard]] virtual std::optional<Term> leader_term() const = 0;
  // Returns the newest heartbeat from a leader on another host.
  [[nodiscard]] virtual std::optional<election::HeartbeatStamp> last_heartbeat() const = 0;
  // Returns whether a forwarded change may still begin: this host leads in the term that it names,
  // and the heartbeat that it names is recent enough. (rule 10: leader lease check)
  [[nodiscard]] virtual bool is_in_time(const Forward& forward) const = 0;
  // Explains why there is no leader, such as which voters are missing. (rule 21: no quorum)
  [[nodiscard]] virtual std::string explain_no_leader() const = 0;

  [[nodiscard]] virtual const election::Catalog& committed() const = 0;
  // Returns the size of all keys and values of committed().
  [[nodiscard]] virtual std::size_t catalog_bytes() const = 0;
  // Returns the format level as this host knows it, or 0. (rule 38: format levels)
  [[nodiscard]] virtual std::uint32_t format_level() const = 0;
  // These functions return the timing and the members that are in force.
  [[nodiscard]] virtual election::Timing timing() const = 0;
  [[nodiscard]] virtual const election::Members& members() const = 0;
  [[nodiscard]] virtual election::NetworkMaintenanceStatus network_maintenance() const = 0;

  [[nodiscard]] virtual std::vector<HostFacts> hosts() const = 0;
  [[nodiscard]] virtual std::vector<HostRow> host_rows() const = 0;
  // Returns the ID of the current run of a host's agent, or an empty string if it is unknown.
  [[nodiscard]] virtual std::string agent_run(HostId host) const = 0;
  // Returns the ID of the boot in which a host last answered, or an empty string if it is unknown.
  [[nodiscard]] virtual std::string boot_id(HostId host) const = 0;
  // Returns the guest networks and the addresses that the hosts occupy.
  [[nodiscard]] virtual ClusterAddresses addresses() const = 0;
  // Returns work for another thread, which computes the status by this host's own report and its
  // copy of the catalog. (rule 21: no quorum)
  [[nodiscard]] virtual std::function<std::vector<ResourceStatus>()> local_status() const = 0;
  // Returns the status at the last plan, or null unless this host leads.
  [[nodiscard]] virtual std::shared_ptr<const std::vector<ResourceStatus>> last_status() const = 0;
};

// Why a host is unhealthy, and what to do. `what` is empty for a healthy host.
struct HostProblem {
  std::string what{}, next{};
};

// This host and its agent.
class LocalHost {
 public:
  virtual ~LocalHost() = default;

  [[nodiscard]] virtual const Config& config() const = 0;
  [[nodiscard]] virtual HostProblem problem() const = 0;
  // Returns the text of /metrics, except for what follows from ClusterView::last_status().
  [[nodiscard]] virtual std::string metrics() const = 0;
  // Returns the seconds since 1970.
  [[nodiscard]] virtual std::int64_t wall_seconds() const = 0;
  // These functions return values that never repeat and cannot be guessed.
  [[nodiscard]] virtual std::string random_id() = 0;
  [[nodiscard]] virtual std::string random_secret() = 0;

  // Returns the drivers for clouds. They live as long as the agent.
  [[nodiscard]] virtual CloudDrivers cloud_drivers() const = 0;

  // Tests the new addresses of a member from the online hosts; see AddressTester.
  virtual void test_addresses(const election::Member& changed,
                              std::function<void(AddressVerdict)> done) = 0;

  // Makes the agent use the key in its key file. Returns an error, or an empty string.
  [[nodiscard]] virtual std::string reload_key() = 0;
  // Returns the public key that the agent uses.
  [[nodiscard]] virtual std::string key() const = 0;

  // See Migrator::cancel_for_shutdown().
  virtual void cancel_migrations() = 0;

  // See TaskRunner::offer_input().
  virtual void feed_task(const std::string& id, std::uint64_t number, std::string piece,
                         std::function<void(bool)> done) = 0;
  // See RunningTask::poll_answer().
  [[nodiscard]] virtual std::optional<std::string> ask_task(const std::string& id,
                                                            const std::string& question) = 0;
  // See RunningTask::take_result().
  [[nodiscard]] virtual std::optional<std::string> take_task_result(const std::string& id,
                                                                    std::uint64_t number) = 0;

  // Gives up the leadership in favor of another voter.
  virtual void hand_over(HostId successor) = 0;
  // Recovery of the cluster from the catalog that this host has stored.
  // (rule 22: bootstrap and recovery)
  [[nodiscard]] virtual const election::Catalog& stored_catalog() const = 0;
  [[nodiscard]] virtual std::optional<election::RecoveryRefusal> check_recovery(
      const std::set<HostId>& lost) const = 0;
  virtual void recover(const election::Recovery& recovery) = 0;

  // Access to the VMs of this host; see GuestSessions.
  virtual void exec(const InstanceName& instance, const ExecRequest& request, Duration limit,
                    const Answer& answer) = 0;
  virtual void logs(const InstanceName& instance, const LogsRequest& request,
                    const Answer& answer) = 0;
  virtual void console(const InstanceName& instance, const ConsoleRequest& request,
                       const Answer& answer) = 0;
  // Deletes a disk from the retention area of this host.
  virtual void purge_disk(const InstanceName& instance, const std::string& id,
                          std::function<void(const Outcome&)> done) = 0;
};

// Everything that handlers use. All of it outlives the Router.
struct Dependencies {
  Executor& executor;
  ClusterView& cluster;
  CatalogWriter& catalog;
  LocalHost& host;
  EventLog& events;
  EventLog* audit = nullptr;  // See access/audit.hpp. Without it nothing is recorded.
  const notify::HostNotifier* notifier = nullptr;  // Without it no target can be tested.
  UsageService* usage = nullptr;                   // Without it there are no usage figures.
  Logins* logins = nullptr;                        // Without it nobody can log in.
  bool may_fork = false;                           // See AgentDependencies.
  doctor::Service* doctor = nullptr;               // Without it no host can be checked.
  Containment* containment = nullptr;              // The Router sets it.
};

}  // namespace cierzo::api
