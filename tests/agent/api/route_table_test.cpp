// Rules that every row of the route table must follow.
#include "agent/api/route_table.hpp"

#include <gtest/gtest.h>

#include <cstdlib>
#include <fstream>
#include <sstream>

#include "agent/api/openapi/conformance.hpp"
#include "agent/proto/error_codes.hpp"
#include "resources/common/stability.hpp"
#include "tests/support/source_path.hpp"

namespace cierzo::api::route_table_test {
namespace {

TEST(RouteTable, IsConsistent) {
  for (const Route& route : route_table) {
    SCOPED_TRACE(route.path);
    EXPECT_FALSE(route.summary.empty());
    const bool mutates = route.mutates == Mutates::yes;
    const Role least = route.path == "/v1/login"                                 ? Role::none
                       : route.path == "/v1/session" || route.path == "/v1/seat" ? Role::seat
                                                                                 : Role::reader;
    EXPECT_GE(route.role, mutates ? Role::operating : least);
    EXPECT_FALSE(mutates && route.method == "GET");
    EXPECT_FALSE(mutates && route.served_by == ServedBy::leader_or_local);
    EXPECT_EQ(route.locate != nullptr, route.served_by == ServedBy::instance_host);
    EXPECT_EQ(route.scope == Scope::resource, route.path.find("{resource}") != route.path.npos);
    EXPECT_EQ(route.scope == Scope::instance || route.scope == Scope::console,
              route.path.find("{instance}") != route.path.npos);
    // A parameter in braces is itself a valid name.
    const auto found = parse_target(std::string(route.method), std::string(route.path));
    EXPECT_EQ(std::get<Target>(found).route, &route) << "an earlier row hides it";
  }
}

// A change that counted as a read would be repeated after a change of leader.
// (rule 10: leader lease check)
TEST(RouteTable, OnlyKnownPostsAreReads) {
  for (const Route& route : route_table) {
    if (route.method == "GET" || route.mutates == Mutates::yes) continue;
    // Sessions are local to a host, so their requests are never forwarded.
    if (route.path.starts_with("/v1/login") || route.path == "/v1/session") continue;
    EXPECT_TRUE(route.path.starts_with("/v1/plan") ||
                route.path == "/v1/host/cancel-migrations" ||       // It is idempotent.
                route.path == "/v1/notifications/{target}/test" ||  // It is never forwarded.
                route.path == "/v1/jobs/{job}/directory" ||         // It is never forwarded.
                route.path.ends_with("/logs") || route.path.ends_with("/input"))
        << route.path;
  }
}

TEST(RouteTable, SuggestsValidPathsAndMethods) {
  const auto refusal = [](const std::string& method, const std::string& path) {
    const auto view = from_json<ErrorView>(std::get<ApiResponse>(parse_target(method, path)).body);
    return std::get<ErrorView>(view).error() + "|" + std::get<ErrorView>(view).hint();
  };
  EXPECT_EQ(refusal("POST", "/v1/resources/a/b"),
            "/v1/resources/a/b: no such path|valid endings: settings, undelete, "
            "stop, start, scale, retry, outputs, "
            "history, seats, reimage, snapshots, snapshots/rollback, "
            "snapshots/{name}, clone, rehearse, drill");
  EXPECT_EQ(refusal("POST", "/v1/instances/a"),
            "/v1/instances/a: no such path|valid endings: start, stop, restart, reset, migrate, "
            "exec, logs, console");
  EXPECT_EQ(refusal("GET", "/v1/resources/a/stop"),
            "GET /v1/resources/a/stop: method not allowed|use POST");
  EXPECT_EQ(refusal("POST", "/v1/instances//exec"),
            "/v1/instances//exec: the instance name is missing|");
  EXPECT_EQ(refusal("GET", "/v1/describe/"), "/v1/describe/: the name is missing|");
}

TEST(RouteTable, AResponseMustBeTheDescribedMessage) {
  const Route& route = *std::get<Target>(parse_target("GET", "/v1/manifests")).route;
  EXPECT_TRUE(matches_openapi(route, {200, to_json(ManifestsView{})}));
  EXPECT_TRUE(matches_openapi(route, {404, to_json(ErrorView{})}));
  EXPECT_FALSE(matches_openapi(route, {200, to_json(ManifestView{})}));
  EXPECT_FALSE(matches_openapi(route, {404, to_json(ManifestsView{})}));
}

TEST(RouteTable, TheManualListsEachErrorCode) {
  const auto read = [](const std::string& path) {
    std::ostringstream file;
    file << std::ifstream(source_path(path)).rdbuf();
    return file.str();
  };
  const std::string reference = read("docs/reference/http-api.md");
  const std::string guide = read("docs/guides/automation.md");
  for (const ErrorCode& code : error_codes) {
    const std::string cell = " | `" + std::string(code.name) + "` | ";
    const std::string row = "| " + std::to_string(code.exit) + cell +
                            (code.is_retryable ? "yes | " : "no | ") + std::string(code.meaning);
    EXPECT_NE(guide.find(row), std::string::npos) << row;
    if (code.http_status == 0) continue;
    EXPECT_NE(reference.find("| " + std::to_string(code.http_status) + cell), std::string::npos)
        << code.name;
  }
}

TEST(RouteTable, MatchesTheReferencePage) {
  const std::string path = source_path("docs/reference/http-api.md");
  std::ostringstream table, file;
  table << "| request | role | [stability](stability.md) | purpose |\n|---|---|---|---|\n";
  for (const Route& route : route_table) {
    table << "| `" << route.method << " " << route.path << "` | " << role_name(route.role) << " | "
          << stability_name(stability_of(InterfaceKind::route, route.name())) << " | "
          << route.summary << " |\n";
  }
  file << std::ifstream(path).rdbuf();
  const std::string page = file.str();
  const std::size_t begin = page.find("| request |"), end = page.find("\n\n", begin);
  ASSERT_NE(end, std::string::npos) << path << " has no route table";
  const std::string expected = page.substr(0, begin) + table.str() + page.substr(end + 1);
  if (std::getenv("CIERZO_REWRITE") != nullptr) {
    std::ofstream(path) << expected;
  } else {
    EXPECT_EQ(page, expected) << "refresh the page with CIERZO_REWRITE=1";
  }
}

}  // namespace
}  // namespace cierzo::api::route_table_test
