// The Prometheus text format and the metrics registry.
#include "monitor/metrics/prometheus.hpp"

#include <gtest/gtest.h>

namespace cierzo::metrics_test {
namespace {

using namespace std::chrono_literals;

ResourceStatus web(ResourceState state) {
  ResourceStatus status;
  status.type = "web";
  status.name = ResourceName{"myweb"};
  status.state = state;
  InstanceStatus instance;
  instance.name = InstanceName{"myweb-server-1"};
  instance.roles = {RoleName{"server"}};
  instance.state = InstanceState::running;
  instance.health = Health::failing;
  status.instances = {instance, instance};
  return status;
}

bool has(const std::string& text, const std::string& line) {
  return ("\n" + text).find("\n" + line + "\n") != std::string::npos;
}

TEST(Metrics, EachReplicatedDiskHasItsState) {
  ResourceStatus resource;
  resource.name = {"shop"};
  resource.instances.resize(2);
  resource.instances[0].redundancy =
      DiskRedundancy{{"shop-db-1"}, ReplicationState::syncing, HostId{1}, HostId{2}, 500, 200, ""};
  resource.instances[0].redundancy->scrub.unresolved_blocks = 3;
  Exposition out;
  add_resources(out, {resource});
  const std::string labels = R"({resource="shop",vm="shop-db-1")";
  EXPECT_TRUE(has(out.text(), "cierzo_disk_scrub_unresolved_blocks" + labels + "} 3"));
  EXPECT_TRUE(has(out.text(), "cierzo_disk_replication" + labels + R"(,state="syncing"} 1)"));
  EXPECT_TRUE(has(out.text(), "cierzo_disk_replication" + labels + R"(,state="in_sync"} 0)"));
  EXPECT_TRUE(has(out.text(), "cierzo_disk_sync_remaining_bytes" + labels + "} 300"));
}

TEST(Metrics, UseThePrometheusTextFormat) {
  Exposition out;
  out.gauge("term", "Term.", 7);
  out.family("hosts", "gauge", "Hosts.");
  out.sample(0.5, {{"a", "1"}, {"b", "say \"\\\n"}});
  EXPECT_EQ(out.text(),
            "# HELP cierzo_term Term.\n# TYPE cierzo_term gauge\ncierzo_term 7\n"
            "# HELP cierzo_hosts Hosts.\n# TYPE cierzo_hosts gauge\n"
            "cierzo_hosts{a=\"1\",b=\"say \\\"\\\\\\n\"} 0.5\n");
}

TEST(Metrics, HistogramBucketsAreCumulative) {
  Histogram seen({0.1, 1});
  for (const double value : {0.1, 0.5, 3.0}) seen.add(value);
  Exposition out;
  out.histogram("delay_seconds", "Delay.", seen);
  EXPECT_EQ(out.text(),
            "# HELP cierzo_delay_seconds Delay.\n# TYPE cierzo_delay_seconds histogram\n"
            "cierzo_delay_seconds_bucket{le=\"0.1\"} 1\ncierzo_delay_seconds_bucket{le=\"1\"} 2\n"
            "cierzo_delay_seconds_bucket{le=\"+Inf\"} 3\ncierzo_delay_seconds_sum 3.6\n"
            "cierzo_delay_seconds_count 3\n");
}

// The number of series depends on roles and states, not on the number of instances.
TEST(Metrics, CountInstancesByRoleAndState) {
  Exposition out;
  add_resources(out, {web(ResourceState::degraded)});
  EXPECT_TRUE(has(out.text(), R"(cierzo_instances{type="web",role="server",state="running"} 2)"));
  EXPECT_TRUE(has(out.text(), R"(cierzo_instances{type="web",role="server",state="failed"} 0)"));
  EXPECT_TRUE(has(out.text(), R"(cierzo_instances_unhealthy{type="web",role="server"} 2)"));
  EXPECT_TRUE(has(out.text(), R"(cierzo_resources{state="degraded"} 1)"));
  EXPECT_EQ(out.text().find("myweb"), std::string::npos) << "no name is ever a label";
}

TEST(Metrics, MeasureConvergenceTime) {
  MetricsRegistry registry;
  registry.record_resource_status(10s, {web(ResourceState::running)});
  registry.record_resource_status(20s, {web(ResourceState::converging)});
  registry.record_resource_status(25s, {web(ResourceState::degraded)});
  registry.record_resource_status(32s, {web(ResourceState::running)});
  EXPECT_EQ(registry.convergence.count, 1U);
  EXPECT_DOUBLE_EQ(registry.convergence.sum, 12);
  registry.record_resource_status(40s, {web(ResourceState::converging)});
  registry.record_resource_status(50s, {});  // It was deleted.
  registry.record_resource_status(60s, {web(ResourceState::running)});
  EXPECT_EQ(registry.convergence.count, 1U);
}

TEST(Metrics, CountRepairsSeparately) {
  MetricsRegistry registry;
  StartVm start;
  registry.count_issued_action({{}, {}, start, ""}, "start");
  start.replaces = true;
  registry.count_issued_action({{}, {}, start, ""}, "start");
  RunScript script;
  script.repairs = true;
  registry.count_issued_action({{}, {}, script, ""}, "start-role");
  EXPECT_EQ(registry.actions["start"], 2U);
  EXPECT_EQ(registry.replacements, 1U);
  EXPECT_EQ(registry.restarts, 1U);
}

// A scrape once a minute must still see a brief dip.
TEST(Metrics, RememberTheLowestForAMinuteOrTwo) {
  Lowest remaining;
  remaining.add(100s, 2.0);
  remaining.add(101s, 0.2);
  remaining.add(102s, 2.0);
  EXPECT_DOUBLE_EQ(remaining.value(), 0.2);
  remaining.add(161s, 1.9);
  EXPECT_DOUBLE_EQ(remaining.value(), 0.2);
  remaining.add(222s, 1.9);
  EXPECT_DOUBLE_EQ(remaining.value(), 1.9);
}

}  // namespace
}  // namespace cierzo::metrics_test
