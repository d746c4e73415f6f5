// A Router in virtual time. The fixture itself fakes everything that the Router depends on.
#pragma once
#include <gtest/gtest.h>

#include "agent/api/route_table.hpp"
#include "agent/api/router.hpp"
#include "agent/proto/codec.hpp"
#include "agent/proto/json.hpp"
#include "resources/desired/identity.hpp"
#include "resources/schema/type_parser.hpp"
#include "tests/agent/leader/fake_cluster.hpp"
#include "tests/support/api_messages.hpp"
#include "tests/support/virtual_executor.hpp"

namespace cierzo::test {

using namespace std::chrono_literals;

inline const Term term{5, HostId{1}};
inline const std::map<std::string, std::string> type_files = {
    {"type.yaml",
     "type: plain\nsummary: One role without services\nroles:\n  app: {count: 1..}\n"}};

class RouterTest : public ::testing::Test,
                   protected api::ClusterView,
                   protected api::LocalHost,
                   protected CatalogWriter,
                   protected PeerSender {
 protected:
  RouterTest()
      : events_("source", "node1", [this] { return executor_.now(); }),
        router_({executor_, *this, *this, *this, events_}, *this) {
    config_.self = HostId{1};
    config_.name = "node1";
    leader_ =
        std::make_unique<Leader>(term, LeaderConfig{}, leader_cluster_.dependencies(executor_));
    leader_->start(catalog_);
  }

  Leader* active_leader() const override { return leads_ ? leader_.get() : nullptr; }
  std::optional<Term> leader_term() const override {
    if (elsewhere_) return Term{elsewhere_term_, *elsewhere_};
    return leads_ ? std::optional(term) : std::nullopt;
  }
  std::optional<election::HeartbeatStamp> last_heartbeat() const override {
    if (!elsewhere_) return std::nullopt;
    return election::HeartbeatStamp{{elsewhere_term_, *elsewhere_}, 77s};
  }
  bool is_in_time(const Forward&) const override { return in_time_; }
  std::string explain_no_leader() const override {
    return "1 of 3 voters reachable, 2 needed; missing: node2, node3";
  }
  const election::Catalog& committed() const override { return catalog_; }
  std::size_t catalog_bytes() const override { return catalog_bytes_; }
  std::uint32_t format_level() const override { return 1; }
  election::Timing timing() const override { return election::default_timing(); }
  election::NetworkMaintenanceStatus network_maintenance() const override { return {}; }
  const election::Members& members() const override { return members_; }
  std::vector<HostFacts> hosts() const override { return hosts_; }
  std::vector<api::HostRow> host_rows() const override { return {}; }
  std::string agent_run(HostId) const override { return "run"; }
  std::string boot_id(HostId) const override { return {}; }
  ClusterAddresses addresses() const override { return addresses_; }
  std::function<std::vector<ResourceStatus>()> local_status() const override {
    return [] { return std::vector<ResourceStatus>(); };
  }
  std::shared_ptr<const std::vector<ResourceStatus>> last_status() const override { return {}; }

  const Config& config() const override { return config_; }
  api::HostProblem problem() const override { return {}; }
  std::string metrics() const override { return {}; }
  std::int64_t wall_seconds() const override { return wall_seconds_; }
  std::string random_id() override { return "request-" + std::to_string(++requests_made_); }
  std::string random_secret() override { return "secret-" + std::to_string(++secrets_made_); }
  CloudDrivers cloud_drivers() const override { return {}; }
  void test_addresses(const election::Member&, std::function<void(AddressVerdict)> done) override {
    done({});
  }
  std::string reload_key() override { return {}; }
  std::string key() const override { return {}; }
  void cancel_migrations() override {}
  void feed_task(const std::string&, std::uint64_t, std::string,
                 std::function<void(bool)> done) override {
    done(false);
  }
  std::optional<std::string> ask_task(const std::string&, const std::string&) override {
    return std::nullopt;
  }
  std::optional<std::string> take_task_result(const std::string&, std::uint64_t) override {
    return std::nullopt;
  }
  void hand_over(HostId) override {}
  const election::Catalog& stored_catalog() const override { return catalog_; }
  std::optional<election::RecoveryRefusal> check_recovery(const std::set<HostId>&) const override {
    return election::RecoveryRefusal::has_leader;
  }
  void recover(const election::Recovery&) override {}
  void exec(const InstanceName& instance, const api::ExecRequest&, Duration,
            const api::Answer& answer) override {
    asked_guests_.push_back(instance.value);
    answer({200, "{}"});
  }
  void logs(const InstanceName& instance, const api::LogsRequest&,
            const api::Answer& answer) override {
    exec(instance, {}, {}, answer);
  }
  void console(const InstanceName& instance, const api::ConsoleRequest&,
               const api::Answer& answer) override {
    exec(instance, {}, {}, answer);
  }
  void purge_disk(const InstanceName&, const std::string&,
                  std::function<void(const Outcome&)>) override {}

  void write(std::vector<election::CatalogChange> changes, WriteDone done) override {
    written_.push_back(std::move(changes));
    if (!done_) return;
    if (slow_store_ == 0ms) return done(*done_, "why");
    executor_.after(slow_store_, [this, done = std::move(done)] { done(*done_, "why"); });
  }
  void change_members(std::vector<election::Member>, HostId, WriteDone) override {}
  void confirm_lost(const std::vector<HostId>& lost, bool, WriteDone done) override {
    confirmed_.push_back(lost);
    if (done_) done(*done_, "why");
  }
  bool is_writing() const override { return writing_; }

  bool send(HostId to, const PeerMessage& message) override {
    sent_.push_back({to, message});
    return link_;
  }

  std::optional<api::ApiResponse> ask(const std::string& method, const std::string& target,
                                      const std::string& body = "", Duration timeout = 5s) {
    auto answer = std::make_shared<std::optional<api::ApiResponse>>();
    router_.handle({method, target, body}, [answer](const api::ApiResponse& response) {
      if (!*answer) *answer = response;
    });
    executor_.run_until([answer] { return answer->has_value(); }, timeout);
    const auto parsed = api::parse_target(method, target);
    if (const auto* known = std::get_if<api::Target>(&parsed); known && *answer) {
      EXPECT_TRUE(api::matches_openapi(*known->route, **answer))
          << target << ": " << (*answer)->body;
    }
    return *answer;
  }

  static Declarations plain(const std::string& name, const std::string& address) {
    const auto read = read_type(type_files, "plain");
    Declarations request;
    Resource resource;
    resource.name = ResourceName{name};
    resource.type = "plain";
    resource.type_digest = read.type->digest;
    resource.roles[RoleName{"app"}].slots = {{address, "app.qcow2", 1}};
    request.resources.push_back(resource);
    request.types["plain"] = type_files;
    return request;
  }

  void store(const Declarations& request) {
    Resource resource = request.resources.at(0);
    resource.revision = 1;
    const ClusterState cluster = leader_->cluster();
    IdentityScope scope(cluster);
    (void)assign_identities(resource, *read_type(type_files, "plain").type, nullptr, scope, false);
    catalog_.entries[resource_key(resource.name)] = encode_record(resource);
    catalog_.entries[type_key(resource.type_digest)] = encode_type_files(type_files);
    leader_->catalog_changed(catalog_);
  }

  // Delivers a report without VMs from the host.
  void reported(HostId host) {
    Report report;
    report.host = host;
    report.term = term;
    report.lease_epoch = 1;
    leader_->handle_report(report);
  }

  std::vector<Forward> forwards() const {
    std::vector<Forward> found;
    for (const auto& [to, message] : sent_) {
      if (const auto* forward = std::get_if<Forward>(&message)) found.push_back(*forward);
    }
    return found;
  }

  VirtualExecutor executor_;
  Config config_;
  election::Members members_{{{HostId{1}, "node1", true, false, "10.0.0.251", "key-1"}}};
  std::int64_t wall_seconds_ = 0;
  int requests_made_ = 0, secrets_made_ = 0;
  election::Catalog catalog_;
  EventLog events_;
  bool leads_ = true, link_ = true, writing_ = false, in_time_ = true;
  std::optional<HostId> elsewhere_;
  std::uint64_t elsewhere_term_ = 9;
  std::optional<WriteOutcome> done_ = WriteOutcome::committed;
  std::size_t catalog_bytes_ = 0;
  Duration slow_store_{};
  ClusterAddresses addresses_;
  std::vector<std::pair<HostId, PeerMessage>> sent_;
  std::vector<std::vector<election::CatalogChange>> written_;
  std::vector<HostFacts> hosts_ = {{HostId{1}, "node1", "10.0.0.251", HostState::online, {}}};
  FakeCluster leader_cluster_;
  std::vector<HostFacts>& leader_hosts_ = leader_cluster_.hosts_;
  std::vector<std::vector<HostId>> confirmed_;
  std::vector<std::string> asked_guests_;  // The local instances that received a request.
  std::unique_ptr<Leader> leader_;
  api::Router router_;
};

}  // namespace cierzo::test
