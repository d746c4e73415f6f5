// `channel: none` and the health checks from the host in manifests, and the routes that they need.
#include <gtest/gtest.h>

#include "resources/desired/desired.hpp"
#include "resources/desired/guest_needs.hpp"
#include "resources/guest/dhcp_reply.hpp"
#include "resources/scheduler/check_routes.hpp"
#include "resources/schema/checks/host_checks.hpp"
#include "tests/resources/read.hpp"

namespace cierzo::test::host_checks_test {
namespace {

// The fields of the role are on the line 5, from the column 7.
Read read_appliance(const std::string& fields) {
  return read_manifest(
      "generic:\n  a:\n    ensure: running\n    fw: {ip: 10.0.0.1, image: x,\n      " + fields +
          "}\n",
      "m.yaml");
}

DesiredResource desired_from(const Read& read) {
  return make_desired(std::make_shared<Resource>(read.resource.value()),
                      std::make_shared<Type>(read.own_type.value()));
}

std::string only_message(const Read& read) {
  EXPECT_FALSE(read.resource);
  return read.messages.size() == 1 ? read.messages[0] : ::testing::PrintToString(read.messages);
}

TEST(HostCheckSyntax, EachKindReachesTheHost) {
  using Kind = HostCheck::Kind;
  const std::pair<const char*, HostCheck> cases[] = {
      {"{tcp: 22}", {Kind::tcp, 22}},
      {"{http: {port: 8080, path: '/a?b=c'}, interval: 1s}", {Kind::http, 8080, "/a?b=c"}},
      {"{http: {}}", {Kind::http, 80, "/"}},
      {"{ping: true}", {Kind::ping}}};
  for (const auto& [text, expected] : cases) {
    const auto desired = desired_from(read_appliance(std::string("health_check: ") + text));
    EXPECT_EQ(make_set_health_checks(desired, 0, {}).checks.at(0).from_host, expected) << text;
    EXPECT_FALSE(needs_guest_commands(desired, desired.instances[0]));
  }
}

TEST(HostCheckSyntax, ErrorsHaveTheirPosition) {
  const std::pair<const char*, const char*> cases[] = {
      {"{tcp: 0}", "5:27: generic.a.fw.health_check.tcp: must be a port"},
      {"{ping: false}", "5:28: generic.a.fw.health_check.ping: must be true"},
      {"{tcp: 1, ping: true}", "5:30: generic.a.fw.health_check.ping: a health check has only one"},
      {"{run: x, tcp: 1}", "5:22: generic.a.fw.health_check.run: a health check has only one"},
      {"{http: 80}", "5:28: generic.a.fw.health_check.http: must be a mapping"},
      {"{http: {host: x}}", "5:29: generic.a.fw.health_check.http.host: unknown field"},
      {"{http: {path: \"/\\r\\nX: y\"}}", "5:35: generic.a.fw.health_check.http.path: must begin"},
      {"{tcp: 1, timeout: 0s}", "5:39: generic.a.fw.health_check.timeout: must be a duration"},
      {"{tpc: 1}",
       "5:7: generic.a.fw.health_check: must be a shell command, or a mapping with the command "
       "under 'run' or with tcp, http or ping"}};
  for (const auto& [text, expected] : cases) {
    const std::string message = only_message(read_appliance(std::string("health_check: ") + text));
    EXPECT_TRUE(message.starts_with(std::string("m.yaml:") + expected)) << message;
  }
  EXPECT_NE(
      only_message(read_manifest("generic: {a: {ensure: running, fw: {image: x, health_check: "
                                 "{ping: true}, interfaces: [{network: a, ip: unmanaged}]}}}",
                                 "m.yaml"))
          .find("interfaces are all unmanaged"),
      std::string::npos);
}

TEST(HostCheckSyntax, AManifestReplacesTheCheckOfABuiltInRole) {
  const auto web = [](const std::string& check) {
    return read_manifest(
        "web:\n  a:\n    ensure: running\n    balancer: [10.0.0.1, a]\n"
        "    database: [10.0.0.3, a]\n    server: {ip: 10.0.0.2, image: a, health_check: " +
            check + "}\n",
        "m.yaml");
  };
  const Read read = web("{tcp: 80}");
  ASSERT_TRUE(read.resource && read.own_type);
  EXPECT_EQ(read.resource->type_digest, read.own_type->digest);
  EXPECT_TRUE(read.own_type->role({"server"})->has_host_check());
  EXPECT_FALSE(read.own_type->role({"balancer"})->has_host_check());
  EXPECT_TRUE(only_message(web("ls")).starts_with("m.yaml:6:52: web.a.server.health_check: must"));
}

TEST(HostCheckSyntax, AManifestTimesTheCheckOfABuiltInRoleAndForbidsItsReset) {
  const auto slurm = [](const std::string& fields) {
    return read_manifest(
        "slurm:\n  a:\n    ensure: running\n    compute: [10.0.0.1, a]\n"
        "    head: {ip: 10.0.0.2, image: a, " +
            fields + "}\n",
        "m.yaml");
  };
  const Read read = slurm("health_check: {timeout: 1m, failure_threshold: 9}, allow_reset: no");
  ASSERT_TRUE(read.resource && read.own_type);
  const RoleType &head = *read.own_type->role({"head"}),
                 &compute = *read.own_type->role({"compute"});
  EXPECT_EQ(head.check->timeout, std::chrono::minutes(1));
  EXPECT_EQ(head.check->failures, 9);
  EXPECT_EQ(std::tie(head.check->script, head.check->every),
            std::tie(compute.check->script, compute.check->every));
  EXPECT_FALSE(head.allow_reset);
  EXPECT_TRUE(compute.allow_reset);
  EXPECT_TRUE(tunes_checks(*read.own_type));
  EXPECT_FALSE(tunes_checks(slurm("health_check: {tcp: 22}").own_type.value()));
  EXPECT_FALSE(slurm("allow_reset: true").own_type);
  EXPECT_TRUE(only_message(slurm("allow_reset: never")).contains("must be true or false"));
  EXPECT_TRUE(only_message(slurm("health_check: {timout: 1m}")).contains("timeout"));
  EXPECT_TRUE(
      only_message(slurm("health_check: {run: ls}")).contains("the type defines the commands"));
  EXPECT_FALSE(read_appliance("health_check: x, allow_reset: false")
                   .own_type.value()
                   .roles.at(0)
                   .allow_reset);
}

TEST(ChannelNone, LeavesTheNetworkToTheImage) {
  const Instance instance = desired_from(read_appliance("channel: none")).instances.at(0);
  EXPECT_EQ(instance.spec.access, GuestAccess::none);
  EXPECT_EQ(instance.network, NetworkBy::image);
  EXPECT_EQ(
      only_message(read_appliance("guest_setup: agent, channel: none")),
      "m.yaml:5:20: generic.a.fw.guest_setup: must be `image` or `cloud-init` for a guest with "
      "`channel: none`, got 'agent'");
}

TEST(ChannelNone, RefusesWhatNeedsCommands) {
  for (const char* field : {"start: x", "stop: x", "health_check: x", "drain: x", "metrics: x",
                            "pre_backup: x", "volumes: {a: {size: 1G, mount: /srv}}"}) {
    const std::string message =
        only_message(read_appliance(std::string("channel: none, ") + field));
    EXPECT_TRUE(message.starts_with("m.yaml:4:5: generic.a.fw: ") &&
                message.ends_with("which `channel: none` rules out"))
        << message;
  }
}

TEST(CheckRoutes, OnlyANewCheckOnAHostOfThePoolIsAnError) {
  const auto desired = desired_from(read_appliance("health_check: {tcp: 22}"));
  std::vector<HostView> hosts(2);
  for (std::size_t i = 0; i < hosts.size(); ++i) {
    hosts[i].name = "node" + std::to_string(i + 1);
    hosts[i].state = HostState::online;
    hosts[i].inventory_known = true;
    hosts[i].capacity.memory_total_kib = 1 << 30;
    hosts[i].capacity.cpus_total = 8;
  }
  EXPECT_TRUE(find_missing_routes(nullptr, desired, hosts).empty());
  hosts[1].requirements[*route_requirements_of(desired).begin()] = {
      RequirementAnswer::Verdict::unmet, "has no route"};
  const MissingRoute missing = find_missing_routes(nullptr, desired, hosts).at(0);
  EXPECT_TRUE(missing.is_new && missing.text.starts_with("node2 has no route"));
  EXPECT_FALSE(find_missing_routes(&desired, desired, hosts).at(0).is_new);
  const auto limited = desired_from(read_appliance("health_check: {tcp: 22}, pool: [node1]"));
  EXPECT_TRUE(find_missing_routes(nullptr, limited, hosts).empty());
  EXPECT_TRUE(find_missing_routes(&limited, desired, hosts).at(0).is_new);
}

TEST(SandboxDhcp, GivesAKnownClientOnlyItsOwnAddress) {
  const std::vector<DhcpOffer> offers = {{"52:54:00:00:00:01", "10.0.0.5", "10.0.0.1", 24}};
  const auto answer = [&](const std::string& options, char mac = 1) {
    std::string request(236, '\0');
    request[0] = 1;
    request.replace(28, 6, std::string{0x52, 0x54, 0, 0, 0, mac});
    return make_dhcp_reply(request + "\x63\x82\x53\x63" + options, offers);
  };
  const std::string own{10, 0, 0, 5}, request{53, 1, 3, 50, 4};
  EXPECT_EQ(answer({53, 1, 1}).substr(16, 4), own);
  EXPECT_EQ(answer({0, 53, 1, 1}).substr(240, 3), (std::string{53, 1, 2}));
  EXPECT_EQ(answer(request + own).substr(240, 3), (std::string{53, 1, 5}));
  EXPECT_EQ(answer(request + std::string{10, 0, 0, 6}).substr(240, 3), (std::string{53, 1, 6}));
  EXPECT_EQ(answer({53, 1, 1}, 2), "");
  for (const std::string& cut : {std::string{}, std::string{53, 9}, std::string{12, 99, 53, 1, 1}})
    EXPECT_EQ(answer(cut), "");
}

}  // namespace
}  // namespace cierzo::test::host_checks_test
