// The default lifetime of an API token, and the problem that precedes its end.
#include <gtest/gtest.h>

#include "agent/proto/json.hpp"
#include "agent/runtime/log.hpp"
#include "tests/simulation/cluster/simulator.hpp"

namespace cierzo::simulation::token_expiry_test {
namespace {

using namespace std::chrono_literals;

TEST(TokenExpiry, is_a_problem_in_the_last_three_weeks_of_a_year) {
  log::start(log::Level::error);
  std::int64_t days = 0;
  ClusterOptions options;
  options.clock_error = [&days](HostId) { return days * 24 * 3600; };
  Simulator cluster(options);
  const auto ask = [&](const std::string& target, const std::string& body) {
    const auto reply = cluster.request(HostId{1}, body.empty() ? "GET" : "POST", target, body);
    EXPECT_TRUE(cluster.run_until([&] { return reply->has_value(); }, 15s));
    EXPECT_EQ(reply->value().status, 200) << reply->value().body;
    return reply->value().body;
  };
  ASSERT_TRUE(cluster.run_until([&] { return cluster.leader().has_value(); }, 20s));
  ask("/v1/tokens", R"({"name":"ci","role":"reader"})");
  ask("/v1/tokens", R"({"name":"lasting","role":"reader","ttl_seconds":0})");
  const auto problems_on = [&](int day) {
    days = day;
    cluster.run_for(10s);
    const auto status = api::from_json<api::StatusView>(ask("/v1/status", ""));
    std::string keys;
    for (const api::ProblemRow& row : std::get<api::StatusView>(status).problems())
      keys += row.key();
    return keys;
  };
  EXPECT_EQ(problems_on(343), "");
  EXPECT_EQ(problems_on(345), "token/ci");
  EXPECT_EQ(problems_on(366), "");
}

}  // namespace
}  // namespace cierzo::simulation::token_expiry_test
