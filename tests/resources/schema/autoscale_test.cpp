// The `autoscale` field of a role: its defaults, its errors, and what scripts get from it.
#include <gtest/gtest.h>

#include "manifests/join.hpp"
#include "resources/desired/desired.hpp"
#include "resources/desired/script_input.hpp"
#include "tests/resources/read.hpp"

namespace cierzo::test::autoscale_test {
namespace {

// The settings begin in column 18 of line 8.
Read read_autoscaled_shop(const std::string& settings, const std::string& more = "") {
  return read_manifest(
      "web:\n  shop:\n    ensure: running\n    balancer: [10.0.0.1, a]\n    database: [10.0.0.2, "
      "a]\n"
      "    server:\n      ips: 10.0.0.11-10.0.0.18\n      autoscale: " +
          settings + "\n      image: a\n" + more,
      "m.yaml", {{"/usr/share/zoneinfo/Europe/Madrid", "TZif2"}});
}

// Returns the only policy of the manifest, or else its messages.
std::string policy_of(const Read& read) {
  if (!read.resource) return manifests::join(read.messages, "\n");
  for (const auto& [name, role] : read.resource->roles) {
    if (role.autoscale) return to_string(*role.autoscale);
  }
  return "no policy";
}

TEST(AutoscaleField, TheTypeHasADefaultPolicy) {
  const Read read = read_autoscaled_shop("{min: 2}");
  EXPECT_EQ(policy_of(read),
            "2 to 8 instances, metric balancer.requests_per_second, target 100, headroom auto, "
            "scale-in delay 120 s");
  EXPECT_EQ(wanted_count(read.resource.value(), RoleName{"server"}), 2);
  for (const std::string type : {"slurm", "sge", "torque"}) {
    const std::string slots = type == "slurm" ? "node_cpus" : "node_slots";
    EXPECT_EQ(
        policy_of(read_manifest(
            type + ":\n  q:\n    ensure: running\n    " + slots +
                ": 4\n    head: [10.0.0.1, a]\n"
                "    compute: {ips: 10.0.0.11-10.0.0.19, image: a, autoscale: {min: 0, max: 8}}\n",
            "m.yaml")),
        "0 to 8 instances, queue head.pending, running head.running, target 4, water marks 0 and "
        "0, scale-in delay 300 s");
  }
}

TEST(AutoscaleField, OnlyACpuTargetCanBeAPercentage) {
  EXPECT_EQ(policy_of(read_autoscaled_shop("{metric: cpu, target: 60%}")),
            policy_of(read_autoscaled_shop("{metric: cpu, target: 60}")));
  EXPECT_FALSE(read_autoscaled_shop("{target: 60%}").resource.has_value());
}

TEST(UnknownAttribute, MemorySuggestsVmMem) {
  const std::string said = policy_of(read_autoscaled_shop("{min: 2}", "    memory: 1 GiB\n"));
  EXPECT_NE(said.find("did you mean 'vm_mem'?"), std::string::npos) << said;
}

TEST(AutoscaleField, AManifestCanReplaceTheDefault) {
  EXPECT_EQ(
      policy_of(read_autoscaled_shop("{metric: cpu, warm: 2, scale_in_delay: 10m}")),
      "1 to 8 instances, metric server.cpu, target 70, headroom 0%, scale-in delay 600 s, 2 warm");
  EXPECT_EQ(policy_of(read_autoscaled_shop("{program: mine.py, time_windows: [{min: 4, when: "
                                           "mon-fri 08:30-18:00, time_zone: Europe/Madrid}]}")),
            "1 to 8 instances, program mine.py, scale-in delay 120 s, at least 4 on mon-fri "
            "08:30-18:00 Europe/Madrid");
}

TEST(AutoscaleField, InlineRolesDeclareTheirMetricsInBothSyntaxes) {
  EXPECT_EQ(policy_of(read_manifest("generic { 'g':\n ensure => running,\n"
                                    " broker => {ip => '10.0.0.1', image => a, metrics => {run => "
                                    "'stats', names => [depth]}},\n"
                                    " worker => {ips => '10.0.0.11-10.0.0.13', image => a,\n"
                                    "   autoscale => {min => 0, queue => 'broker.depth', low_water "
                                    "=> 2, high_water => 10.5}},\n}\n",
                                    "m.pp")),
            "0 to 3 instances, queue broker.depth, target 1, water marks 2 and 10.5, scale-in "
            "delay 300 s");
}

TEST(AutoscaleField, ErrorsNameTheValueAndItsPosition) {
  const std::vector<std::pair<std::string, std::string>> cases = {
      {"true",
       "8:18: web.shop.server.autoscale: must be a mapping such as {min: 1, max: 8}, got true"},
      {"{min: 5, max: 4}",
       "8:24: web.shop.server.autoscale.min: must be at most 4, the value of max, got 5"},
      {"{max: 9}",
       "8:24: web.shop.server.autoscale.max: must be at most 8, the number of addresses, got 9"},
      {"{min: -1}", "8:24: web.shop.server.autoscale.min: must be a number of instances, got -1"},
      {"{metric: balancer.request_per_second, target: 1}",
       "8:27: web.shop.server.autoscale.metric: unknown metric 'balancer.request_per_second'; did "
       "you mean 'balancer.requests_per_second'?"},
      {"{metric: load}",
       "8:19: web.shop.server.autoscale.target: required: how much of server.load one instance can "
       "handle"},
      {"{target: 0}", "8:27: web.shop.server.autoscale.target: must be a number above 0, got 0"},
      {"{metric: cpu, target: 100}", "8:40: web.shop.server.autoscale.target: must be below 100"},
      {"{metric: cpu, target: 0.7}",
       "8:40: web.shop.server.autoscale.target: must be a percentage"},
      {"{metric: cpu, min: 0}",
       "8:37: web.shop.server.autoscale.min: cannot be 0, because no instance"},
      {"{queue: balancer.load, low_water: 5, high_water: 2}",
       "8:52: web.shop.server.autoscale.low_water: must be at most 2, the value of high_water, got "
       "5"},
      {"{high_water: 2}",
       "8:19: web.shop.server.autoscale.high_water: applies only to a policy with `queue`"},
      {"{metric: cpu, program: p}",
       "8:32: web.shop.server.autoscale.program: cannot be combined with metric"},
      {"{program: ../../bin/sh}",
       "8:28: web.shop.server.autoscale.program: must be the name of a file"},
      {"{headroom: 0.2}", "8:29: web.shop.server.autoscale.headroom: must be auto or a percentage"},
      {"{max: 2, warm: 2}",
       "8:33: web.shop.server.autoscale.warm: must be at most 1, which is max minus min"},
      {"{mx: 2}", "8:19: web.shop.server.autoscale.mx: unknown field; did you mean 'max'?"},
      {"{time_windows: [{min: 2, when: soon, time_zone: UTC}]}",
       "8:49: web.shop.server.autoscale.time_windows.when: must be days and times"},
      {"{time_windows: [{min: 2, when: mon, time_zone: Europe/Madird}]}",
       "8:65: web.shop.server.autoscale.time_windows.time_zone: must be UTC or a zone"},
      {"{time_windows: [{min: 9, when: mon, time_zone: UTC}]}",
       "8:40: web.shop.server.autoscale.time_windows.min: must be at most 8"},
      {"{time_windows: [{min: 2, when: mon}]}",
       "8:34: web.shop.server.autoscale.time_windows: each needs min, when and time_zone"},
  };
  for (const auto& [settings, message] : cases) {
    const Read read = read_autoscaled_shop(settings);
    EXPECT_EQ(read.messages.size(), 1U) << settings;
    EXPECT_EQ(policy_of(read).substr(0, message.size() + 7), "m.yaml:" + message);
  }
}

TEST(AutoscaleField, TheVmsMustBeFreeToComeAndGo) {
  const auto fails_with = [](const Read& read, const std::string& text) {
    return !read.resource && policy_of(read).find(text) != std::string::npos;
  };
  EXPECT_TRUE(
      fails_with(read_autoscaled_shop("{}", "      stateful: true\n"), "a stateful role cannot"));
  EXPECT_TRUE(fails_with(read_autoscaled_shop("{max: 3}", "      count: 4\n"), "count is 4"));
  EXPECT_TRUE(fails_with(read_manifest("generic:\n  g:\n    ensure: running\n    a: [10.0.0.3, a]\n"
                                       "    b: {ips: 10.0.0.1-10.0.0.3, image: a, autoscale: {}}\n",
                                       "m.yaml"),
                         "10.0.0.3 also has the role a"));
}

TEST(AutoscaleField, ScriptsLearnAllInstancesUpToTheMaximum) {
  const auto desired_with = [](const std::string& settings) {
    return make_desired(
        std::make_shared<const Resource>(read_autoscaled_shop(settings).resource.value()),
        std::make_shared<const Type>(built_in("web")));
  };
  const DesiredResource desired = desired_with("{max: 3, warm: 1}");
  const ScriptInput input = script_input(*desired.resource, *desired.type, desired.instances,
                                         desired.instances.back(), RoleName{"balancer"}, {});
  EXPECT_EQ(input.environment.at("CIERZO_NAMES_SERVER"), "shop-server-1");
  EXPECT_EQ(input.environment.at("CIERZO_AUTOSCALE_NAMES_SERVER"),
            "shop-server-1 shop-server-2 shop-server-3");
  EXPECT_NE(desired.wanted.back().start_digests,
            desired_with("{max: 4}").wanted.back().start_digests)
      << "a subscribed role must start again";
  EXPECT_EQ(desired.warm, std::vector<InstanceName>{{"shop-server-2"}});
}

}  // namespace
}  // namespace cierzo::test::autoscale_test
