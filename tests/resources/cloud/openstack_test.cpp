// The OpenStack driver with responses that the real services of `tests/run cloud` never give, and
// how its credentials are found.
#include <gtest/gtest.h>

#include "resources/common/base64.hpp"
#include "resources/providers/openstack/driver.hpp"
#include "resources/providers/openstack/settings.hpp"

namespace cierzo::openstack::openstack_test {
namespace {

using namespace std::chrono_literals;
using cloud_http::Response;

// The JSON of these tests has single quotes.
Response json(std::string body, long status = 200) {
  std::ranges::replace(body, '\'', '"');
  return {status, body};
}

std::string service(const std::string& type, const std::string& url,
                    const std::string& place = "one") {
  return "{'type':'" + type + "','endpoints':[{'interface':'public','region_id':'" + place +
         "','url':'https://" + url + "'}]}";
}

Response token(const std::string& compute = service("compute", "nova/v2.1")) {
  Response made = json(
      "{'token':{'project':{'id':'p'},'issued_at':'2001-01-01T23:55:00.000000Z',"
      "'expires_at':'2001-01-02T00:05:00.000000Z','catalog':[" +
      compute + "," + service("network", "neutron/") + "," + service("image", "glance/v2") + "]}}");
  made.headers["x-subject-token"] = "the-token";
  return made;
}

const std::string log_in = "POST keystone/v3/auth/tokens", create_server = "POST nova/v2.1/servers",
                  list_servers = "GET nova/v2.1/servers/detail",
                  list_ports = "GET neutron/v2.0/ports",
                  delete_port = "DELETE neutron/v2.0/ports/p1";
const std::string our_server = "{'id':'s1','status':'ACTIVE','tags':['cierzo:cluster=us']}";

class OpenStackDriver : public testing::Test {
 protected:
  OpenStackDriver() { provider().complete(cloud); }

  CloudReply launch() {
    sent.clear();
    return driver.launch(cloud, {"t", "debian", "small", "lab", {}, false, user_data, {}});
  }
  CloudReply list() { return driver.list(cloud, "us"); }

  Cloud cloud{"uni", "openstack", "https://keystone/", {}, {{"password", "the-password"}}};
  const std::string user_data = std::string(300, 'k');
  // By method and URL. Everything else is not found.
  std::map<std::string, Response> responses = {
      {log_in, token()},
      {"GET glance/v2/images", json("{'images':[{'id':'i1','name':'debian'}]}")},
      {"GET nova/v2.1/flavors", json("{'flavors':[{'id':'f1','name':'small'}]}")},
      {"GET neutron/v2.0/networks", json("{'networks':[{'id':'n1','name':'lab'}]}")},
      {"POST neutron/v2.0/ports", json("{'port':{'id':'p1'}}")},
      {create_server, json("{'server':{'id':'s1'}}", 202)},
      {list_servers, json("{'servers':[]}")},
      {list_ports, json("{'ports':[]}")}};
  std::map<std::string, int> sent;
  Instant now;
  Duration latency{};
  Driver driver{[this](const cloud_http::Request& request) {
                  const std::string key =
                      request.method + " " + request.url.substr(8, request.url.find('?') - 8);
                  ++sent[key];
                  now += latency;
                  return latency > request.limit
                             ? Response{}
                             : value_or(responses, key, json("{'itemNotFound':{}}", 404));
                },
                [this] { return now; }};
};

TEST_F(OpenStackDriver, ATokenIsRenewedAtHalfItsLifetimeAndForNewCredentials) {
  for (const int logins : {1, 1, 1, 2}) {
    EXPECT_TRUE(list().ok());
    EXPECT_EQ(sent[log_in], logins);
    now += 100s;
  }
  cloud.credentials["password"] = "rotated";
  EXPECT_TRUE(list().ok());
  EXPECT_EQ(sent[log_in], 3);
}

TEST_F(OpenStackDriver, ATokenThatCannotBeRenewedIsUsedUntilItExpires) {
  EXPECT_TRUE(list().ok());
  responses[log_in] = {503};
  now += 599s;
  EXPECT_TRUE(list().ok() && list().ok());
  EXPECT_EQ(sent[log_in], 2);
  now += 1s;
  EXPECT_EQ(list().error, CloudError::refused);
}

TEST_F(OpenStackDriver, ARejectedPasswordIsSentAgainAfterFiveMinutesOrOnRequest) {
  responses[log_in] = {401};
  for (const int logins : {1, 1, 1, 2}) {
    EXPECT_TRUE(list().text.starts_with("Keystone rejected"));
    EXPECT_EQ(sent[log_in], logins);
    now += 100s;
  }
  EXPECT_FALSE(driver.verify(cloud, "us").ok());
  EXPECT_EQ(sent[log_in], 3);
  responses[log_in] = token();
  cloud.credentials["password"] = "rotated";
  EXPECT_TRUE(list().ok());
}

TEST_F(OpenStackDriver, ARequestThatMayHaveCreatedAServerIsNotRepeatedAndKeepsItsPort) {
  for (const Response& response :
       {Response{}, json("", 504), json("", 408), json("", 302), json("<html>", 202),
        json("{'server':{'id':'../ports'}}", 202)}) {
    responses[create_server] = response;
    EXPECT_EQ(launch().error, CloudError::unknown) << response.status;
    EXPECT_EQ(sent[create_server], 1);
    EXPECT_EQ(sent[delete_port], 0);
  }
  for (const Response& response : {Response{.sent = false}, json("", 400), json("", 401)}) {
    responses[create_server] = response;
    EXPECT_EQ(launch().error, CloudError::refused) << response.status;
    EXPECT_EQ(sent[delete_port], 1);
  }
}

TEST_F(OpenStackDriver, AnImageThatCreatesVolumesIsRefusedBeforeAnythingIsCreated) {
  responses["GET glance/v2/images"] = json(R"({'images':[{'id':'i1','name':'debian',
    'block_device_mapping':'[{\'snapshot_id\':\'s\',\'delete_on_termination\':false}]'}]})");
  const CloudReply reply = launch();
  EXPECT_EQ(reply.error, CloudError::refused);
  EXPECT_TRUE(reply.text.contains("creates volumes")) << reply.text;
  EXPECT_EQ(sent[create_server] + sent["POST neutron/v2.0/ports"], 0);
}

