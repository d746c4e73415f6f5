// The autoscaling rules, the metrics that they read, time windows, traces and their replay.
#include <gtest/gtest.h>

#include <cmath>

#include "monitor/autoscale/replay.hpp"
#include "monitor/autoscale/resize.hpp"
#include "resources/autoscale/metric_values.hpp"
#include "resources/desired/desired.hpp"

namespace cierzo::autoscale_test {
namespace {

using namespace std::chrono_literals;

// A role whose VMs are ready when the test says so.
struct ScaledRole {
  AutoscalePolicy policy;
  ScalingInput input{};
  ScalingMemory memory{};
  Time now{};

  // Reports the value every 5 s for that long, and returns the final number of instances.
  int see(std::optional<double> value, Duration length = 5s) {
    input.value = value;
    for (const Time end = now + length; now < end; now += 5s) {
      input.desired = recommend(policy, input, now, memory).count;
    }
    return input.desired;
  }
};

AutoscalePolicy tracking(std::optional<double> headroom = 0) {
  return {.min = 1, .max = 50, .target = 100, .headroom = headroom, .scale_in_delay = 2min};
}

AutoscalePolicy queue_policy(double low_water, double high_water, bool knows_running) {
  AutoscalePolicy policy{.max = 8,
                         .kind = PolicyKind::queue,
                         .target = 4,
                         .high_water = high_water,
                         .low_water = low_water,
                         .scale_in_delay = 1min};
  if (knows_running) policy.running.emplace();
  return policy;
}

TEST(Autoscale, ScalesOutAtOnceAndInToTheHighestNeedOfTheDelay) {
  ScaledRole role{tracking()};
  EXPECT_EQ(role.see(401), 5);
  EXPECT_EQ(role.see(300, 1min), 5);
  EXPECT_EQ(role.see(100, 1min + 5s), 3);
  EXPECT_EQ(role.see(700), 7) << "a scale-in starts no cooldown";
  EXPECT_EQ(role.see(1e9), 50);
  EXPECT_EQ(role.see(0, 3min), 1);
}

TEST(Autoscale, FixedHeadroomIsAShareOfTheLoad) {
  ScaledRole role{tracking(0.1)};
  EXPECT_EQ(role.see(1000), 11) << "a rounding error must not add an instance";
  EXPECT_EQ(role.see(1001), 12);
}

TEST(Autoscale, WaitsAFullDelayAfterTheFirstCall) {
  ScaledRole role{tracking(), {.desired = 6}};
  EXPECT_EQ(role.see(0, 2min), 6);
  EXPECT_EQ(role.see(0), 1);
}

TEST(Autoscale, MissingOrPartialMetricsScaleOutButNeverIn) {
  ScaledRole role{tracking(), {.desired = 4}};
  EXPECT_EQ(role.see(std::nullopt, 1h), 4);
  role.input.complete = false;
  EXPECT_EQ(role.see(0, 1h), 4);
  EXPECT_EQ(role.see(600), 6);
  role.input.window_min = 9;
  EXPECT_EQ(role.see(std::nullopt), 9);
}

TEST(Autoscale, AutomaticHeadroomFollowsTheNoiseAndForgetsABurst) {
  ScaledRole steady{tracking(std::nullopt)}, noisy = steady;
  for (int step = 0; step < 1000; ++step) {
    steady.see(1950, 15s);
    noisy.see(step % 2 == 0 ? 1950 : 750, 15s);
  }
  EXPECT_EQ(steady.input.desired, 22);
  EXPECT_GT(noisy.input.desired, 22) << "although its peaks are no higher";
  steady.see(4500, 1min);
  EXPECT_EQ(steady.see(1950, 5min), 22);
}

TEST(Autoscale, TheForecastIsAheadOfARamp) {
  ScaledRole role{tracking(std::nullopt)};
  role.see(1000, 1h);
  double load = 1000;
  for (int step = 0; step < 30; ++step) role.see(load += 20, 15s);
  EXPECT_GE(role.input.desired * 100, load + 3 * 20);
  role.policy.min = 0;
  EXPECT_EQ(role.see(0, 3min), 0) << "a fading forecast keeps no instance";
}

TEST(Autoscale, AQueueGetsInstancesForWhatRunsAndWhatWaits) {
  ScaledRole role{queue_policy(0, 0, true)};
  EXPECT_EQ(role.see(9, 10min), 3) << "booting instances count";
  role.input.running = 9;
  EXPECT_EQ(role.see(0, 10min), 3);
  EXPECT_EQ(role.see(4), 4);
  role.input.running = 0;
  EXPECT_EQ(role.see(0, 2min), 0);
}

TEST(Autoscale, NothingChangesBetweenTheWaterMarks) {
  ScaledRole role{queue_policy(5, 20, true), {.desired = 3, .running = 1}};
  EXPECT_EQ(role.see(20, 10min), 3);
  EXPECT_EQ(role.see(21), 6);
  EXPECT_EQ(role.see(6, 10min), 6);
  EXPECT_EQ(role.see(5, 2min), 2);
  role.input.running = 0;
  EXPECT_EQ(role.see(16), 4) << "a wide job below the high water mark must not wait forever";
}

TEST(Autoscale, AQueueAloneGrowsOncePerBootAndNeverEndsWithWorkLeft) {
  ScaledRole role{queue_policy(5, 20, false)};
  EXPECT_EQ(role.see(1), 1) << "any work wakes the role";
  EXPECT_EQ(role.see(28, 10min), 2);
  role.input.ready = 2;
  EXPECT_EQ(role.see(28), 4);
  EXPECT_EQ(role.see(1, 90s), 3);
  EXPECT_EQ(role.see(1, 1h), 1);
  EXPECT_EQ(role.see(0, 2min), 0);
}

// A balancer and two idle servers, whose VMs all run on one host.
class IdleSite : public testing::Test {
 protected:
  void deploy(PolicyKind kind) {
    Type type;
    for (const RoleName& name : {server_, balancer_}) {
      RoleType& role = type.roles.emplace_back();
      role.name = name;
      role.most.reset();
      role.metrics = Metrics{"metrics"};
    }
    type.scripts["metrics"] = "true";
    Resource resource;
    resource.name = ResourceName{"shop"};
    resource.roles[balancer_].slots = {{"10.0.0.10", "vm.qcow2", 1}};
    resource.roles[server_].slots = {{"10.0.0.11", "vm.qcow2", 1}, {"10.0.0.12", "vm.qcow2", 2}};
    resource.roles[server_].autoscale = {
        .min = 1, .max = 2, .kind = kind, .metric = {balancer_, "load"}};
    cluster_ = {};
    cluster_.desired.push_back(make_desired(std::make_shared<const Resource>(resource),
                                            std::make_shared<const Type>(type)));
    HostView& host = cluster_.hosts.emplace_back();
    host.id = HostId{1};
    host.state = HostState::online;
    host.inventory_known = true;
    for (const Instance& instance : cluster_.desired[0].instances) {
      Observed& vm = cluster_.observed.emplace_back();
      vm.name = instance.name;
      vm.host = host.id;
      vm.presence = Presence::present;
      vm.reachability.address = instance.address;
      vm.roles[instance.roles.front()].load = 0;
      vm.roles[instance.roles.front()].metrics = {{"load", 0}};
    }
  }
  Observed& vm(const std::string& name) {
    return *std::ranges::find(cluster_.observed, InstanceName{name}, &Observed::name);
  }
  [[nodiscard]] ScalingInput input() const {
    return read_scaling_input(cluster_, StateIndex(cluster_), 0, server_).input;
  }
  // Returns the positions of the servers that a scale-in to one keeps.
  [[nodiscard]] std::set<int> kept() const {
    return wanted_positions(resize_role(cluster_, ResourceName{"shop"}, server_, 1).resource,
                            server_);
  }

