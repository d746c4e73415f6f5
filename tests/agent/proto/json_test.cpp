// The JSON of the API. Scripts depend on its field names and types.
#include "agent/proto/json.hpp"

#include <gtest/gtest.h>

#include "manifests/yaml_tree.hpp"
#include "tests/support/api_messages.hpp"

namespace cierzo::api::json_test {
namespace {

using test::make;

StatusView cluster() {
  const auto host = make<HostRow>(1, "node1", HostState::online, true, "10.77.0.11", "", 0x1p32,
                                  0x3p30, 4, -1, Fencing::none, true);
  const auto instance = make<InstanceRow>(
      "myweb-server-1", test::Texts{"server", "cache"}, "10.77.1.11", "", InstanceState::absent,
      InstanceHealth::unknown, "3.1.7", "no host can take it", "server=5",
      make<CircuitBreakerRow>("cache", "start failed 10 times: exit status 1"));
  return make<StatusView>(
      make<LeaderView>(1, "node1", 3), host,
      make<ResourceRow>("web", "myweb", DesiredState::running, ResourceState::degraded, instance,
                        make<ScaleRow>("server", 2, 3, 4)));
}

TEST(CodecApi, KeepsTheNamesAndKindsOfStatus) {
  EXPECT_EQ(
      to_json(cluster()),
      R"({"next_loss":null,"leader":{"id":1,"name":"node1","term":3},)"
      R"("hosts":[{"id":1,"name":"node1","state":"online","voter":true,)"
      R"("address":"10.77.0.11","reason":"","memory_total_bytes":4294967296,)"
      R"("memory_free_bytes":3221225472,"cpus_total":4,"cpus_free":-1,)"
      R"("fencing_status":"none","witness":true,)"
      R"("drain":"no","drained_for_reboot":false,)"
      R"("maintenance":false,"version":"","memory_reserved_bytes":0,"healthy":false,)"
      R"("reason_code":"none","reason_has_advice":false,)"
      R"("disk_total_bytes":0,"disk_free_bytes":0,"reason_codes":[],"links":[],"degraded":"",)"
      R"("storage_classes":[],"last_instances":[],"highest_format_level":0}],)"
      R"("resources":[{"type":"web","name":"myweb","ensure":"running","state":"degraded",)"
      R"("instances":[{"name":"myweb-server-1","roles":["server","cache"],)"
      R"("address":"10.77.1.11","host":"","state":"absent","health":"unknown",)"
      R"("incarnation":"3.1.7","reason":"no host can take it","load":"server=5",)"
      R"("circuit_breakers":[{"role":"cache","reason":"start failed 10 times: exit status 1"}],)"
      R"("reason_code":"","reason_has_advice":false,"overdue":false,"seat":"","interfaces":[],)"
      R"("empty_after_failover":false,"advises_abandon":false,)"
      R"("bound_to":"","rescue_cd":""}],)"
      R"("scale":[{"role":"server","desired":2,"declared":3,"address_count":4}],)"
      R"("quarantine":"",)"
      R"("data_problems":[]}],)"
      R"("local_view":false,"no_leader":"","mass_failure":"","maintenance":"",)"
      R"("network_maintenance":"","network_maintenance_ends_at":"",)"
      R"("failover_capacity":"","failover_capacity_code":"",)"
      R"("shutdown":"","clouds":[],"clock_problem":"","failing_notify_targets":[],)"
      R"("problems":[],"failover_hosts":0,"failing_controllers":[],"overdue_maintenance":[],)"
      R"("expiring_tokens":[],)"
      R"("format_level":0,"possible_format_level":0})");
}

TEST(CodecApi, WritesAMissingLeaderAsNull) {
  StatusView view;
  view.set_local_view(true);
  view.set_no_leader("1 of 3 voters reachable, 2 needed; missing: node2, node3");
  const std::string json = to_json(view);
  EXPECT_EQ(
      json,
      R"({"next_loss":null,"leader":null,"hosts":[],"resources":[],"local_view":true,)"
      R"("no_leader":"1 of 3 voters reachable, 2 needed; missing: node2, node3","mass_failure":"",)"
      R"("maintenance":"","network_maintenance":"","network_maintenance_ends_at":"",)"
      R"("failover_capacity":"","failover_capacity_code":"",)"
      R"("shutdown":"","clouds":[],"clock_problem":"","failing_notify_targets":[],)"
      R"("problems":[],"failover_hosts":0,"failing_controllers":[],"overdue_maintenance":[],)"
      R"("expiring_tokens":[],)"
      R"("format_level":0,"possible_format_level":0})");
  const auto back = from_json<StatusView>(json);
  ASSERT_TRUE(std::holds_alternative<StatusView>(back));
  EXPECT_FALSE(std::get<StatusView>(back).has_leader());
}

TEST(CodecApi, SurvivesARoundTrip) {
  const auto back = from_json<StatusView>(to_json(cluster()));
  ASSERT_TRUE(std::holds_alternative<StatusView>(back));
  EXPECT_EQ(to_json(std::get<StatusView>(back)), to_json(cluster()));
}

TEST(CodecApi, HasTheSameFieldsInYaml) {
  PlanView view;
  *view.add_actions() =
      make<ActionRow>("start", "myweb-server-1", "node2", "host node1 lost", "start it");
  view.set_summary("1 action");
  const manifests::YamlTree tree = manifests::parse_yaml_tree(to_yaml(view), "yaml");
  ASSERT_TRUE(tree.ok());
  ASSERT_EQ(tree.root.entries.size(), 8u);
  EXPECT_EQ(tree.root.entries[0].key, "actions");
  EXPECT_EQ(tree.root.entries[2].value.text, "1 action");
  const manifests::YamlNode& action = tree.root.entries[0].value.children.at(0);
  EXPECT_EQ(action.find("instance")->text, "myweb-server-1");
  EXPECT_EQ(action.entries.back().key, "text");

  const manifests::YamlTree status = manifests::parse_yaml_tree(to_yaml(cluster()), "yaml");
  ASSERT_TRUE(status.ok());
  EXPECT_EQ(status.root.find("leader")->find("term")->text, "3");
  EXPECT_FALSE(status.root.find("leader")->find("term")->quoted) << "numbers are numbers";
  EXPECT_EQ(to_yaml(StatusView{}).rfind("leader: null\nhosts: []\n", 0), 0u);
}

// A `reason` may include the output of a script, which can be any bytes.
TEST(CodecApi, MakesTextValid) {
  const std::vector<std::pair<std::string, std::string>> cases = {
      {"caf\xc3\xa9 \xe2\x82\xac \xf0\x9f\x92\xa8", "caf\xc3\xa9 \xe2\x82\xac \xf0\x9f\x92\xa8"},
      {"a\xff\xfe"
       "b",
       "a??b"},
      {"cut \xe2\x82", "cut ??"},
      {"long \xc0\xaf", "long ??"},
      {"half \xed\xa0\x80", "half ???"},
      {"far \xf4\x90\x80\x80", "far ????"},
  };
  for (const auto& [text, expected] : cases) {
    ErrorView view;
    view.set_error(text);
    const auto back = from_json<ErrorView>(to_json(view));
    ASSERT_TRUE(std::holds_alternative<ErrorView>(back)) << expected;
    EXPECT_EQ(std::get<ErrorView>(back).error(), expected);
  }
}

TEST(CodecApi, RepairsNestedTextsButNotBytes) {
  LogsRequest logs;
  (*logs.mutable_offsets())["a\xff"] = 1;
  EXPECT_EQ(to_json(logs), R"({"role":"","lines":0,"offsets":{"a?":1}})");
  EXPECT_EQ(test::json<ExecRequest>(test::Texts{"\xff"}, "\xff"),
            R"({"command":["?"],"input":"/w=="})");
  EXPECT_NE(to_yaml(make<OutputsView>(make<OutputRow>("a\xff"))).find("a?"), std::string::npos);
}

TEST(CodecApi, ReadsTheStateOfANewerAgentAsUnknown) {
  const auto row = std::get<HostRow>(from_json<HostRow>(R"({"state":"rebooting"})"));
  EXPECT_EQ(word(row.state()), "unknown");
}

TEST(CodecApi, RefusesMillionsOfEmptyParts) {
  std::string json = "{\"resources\":[{}";
  for (int i = 0; i < 300'000; ++i) json += ",{}";
  const auto read = read_declarations(json + "]}");
  ASSERT_TRUE(std::holds_alternative<JsonError>(read));
  EXPECT_EQ(std::get<JsonError>(read).text, "too many elements");
}

TEST(CodecApi, CarriesResourcesAndTypesWhole) {
  Declarations request;
  Resource resource;
  resource.name = {"myweb"};
  resource.type = "web";
  resource.type_digest = "abc";
  resource.roles[{"server"}].slots = {{"10.77.1.11", "web.qcow2", 1},
                                      {"10.77.1.12", "web.qcow2", 2}};
  resource.roles[{"server"}].count = 1;
  resource.domain_template = "<domain>\n\xff</domain>";
  resource.pool = {"node1"};
  resource.memory_kib = 1234567;
  resource.attributes["port"] = "80";
  resource.secrets["app_password"] = "s\"e\ncret";
  resource.network = NetworkBy::cloud_init;
  resource.cloud_init = {"#!/bin/sh\n\xff", {"ssh-ed25519 AAAA me"}};
  resource.ssh = {"admin", "-----BEGIN\n\xff"};
  request.resources = {resource};
  request.places["myweb"] = {"m.yaml:2:3", "m.yaml:9:5", {{"10.77.1.10", "ips:4:1"}}};
  request.types["web"] = {{"type.yaml", "type: web\n"}, {"start", "#!/bin/sh\n\xfe\n"}};
  const auto back = read_declarations(test::json(request));
  ASSERT_TRUE(std::holds_alternative<Declarations>(back)) << std::get<JsonError>(back).text;
  EXPECT_EQ(std::get<Declarations>(back).resources, request.resources);
  EXPECT_EQ(std::get<Declarations>(back).types, request.types);
  const Places& places = std::get<Declarations>(back).places.at("myweb");
  EXPECT_EQ(places.title, "m.yaml:2:3");
  EXPECT_EQ(places.first_mac, "m.yaml:9:5");
  EXPECT_EQ(places.addresses, request.places.at("myweb").addresses);
}

TEST(CodecApi, RefusesInvalidJson) {
  EXPECT_TRUE(std::holds_alternative<JsonError>(read_declarations("")));
  EXPECT_TRUE(std::holds_alternative<JsonError>(read_declarations("{\"resources\": 3}")));
  EXPECT_TRUE(std::holds_alternative<JsonError>(read_declarations("{\"resources\": [{}]}")));
  // An unknown field from a newer program is ignored.
  EXPECT_TRUE(std::holds_alternative<ErrorView>(from_json<ErrorView>(R"({"error":"a","x":[1]})")));
}

TEST(Json, AGetOrADeleteHasItsFieldsInThePathAndTheQuery) {
  SnapshotRequest request;
  request.set_name("a/b");
  request.set_instance("x&dry_run=false");
  request.set_dry_run(true);
  const EncodedRequest deletion = encode_request("DELETE", "/snapshots/{name}", request);
  EXPECT_EQ(deletion.target, "/snapshots/a%2Fb?dry_run=true&instance=x%26dry_run%3Dfalse");
  EXPECT_EQ(deletion.body, "");
  EXPECT_EQ(encode_request("POST", "/snapshots", request).body, to_request_json(request));
}

TEST(Json, ReadsOnlyTimesInRfc3339) {
  for (const char* text :
       {"2024-05-01T10:00:00Z", "2024-05-01T10:00:00.750Z", "2024-05-01T12:00:00+02:00"})
    EXPECT_EQ(parse_timestamp(text), 1714557600) << text;
  for (const char* text : {"", "1714557600", "2024-05-01T10:00:00", "2024-05-01T10:00:00Zx"})
    EXPECT_EQ(parse_timestamp(text), std::nullopt) << text;
}

}  // namespace
}  // namespace cierzo::api::json_test