TEST_F(OpenStackDriver, ASlowPreparationNeverMakesTheOutcomeUnknown) {
  latency = 3500ms;  // The login and the lookups take 14 s, which the port need not share.
  EXPECT_TRUE(launch().ok());
  latency = 6s;
  EXPECT_EQ(launch().error, CloudError::refused);
  EXPECT_EQ(sent[create_server], 0);
}

TEST_F(OpenStackDriver, AMalformedListingIsNeverAnEmptyOne) {
  const std::string deep = std::string(200'000, '[') + std::string(200'000, ']');
  for (const std::string& body : std::vector<std::string>{
           "", "[]", "{}", "{'servers':7}", "{'servers':[null]}", "{'servers':[{'id':7}]}",
           "{'servers':[" + deep + "]}",
           "{'servers':[" + our_server +
               "],'servers_links':[{'rel':'next','href':'https://other/'}]}"}) {
    responses[list_servers] = json(body);
    EXPECT_EQ(list().error, CloudError::unknown) << body.substr(0, 80);
  }
  EXPECT_EQ(sent["GET other/"], 0);
}

TEST_F(OpenStackDriver, ObjectsWithoutOurMarkAreOmittedIfAFilterIsIgnored) {
  responses[list_servers] = json(
      "{'servers':[{'id':'a'},{'id':'b','tags':[1,'cierzo:cluster=us2']}," + our_server + "]}");
  responses[list_ports] =
      json("{'ports':[{'id':'p','name':'cierzo-t','description':'cierzo:cluster=us2'}]}");
  const CloudReply reply = list();
  ASSERT_EQ(reply.instances.size(), 1U);
  EXPECT_EQ(reply.instances[0].id, "s1");
  EXPECT_TRUE(reply.attachments.empty());
}

TEST_F(OpenStackDriver, APortIsUnusedOnlyIfNovaSaysThatItsServerIsGone) {
  responses[list_ports] = json(
      "{'ports':[{'id':'p1','description':'cierzo:cluster=us',"
      "'device_id':'s1','device_owner':'compute:nova'}]}");
  EXPECT_FALSE(list().attachments.at(0).in_use);
  Response& shown = responses["GET nova/v2.1/servers/s1"] = json("", 500);
  EXPECT_FALSE(list().ok());
  shown = json("<html>Not Found</html>", 404);
  EXPECT_FALSE(list().ok());
  EXPECT_FALSE(driver.terminate(cloud, "s1").ok());
  shown = json("{'server':{'id':'s1'}}");
  EXPECT_TRUE(list().attachments.at(0).in_use);
  EXPECT_TRUE(list().instances.empty());
  shown = json("{'server':" + our_server + "}");
  EXPECT_EQ(list().instances.size(), 1U);
}

TEST_F(OpenStackDriver, ErrorsHaveNoSecretsAndNoControlCharacters) {
  responses[create_server] =
      json("{'badRequest':{'message':'Bad\\n\\u001b[2Jthe-token the-password " +
               encode_base64(user_data) + "'}}",
           400);
  EXPECT_EQ(launch().text, "Nova: POST /servers: Bad *** *** ***");
}

TEST_F(OpenStackDriver, ATokenCannotAddHeadersAndACatalogCannotNameAUser) {
  responses[log_in].headers["x-subject-token"] = "a\rHost: other";
  EXPECT_EQ(list().error, CloudError::refused);
  responses[log_in] = token(service("compute", "user@nova"));
  EXPECT_EQ(list().error, CloudError::refused);
  EXPECT_EQ(sent.size(), 1U);
}

TEST_F(OpenStackDriver, SeveralRegionsNeedAChoiceAndTheLegacyApiIsAvoided) {
  responses[log_in] =
      token(service("compute", "far", "two") + "," + service("compute", "nova/v2/p"));
  EXPECT_TRUE(list().text.ends_with("from: one (public), two (public)"));
  cloud.settings[region] = {"one"};
  responses["GET nova/v2.1/p/servers/detail"] = responses.extract(list_servers).mapped();
  EXPECT_TRUE(list().ok());
}

class OpenStackAccount : public testing::Test {
 protected:
  // Returns the error, or an empty string.
  std::string read(const std::string& file = {}, const std::string& profile = {}) {
    cloud = {"uni"};
    const auto error = provider().read_account(
        {file, profile, [this](auto& name) { return value_or(variables, name); },
         [this](auto& path) { return files.contains(path); },
         [this](auto& path) { return files.at(path); }},
        cloud);
    return error ? error->text + "; " + error->advice : "";
  }

  Cloud cloud;
  std::map<std::string, std::string> variables, files = {{"/etc/openstack/clouds.yaml", R"(
clouds:
  uni:
    auth: {auth_url: "https://uni", username: ana, project_name: lab}
    region_name: one
  other:
    auth_type: v3applicationcredential
    auth:
      auth_url: https://other
      application_credential_id: id
      application_credential_secret: 007
)"}};
};

TEST_F(OpenStackAccount, APasswordComesFromSecureYamlOrElseFromTheEnvironment) {
  EXPECT_TRUE(read().starts_with("the credentials lack password"));
  variables["OS_PASSWORD"] = "first";
  EXPECT_EQ(read(), "");
  EXPECT_EQ(credential(cloud, "password"), "first");
  files["/etc/openstack/secure.yaml"] = "clouds: {uni: {auth: {password: second}}}";
  EXPECT_EQ(read(), "");
  EXPECT_EQ(credential(cloud, "password"), "second");
  EXPECT_EQ(cloud_setting(cloud.settings, region), "one");
}

TEST_F(OpenStackAccount, ASelectedEntryIsNotMixedWithAnOpenrcFile) {
  variables = {{"OS_AUTH_URL", "https://rc"},
               {"OS_USERNAME", "u"},
               {"OS_PASSWORD", "p"},
               {"OS_TENANT_NAME", "t"}};
  EXPECT_EQ(read(), "");
  EXPECT_EQ(cloud.endpoint, "https://rc");
  EXPECT_TRUE(read("", "uni").starts_with("the credentials lack password"));
  variables["OS_CLOUD"] = "other";
  EXPECT_EQ(read(), "");
  EXPECT_EQ(cloud.endpoint, "https://other");
  EXPECT_EQ(credential(cloud, "application_credential_secret"), "007");
  EXPECT_EQ(credential(cloud, "password"), "");
  EXPECT_TRUE(read("", "third").ends_with("--profile: other, uni"));
}

TEST_F(OpenStackAccount, ASyntaxErrorQuotesNothingAndAPrivateKeyIsRefused) {
  files["bad"] = "clouds:\n  uni:\n    password: !hunter2 x\n";
  EXPECT_TRUE(read("bad").starts_with("bad:3:"));
  EXPECT_EQ(read("bad").find("hunter2"), std::string::npos);
  variables["OS_CACERT"] = "ca";
  files["ca"] = "-----BEGIN CERTIFICATE----- PRIVATE KEY";
  EXPECT_TRUE(read("", "other").starts_with("cacert must have"));
}

}  // namespace
}  // namespace cierzo::openstack::openstack_test