  const RoleName server_{"server"}, balancer_{"balancer"};
  ClusterState cluster_;
};

TEST_F(IdleSite, AScaleInTakesTheUnreachableServer) {
  for (const PolicyKind kind : {PolicyKind::target, PolicyKind::queue}) {
    deploy(kind);
    EXPECT_EQ(kept(), std::set{1});
    vm("shop-server-1").reachability.fault = "it does not answer";
    EXPECT_EQ(input().ready, 1);
    EXPECT_TRUE(input().complete);
    EXPECT_EQ(kept(), std::set{2});
  }
  vm("shop-server-1").roles[server_].load = 1;
  EXPECT_EQ(kept(), std::set{1}) << "a queue's job must not be interrupted";
}

TEST_F(IdleSite, AnUnreachableBalancerDoesNotProveALowDemand) {
  deploy(PolicyKind::target);
  EXPECT_TRUE(input().complete);
  vm("shop-balancer-1").reachability.fault = "it does not answer";
  EXPECT_FALSE(input().complete);
}

TEST(MetricValues, GarbageIsMissing) {
  EXPECT_EQ(parse_metrics("a=1\nnoise\nb=2.5\na=3\nc_total=5e12"),
            (MetricValues{{"a", 3}, {"b", 2.5}, {"c_total", 5e12}}));
  for (const char* text : {"a=", "a=nan", "a=NaN", "a=inf", "a=-1", "a=-0", "a=1e10", "a=1 2",
                           "a=0x10", "A=1", "=1", "a b=1", "a_total=1e99", "a=1\na=much"}) {
    EXPECT_EQ(parse_metrics(text), MetricValues{}) << text;
  }
}

TEST(MetricValues, ACounterGivesARateUnlessItWasReset) {
  MetricValues now{{"a_total", 130}, {"b_total", 1}, {"c_total", 1e15}, {"d", 9}, {"e_total", 1}};
  const MetricValues printed = now;
  add_rates(now, {{"a_total", 100}, {"b_total", 100}, {"c_total", 0}, {"d", 1}}, 15s);
  EXPECT_EQ(now.extract("a_per_second").mapped(), 2);
  EXPECT_EQ(now, printed);
}

int minute_at(int day, int hour, int minute) { return day * minutes_per_day + hour * 60 + minute; }

TEST(TimeWindow, OpensOnItsDaysAndCanPassMidnight) {
  const TimeWindow office = parse_time_window("mon-fri 08:30-18:00").value();
  EXPECT_FALSE(is_open(office, minute_at(0, 8, 29)));
  EXPECT_TRUE(is_open(office, minute_at(4, 8, 30)));
  EXPECT_FALSE(is_open(office, minute_at(4, 18, 0)));
  EXPECT_FALSE(is_open(office, minute_at(5, 12, 0)));
  const TimeWindow night = parse_time_window("sun 22:00-2:00").value();
  EXPECT_TRUE(is_open(night, minute_at(0, 1, 59)));
  EXPECT_FALSE(is_open(night, minute_at(6, 1, 59)));
  EXPECT_EQ(to_string(parse_time_window("sat-mon,wed").value()), "mon,wed,sat-sun 00:00-24:00 UTC");
  EXPECT_EQ(to_string(parse_time_window("8:00-24:00").value()), "mon-sun 08:00-24:00 UTC");
  for (const char* text : {"", "monday", "mon,", "mon 8-18", "mon 08:60-09:00", "mon 08:00-08:00",
                           "mon 08:00", "25:00-26:00", "mon 08:00-09:00 UTC"}) {
    EXPECT_FALSE(parse_time_window(text)) << text;
  }
}

std::string trace_error(std::string_view text) {
  manifests::Diagnostic error;
  return parse_trace(text, "t", error) ? "" : to_string(error);
}

TEST(Trace, IsReadByItsHeader) {
  for (const char* text :
       {"0,600\n60,1.5\n", "second;requests\n0;600\n60;1,5\n", "0\t600\n60\t1.5\n",
        "\"requests\",\"Time\"\n\"600\",\"0\"\n\"1.5\",\"60\"\n",
        "Monday's load\n\nsecond,host,hits\n0,a,600\n,,\n60,a,1.5\n",
        "errors;second;requests\n3;0;600\n4;60;1.5\n"}) {
    manifests::Diagnostic error;
    const auto trace = parse_trace(text, "t", error, "requests_per_second");
    ASSERT_TRUE(trace) << to_string(error) << " in " << text;
    ASSERT_EQ(trace->samples.size(), 2U) << text;
    EXPECT_EQ(trace->samples[0].value, 600) << text;
    EXPECT_EQ(trace->samples[1].begin, 60) << text;
    EXPECT_EQ(trace->samples[1].value, 1.5) << text;
  }
  EXPECT_EQ(trace_error("second,a,b\n0,1,2\n"),
            "t:1:1: the header: name the column to replay `value`");
  EXPECT_TRUE(trace_error("second,hits,errors\n0,NA,0\n60,9,1\n").contains("has several values"));
  EXPECT_TRUE(trace_error("minute,hits\n0,5\n1,5\n").contains("must be in seconds"));
  EXPECT_TRUE(trace_error("id,ts,value\n1,0,5\n2,60,5\n").contains("name the column of times"));
  EXPECT_TRUE(trace_error("0;1\n60;1.200\n").contains("'1.200' is ambiguous"));
  EXPECT_TRUE(trace_error("0,1\n60,\"1,200\"\n").contains("'1,200' is ambiguous"));
  EXPECT_TRUE(trace_error("0,1\n60,1,200\n").contains("must be SECOND,VALUE"));
}

TEST(Trace, ErrorsHaveTheirPosition) {
  EXPECT_EQ(trace_error("second,requests\n0,1\n60, 2\n"), "");
  EXPECT_EQ(trace_error("0,1\n60,nan\n"),
            "t:2:4: the value: must be a number from 0 to 1000000000000000, got 'nan'");
  EXPECT_EQ(trace_error("5,1\n5,1\n"),
            "t:2:1: the second: must be later than that of the line before");
  EXPECT_EQ(trace_error("; only a comment\n"),
            "t: the trace: needs at least two lines of SECOND,VALUE or one job");
  EXPECT_EQ(trace_error("0,1\n99999999999,1\n"),
            "t: the trace: is longer than 5 years; its times must be in seconds");
}

TEST(Replay, AStepInTheLoadIsShortForOneIntervalAndOneBoot) {
  manifests::Diagnostic error;
  const Trace trace = parse_trace("0,180000\n1800,540000\n", "t", error).value();
  const ReplayResult result =
      replay_load(trace.samples, {.initial = 1, .max = 50, .target = 100}, make_scaler(tracking()));
  EXPECT_NEAR(result.hours, 1, 1e-9);
  EXPECT_NEAR(result.shortfall_minutes, 0.75, 1e-9);
  EXPECT_NEAR(result.vm_hours, 2 - 2 * 15.0 / 3600, 1e-9);
  EXPECT_EQ(result.starts, 2);
}

TEST(Replay, AJobWaitsForABootOnlyWhenTheRoleIsCold) {
  manifests::Diagnostic error;
  const Trace trace =
      parse_trace("1 0 -1 60 8\n2 100 -1 60 5\n3 100 -1 60 99\n4 200 -1 -1 1\n", "t", error)
          .value();
  const ReplayOptions options{.interval = 5s, .max = 8, .target = 4};
  const ReplayResult result =
      replay_jobs(trace.jobs, options, make_scaler(queue_policy(0, 0, true)));
  EXPECT_EQ(result.jobs, 2);
  EXPECT_EQ(result.jobs_too_wide, 1);
  EXPECT_EQ(result.mean_wait_seconds, 15);
  EXPECT_EQ(mean_wait_at_max_instances(trace.jobs, options), 0);
}

}  // namespace
}  // namespace cierzo::autoscale_test
