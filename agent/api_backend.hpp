// Implements the API's view of the cluster and of this host from the parts of an Agent.
// Main loop only.
#pragma once
#include <map>
#include <string>

#include "agent/api/router.hpp"
#include "agent/cluster/election_driver.hpp"
#include "agent/cluster/host_table.hpp"
#include "agent/dependencies.hpp"
#include "agent/graceful_stop.hpp"
#include "agent/guard_supervisor.hpp"
#include "agent/leader/leadership.hpp"
#include "agent/links/link_monitor.hpp"
#include "agent/telemetry/collector.hpp"
#include "agent/worker/guest_sessions.hpp"
#include "agent/worker/worker.hpp"

namespace cierzo {

class ApiBackend final : public api::ClusterView, public api::LocalHost {
 public:
  // All of these outlive the backend. Those given by pointer are constructed after it.
  struct Parts {
    const Config& config;
    const AgentDependencies& dependencies;
    Mutations mutations;
    const std::string& run;  // The ID of this run of the agent.
    ElectionDriver& election;
    const HostTable& hosts;
    const Leadership& leadership;
    Worker& worker;
    GuestSessions& guests;
    const GuardSupervisor& guard;
    TelemetryCollector& telemetry;
    const api::Router* router;
    const GracefulStop* stop;
    const std::map<HostId, std::string>* refused_peers;  // With the reason.
    const LinkMonitor& links;
    AddressTester& address_tester;
  };

  explicit ApiBackend(const Parts& parts)
      : parts_(parts), config_(parts.config), node_(parts.election.node()) {}

  Leader* active_leader() const override { return parts_.leadership.active_leader(); }
  std::optional<Term> leader_term() const override { return node_.leader_term(); }
  std::optional<election::HeartbeatStamp> last_heartbeat() const override {
    return node_.last_heartbeat();
  }
  bool is_in_time(const Forward& forward) const override;
  std::string explain_no_leader() const override;
  const election::Catalog& committed() const override { return node_.committed(); }
  std::size_t catalog_bytes() const override;
  std::uint32_t format_level() const override { return node_.record().format_level; }
  election::Timing timing() const override { return node_.timing(); }
  election::NetworkMaintenanceStatus network_maintenance() const override {
    return node_.network_maintenance(now());
  }
  const election::Members& members() const override { return node_.members(); }
  std::vector<HostFacts> hosts() const override { return parts_.hosts.all_hosts(); }
  std::vector<api::HostRow> host_rows() const override;
  std::string agent_run(HostId host) const override {
    return host == config_.self ? parts_.run : node_.host(host, now()).run;
  }
  std::string boot_id(HostId host) const override {
    return host == config_.self ? parts_.worker.report().boot : node_.host(host, now()).stamp.boot;
  }
  ClusterAddresses addresses() const override;
  std::function<std::vector<ResourceStatus>()> local_status() const override;
  std::shared_ptr<const std::vector<ResourceStatus>> last_status() const override {
    return active_leader() != nullptr ? parts_.telemetry.last_status() : nullptr;
  }

  const Config& config() const override { return config_; }
  api::HostProblem problem() const override;
  std::string metrics() const override;
  std::int64_t wall_seconds() const override;
  std::string random_id() override { return parts_.dependencies.process.random_id(); }
  std::string random_secret() override { return random_id() + random_id(); }
  CloudDrivers cloud_drivers() const override { return parts_.dependencies.clouds; }
  void test_addresses(const election::Member& changed,
                      std::function<void(AddressVerdict)> done) override;
  void hand_over(HostId successor) override { parts_.election.hand_over(successor); }
  const election::Catalog& stored_catalog() const override { return node_.local_view(); }
  std::optional<election::RecoveryRefusal> check_recovery(
      const std::set<HostId>& lost) const override {
    return node_.recovery_refusal(now(), lost);
  }
  void recover(const election::Recovery& recovery) override { parts_.election.recover(recovery); }
  void exec(const InstanceName& instance, const api::ExecRequest& request, Duration limit,
            const api::Answer& answer) override {
    parts_.guests.exec(instance, request, limit, answer);
  }
  void logs(const InstanceName& instance, const api::LogsRequest& request,
            const api::Answer& answer) override {
    parts_.guests.logs(instance, request, answer);
  }
  void console(const InstanceName& instance, const api::ConsoleRequest& request,
               const api::Answer& answer) override {
    parts_.guests.console(instance, request, answer);
  }
  std::string reload_key() override;
  std::string key() const override { return node_.key(); }
  void cancel_migrations() override { parts_.worker.migrator().cancel_for_shutdown(); }
  void feed_task(const std::string& id, std::uint64_t number, std::string piece,
                 std::function<void(bool)> done) override {
    if (parts_.dependencies.tasks == nullptr) return done(false);
    parts_.dependencies.tasks->offer_input(id, number, std::move(piece), std::move(done));
  }
  std::optional<std::string> ask_task(const std::string& id, const std::string& question) override {
    if (parts_.dependencies.tasks == nullptr) return std::nullopt;
    return parts_.dependencies.tasks->poll_answer(id, question);
  }
  std::optional<std::string> take_task_result(const std::string& id,
                                              std::uint64_t number) override {
    if (parts_.dependencies.tasks == nullptr) return std::nullopt;
    return parts_.dependencies.tasks->take_result(id, number);
  }
  void purge_disk(const InstanceName& instance, const std::string& id,
                  std::function<void(const Outcome&)> done) override {
    parts_.worker.storage().purge(instance, id, std::move(done));
  }

 private:
  // Returns what to do if this host is no longer a member, or else an empty string.
  [[nodiscard]] std::string explain_removal() const;
  [[nodiscard]] Time now() const { return parts_.dependencies.executor.now(); }

  const Parts parts_;
  const Config& config_;
  const election::Node& node_;
};

}  // namespace cierzo
