// Authorization over TCP: tokens, host names and cross-origin requests.
#include "agent/api/token_auth.hpp"

#include <gtest/gtest.h>
#include <sys/stat.h>

#include <fstream>

#include "tests/agent/api/api_server.hpp"

namespace cierzo::api {
namespace {

const std::string reader = "reads-and-changes-nothing", admin = "operates-the-whole-cluster";

int status(const WebAccess& access, const WebRequest& request) {
  const auto refused = refusal(access, request);
  return refused ? refused->status : 200;
}

WebRequest get(const std::string& host, const std::string& target = "/v1/status") {
  return {"GET", target, host, {}, {}, {}, {}};
}

const WebAccess here{true, {}, {"cierzo.example"}};
const WebAccess closed{false, {{Role::reader, reader}, {Role::operating, admin}}, {}};

TEST(WebAccess, AcceptsOnlyItsOwnHostNames) {
  for (const char* host : {"127.0.0.1:7480", "localhost:7480", "localhost", "[::1]:7480",
                           "10.77.0.11", "cierzo.example", "cierzo.example:80"}) {
    EXPECT_EQ(status(here, get(host)), 200) << host;
  }
  // DNS rebinding: an attacker's name that resolves to 127.0.0.1 would pass the same-origin policy.
  for (const char* host :
       {"evil.example:7480", "127.0.0.1.evil.example", "localhost.evil.example", "cafe.de", ""}) {
    EXPECT_EQ(status(here, get(host)), 421) << host;
  }
}

TEST(WebAccess, RefusesCrossOriginRequests) {
  WebRequest request = get("localhost:7480");
  request.origin = "http://localhost:7480";
  EXPECT_EQ(status(here, request), 200);
  for (const char* origin : {"https://evil.example", "http://localhost:3000", "null"}) {
    request.origin = origin;
    EXPECT_EQ(status(here, request), 403) << origin;
  }
  request.origin.clear();
  request.fetch_site = "cross-site";
  request.fetch_mode = "no-cors";  // <img src="http://localhost:7480/v1/status">
  EXPECT_EQ(status(here, request), 403);
  request.fetch_mode = "navigate";  // The user follows a link to the page.
  EXPECT_EQ(status(here, request), 200);
}

TEST(WebAccess, ChangesNothingWithoutAToken) {
  for (const char* target : {"/v1/apply", "/v1/plan", "/v1/resources/myweb/stop",
                             "/v1/hosts/change", "/v1/confirm-lost", "/v1/nothing"}) {
    WebRequest request = get("localhost", target);
    request.method = "POST";
    EXPECT_NE(status(here, request), 200) << target;
  }
  EXPECT_NE(status(here, get("localhost", "/v1/resources/myweb/outputs")), 200) << "for operators";
}

TEST(WebAccess, GivesEachTokenItsRole) {
  const auto with = [](WebRequest request, const std::string& token) {
    request.authorization = "Bearer " + token;
    return status(closed, request);
  };
  WebRequest change = get("10.0.0.1", "/v1/apply");
  change.method = "POST";
  EXPECT_EQ(status(closed, get("10.0.0.1")), 401);
  EXPECT_EQ(status(closed, get("10.0.0.1", "/metrics")), 401);
  EXPECT_EQ(status(closed, get("10.0.0.1", "/")), 200) << "the page itself asks for the token";
  EXPECT_EQ(with(get("10.0.0.1"), "something-else-altogether"), 401);
  EXPECT_EQ(with(get("10.0.0.1"), ""), 401);
  EXPECT_EQ(with(get("10.0.0.1"), reader), 200);
  EXPECT_EQ(with(change, reader), 403);
  EXPECT_EQ(with(change, admin), 200);
  change.target = "/v1/cluster/recover";
  EXPECT_EQ(with(change, admin), 403) << "only root may recover, on the control socket";
}

TEST(WebAccess, ReadsOnlyValidPrivateTokenFiles) {
  const test::ScratchDirectory directory;
  const std::string path = directory.path + "/tokens";
  const auto load_result = [&](const std::string& text, mode_t mode) -> std::string {
    std::ofstream(path) << text;
    ::chmod(path.c_str(), mode);
    try {
      return std::to_string(read_tokens(path).size()) + " tokens";
    } catch (const std::runtime_error& error) {
      return error.what();
    }
  };
  const std::string good = "# Prometheus\nreader " + reader + "\n\noperator " + admin + " # Ana\n";
  EXPECT_EQ(load_result(good, 0600), "2 tokens");
  EXPECT_EQ(load_result(good, 0640),
            path + " is accessible to other users; run: chmod 600 " + path);
  EXPECT_EQ(load_result("root " + admin, 0600),
            path + ":1: must be 'reader SECRET' or 'operator SECRET'");
  EXPECT_EQ(load_result("\nreader short", 0600),
            path + ":2: the secret is too short; generate one with: openssl rand -hex 32");
  EXPECT_EQ(load_result("", 0600), path + " contains no tokens");
}

}  // namespace
}  // namespace cierzo::api
