// Forwarding to the leader: a change runs at most once, and begins in time or never.
// (rule 10: leader lease check)
#include "tests/agent/api/router_fixture.hpp"

namespace cierzo::leader_forwarding_test {
namespace {

using namespace std::chrono_literals;
using test::RouterTest;
using test::term;

TEST_F(RouterTest, ForwardsToTheLeader) {
  leads_ = false;
  elsewhere_ = HostId{2};
  EXPECT_FALSE(ask("GET", "/v1/status", "", 100ms));
  ASSERT_EQ(forwards().size(), 1U);
  EXPECT_EQ(forwards()[0].target, "/v1/status");
}

TEST_F(RouterTest, IgnoresAResponseFromAnotherHost) {
  leads_ = false;
  elsewhere_ = HostId{2};
  std::optional<api::ApiResponse> answer;
  router_.handle({"GET", "/v1/status", ""},
                 [&answer](const api::ApiResponse& response) { answer = response; });
  router_.forward_answered(HostId{3}, {forwards().at(0).id, 200, "forged"});
  EXPECT_FALSE(answer);
  router_.forward_answered(HostId{2}, {forwards().at(0).id, 200, "real"});
  ASSERT_TRUE(answer);
  EXPECT_EQ(answer->body, "real");
}

// The JSON of a full catalog does not fit into one message.
TEST_F(RouterTest, ReassemblesALongResponse) {
  const std::string whole = std::string(answer_part_bytes, 'a') + std::string(5, 'b');
  leads_ = false;
  elsewhere_ = HostId{2};
  std::optional<api::ApiResponse> answer;
  const auto ask_again = [&] {
    answer.reset();
    router_.handle({"GET", "/v1/catalog", ""},
                   [&answer](const api::ApiResponse& response) { answer = response; });
    return forwards().back().id;
  };
  std::string id = ask_again();
  router_.forward_answered(HostId{2}, {id, 200, whole.substr(0, answer_part_bytes), 0, true});
  EXPECT_FALSE(answer);
  router_.forward_answered(HostId{2}, {id, 200, whole.substr(answer_part_bytes), 1, false});
  ASSERT_TRUE(answer);
  EXPECT_TRUE(answer->body == whole);
  id = ask_again();
  router_.forward_answered(HostId{2}, {id, 200, "the end", 1, false});
  EXPECT_FALSE(answer) << "the first part is missing";
}

// A new leader responds with 503 while it is still recovering the catalog.
TEST_F(RouterTest, RetriesWhileTheLeaderIsNotReady) {
  leads_ = false;
  elsewhere_ = HostId{2};
  std::optional<api::ApiResponse> answer;
  router_.handle({"GET", "/v1/status", ""},
                 [&answer](const api::ApiResponse& response) { answer = response; });
  router_.forward_answered(HostId{2}, {forwards().at(0).id, 503, ""});
  executor_.run_for(500ms);
  EXPECT_FALSE(answer);
  ASSERT_EQ(forwards().size(), 2U);
  router_.forward_answered(HostId{2}, {forwards().at(1).id, 200, "now"});
  ASSERT_TRUE(answer);
  EXPECT_EQ(answer->body, "now");
}

// A change that was sent to a former leader has an unknown outcome. (rule 10: leader lease check)
TEST_F(RouterTest, ReportsAnUnknownOutcomeAfterALeaderChange) {
  leads_ = false;
  elsewhere_ = HostId{2};
  std::optional<api::ApiResponse> answer;
  router_.handle({"POST", "/v1/resources/shop/stop", ""},
                 [&answer](const api::ApiResponse& response) { answer = response; });
  elsewhere_ = HostId{3};
  elsewhere_term_ = 10;
  router_.leader_changed();
  ASSERT_TRUE(answer);
  EXPECT_EQ(answer->status, 504);
}

// An unreachable leader may still begin the change. Only a new term, even of the same host, or the
// expiry of the request rules that out. (rule 10: leader lease check)
TEST_F(RouterTest, WaitsWhileAChangeMayStillBegin) {
  leads_ = false;
  elsewhere_ = HostId{2};
  std::optional<api::ApiResponse> answer;
  const auto stop = [&] {
    answer.reset();
    router_.handle({"POST", "/v1/resources/shop/stop", ""},
                   [&answer](const api::ApiResponse& response) { answer = response; });
  };
  stop();
  elsewhere_.reset();
  router_.leader_changed();
  executor_.run_for(4s);
  EXPECT_FALSE(answer);
  elsewhere_ = HostId{2};
  router_.leader_changed();
  EXPECT_FALSE(answer) << "the same leader in the same term";
  elsewhere_term_ = 10;
  router_.leader_changed();
  ASSERT_TRUE(answer);
  EXPECT_EQ(answer->status, 504);

  stop();
  const Forward sent = forwards().back();
  elsewhere_.reset();
  router_.leader_changed();
  executor_.run_for(sent.valid);
  EXPECT_FALSE(answer);
  executor_.run_for(15s);
  ASSERT_TRUE(answer);
  EXPECT_EQ(answer->status, 504);
}

// The leader measures a request's age from its own heartbeat, on its own clock.
// (rule 10: leader lease check)
TEST_F(RouterTest, SendsTheNewestHeartbeatWithARequest) {
  leads_ = false;
  elsewhere_ = HostId{2};
  EXPECT_FALSE(ask("POST", "/v1/resources/shop/stop", "", 100ms));
  ASSERT_EQ(forwards().size(), 1U);
  EXPECT_EQ(forwards()[0].term, (Term{9, HostId{2}}));
  EXPECT_EQ(forwards()[0].heartbeat_at, Time(77s));
  EXPECT_EQ(forwards()[0].valid, Duration(3500ms));
}

// A late change is refused without any effect, and its sender retries.
TEST_F(RouterTest, RefusesALateChange) {
  store(plain("shop", "10.0.0.11"));
  in_time_ = false;
  for (const std::string method : {"POST", "HOLD"}) {
    router_.forwarded(HostId{2}, {method, method, "/v1/resources/shop/stop", "", term});
    const auto* refused = std::get_if<ForwardAnswer>(&sent_.back().second);
    ASSERT_NE(refused, nullptr);
    EXPECT_EQ(refused->status, 503);
    EXPECT_NE(refused->body.find("too late; nothing was changed"), std::string::npos);
  }
  EXPECT_TRUE(written_.empty());
  sent_.clear();
  router_.forwarded(HostId{2}, {"read", "GET", "/v1/status", ""});
  executor_.run_for(10ms);
  ASSERT_EQ(sent_.size(), 1U) << "a late read is still served";
  EXPECT_EQ(std::get<ForwardAnswer>(sent_[0].second).status, 200);
}

// A request can expire while it waits for another write.
TEST_F(RouterTest, RefusesAChangeThatExpiresWhileItWaits) {
  store(plain("shop", "10.0.0.11"));
  writing_ = true;
  router_.forwarded(HostId{2}, {"one", "POST", "/v1/resources/shop/stop", ""});
  executor_.run_for(1s);
  EXPECT_TRUE(sent_.empty());
  in_time_ = false;
  writing_ = false;
  executor_.run_for(1s);
  ASSERT_EQ(sent_.size(), 1U);
  EXPECT_EQ(std::get<ForwardAnswer>(sent_[0].second).status, 503);
  EXPECT_TRUE(written_.empty());
}

// The sender has already reported an unknown outcome, so the next leader must not get the request.
TEST_F(RouterTest, DoesNotForwardAgainToTheNextLeader) {
  store(plain("shop", "10.0.0.11"));
  writing_ = true;
  router_.forwarded(HostId{2}, {"one", "POST", "/v1/resources/shop/stop", ""});
  leads_ = false;
  elsewhere_ = HostId{3};
  executor_.run_for(5s);
  EXPECT_TRUE(forwards().empty());
  ASSERT_EQ(sent_.size(), 1U);
  EXPECT_EQ(std::get<ForwardAnswer>(sent_[0].second).status, 503);
}

// The sender retries a request that was refused as late, until its own timeout.
TEST_F(RouterTest, RetriesALateChangeWithAnotherId) {
  leads_ = false;
  elsewhere_ = HostId{2};
  std::optional<api::ApiResponse> answer;
  router_.handle({"POST", "/v1/resources/shop/stop", ""},
                 [&answer](const api::ApiResponse& response) { answer = response; });
  router_.forward_answered(HostId{2}, {forwards().at(0).id, 503, "late"});
  executor_.run_for(1s);
  ASSERT_EQ(forwards().size(), 2U);
  EXPECT_NE(forwards()[0].id, forwards()[1].id);
  executor_.run_for(1500ms);
  router_.forward_answered(HostId{2}, {forwards().at(1).id, 503, "late"});
  ASSERT_TRUE(answer);
  EXPECT_EQ(answer->body, "late");
}

// A request from an earlier run of an agent must not mark the current run as stopped.
TEST_F(RouterTest, RecordsAStopOnlyForTheCurrentRun) {
  reported(HostId{2});
  router_.forwarded(HostId{2}, {"one", "HOLD", "/v1/hosts/self", "another"});
  EXPECT_TRUE(written_.empty());
  EXPECT_EQ(std::get<ForwardAnswer>(sent_.back().second).status, 409);
  router_.forwarded(HostId{2}, {"two", "HOLD", "/v1/hosts/self", "run"});
  EXPECT_EQ(written_.size(), 1U);
}

// The network may duplicate a message. A repeated delete must not remove what was applied since.
TEST_F(RouterTest, IgnoresADuplicateChange) {
  store(plain("shop", "10.0.0.11"));
  router_.forwarded(HostId{2}, {"one", "POST", "/v1/resources/shop/stop", ""});
  ASSERT_EQ(written_.size(), 1U);
  router_.forwarded(HostId{2}, {"one", "POST", "/v1/resources/shop/stop", ""});
  EXPECT_EQ(written_.size(), 1U);
  router_.forwarded(HostId{3}, {"one", "POST", "/v1/resources/shop/stop", ""});
  EXPECT_EQ(written_.size(), 2U) << "the same ID from another host";
  router_.forwarded(HostId{2}, {"two", "POST", "/v1/resources/shop/stop", ""});
  EXPECT_EQ(written_.size(), 3U) << "a new ID";
}

// The sender may have retried a refused request under another ID, so a duplicate must be ignored.
TEST_F(RouterTest, IgnoresADuplicateOfARefusedChange) {
  store(plain("shop", "10.0.0.11"));
  leads_ = false;
  router_.forwarded(HostId{2}, {"one", "POST", "/v1/resources/shop/stop", ""});
  leads_ = true;
  router_.forwarded(HostId{2}, {"one", "POST", "/v1/resources/shop/stop", ""});
  EXPECT_TRUE(written_.empty());
  router_.forwarded(HostId{2}, {"two", "POST", "/v1/resources/shop/stop", ""});
  EXPECT_EQ(written_.size(), 1U);
}

}  // namespace
}  // namespace cierzo::leader_forwarding_test
