// The live view in virtual time: the messages to subscribers, and the number of polls.
#include "agent/api/http/event_stream.hpp"

#include <gtest/gtest.h>

#include "agent/api/route.hpp"
#include "agent/proto/json.hpp"
#include "tests/support/api_messages.hpp"
#include "tests/support/virtual_executor.hpp"

namespace cierzo::api::event_stream_test {
namespace {

using namespace std::chrono_literals;

class EventStreamTest : public testing::Test {
 protected:
  // Fakes the API. A request for events waits if there are none; all others return at once.
  void ask(const ApiRequest& request, const Answer& answer) {
    asked_.push_back(request.target);
    const auto target = std::get<Target>(parse_target(request.method, request.target));
    if (target.route->path == "/v1/version")
      return answer({200, R"({"software":"1","host":"node1"})"});
    if (target.route->path == "/v1/status") {
      if (silent_) return;
      return answer({200, to_json(status_)});
    }
    auto view = test::make<EventsView>(source_);
    for (const EventRow& event : events_) {
      if (to_integer(event.sequence()) > target.after) *view.add_events() = event;
    }
    if (!view.events().empty()) return answer({200, to_json(view)});
    executor_.after(target.wait, [answer, source = source_] {
      answer({200, test::json<EventsView>(source)});
      answer({200, test::json<EventsView>(source)});  // The leader answers a long poll twice.
    });
  }

  std::uint64_t watch(std::vector<std::string>& received) {
    return feed_.subscribe(
        [&received](const EventStream::Text& text) { received.push_back(*text); });
  }

  static std::size_t count(const std::vector<std::string>& received, const std::string& what) {
    return static_cast<std::size_t>(
        std::count_if(received.begin(), received.end(),
                      [&](const std::string& text) { return text.find(what) != text.npos; }));
  }

  VirtualExecutor executor_;
  StatusView status_;
  std::string source_ = "one";
  std::vector<EventRow> events_ = {
      test::make<EventRow>(1, "t", "node1", "leader", "node1", "node1 leads")};
  bool silent_ = false;
  std::vector<std::string> asked_, received_;
  EventStream feed_{
      [this](const ApiRequest& request, const Answer& answer) { ask(request, answer); },
      [this](Duration pause, std::function<void()> then) {
        executor_.after(pause, std::move(then));
      }};
};

TEST_F(EventStreamTest, SendsTheStatusAndThenItsChanges) {
  watch(received_);
  EXPECT_EQ(count(received_, "event: agent\ndata: {\"software\":\"1\",\"host\":\"node1\"}\n\n"),
            1U);
  EXPECT_EQ(count(received_, "event: status\n"), 1U);
  EXPECT_EQ(count(received_, "node1 leads"), 1U);
  executor_.run_for(3s);
  EXPECT_EQ(count(received_, "event: status\n"), 1U) << "nothing has changed";
  EXPECT_GE(count(received_, "event: unchanged\n"), 2U);
  status_.set_mass_failure("2 of 3 hosts are lost");
  executor_.run_for(1s);
  EXPECT_EQ(count(received_, "2 of 3 hosts are lost"), 1U);
}

TEST_F(EventStreamTest, ASecondAnswerBeginsNoSecondPoll) {
  watch(received_);
  executor_.run_for(1min);
  EXPECT_LE(count(asked_, "/v1/events"), 12U);
}

TEST_F(EventStreamTest, SharesOnePollAndStopsWithoutSubscribers) {
  std::vector<std::vector<std::string>> pages(20);
  std::vector<std::uint64_t> watching;
  for (auto& page : pages) watching.push_back(watch(page));
  asked_.clear();
  executor_.run_for(10s);
  EXPECT_LE(asked_.size(), 12U);
  EXPECT_EQ(count(pages.back(), "event: status\n"), 1U)
      << "a later subscriber also gets the status";
  for (const std::uint64_t subscription : watching) feed_.unsubscribe(subscription);
  executor_.run_for(30s);
  asked_.clear();
  executor_.run_for(5min);
  EXPECT_TRUE(asked_.empty());
  watch(received_);
  EXPECT_EQ(count(received_, "event: status\n"), 1U) << "polling restarts";
}

// Events are sorted by time, so one that was replicated late has a higher number than its
// successor.
TEST_F(EventStreamTest, SendsNoEventTwice) {
  events_ = {test::make<EventRow>(3, "1", "node2", "host", "node2", "replicated late"),
             test::make<EventRow>(2, "2", "node1", "host", "node3", "node3 is online")};
  watch(received_);
  executor_.run_for(20s);
  EXPECT_EQ(count(received_, "replicated late"), 1U);
  EXPECT_EQ(count(received_, "node3 is online"), 1U);
}

// Another leader has its own sequence numbers, which may be lower.
TEST_F(EventStreamTest, RestartsTheSequenceAfterAnElection) {
  events_.push_back(test::make<EventRow>(2, "t", "node1", "host", "node3", "node3 is online"));
  watch(received_);
  executor_.run_for(1s);
  source_ = "two";
  events_ = {test::make<EventRow>(1, "t", "node2", "leader", "node2", "node2 leads")};
  executor_.run_for(30s);
  EXPECT_EQ(count(received_, "node2 leads"), 1U);
}

// The page must distinguish an unreachable leader from a dead agent.
TEST_F(EventStreamTest, SendsKeepAlivesWhileTheLeaderIsUnreachable) {
  silent_ = true;
  watch(received_);
  executor_.run_for(20s);
  EXPECT_EQ(count(received_, "event: status\n"), 0U);
  EXPECT_GE(count(received_, ": keep-alive\n\n"), 9U);
}

}  // namespace
}  // namespace cierzo::api::event_stream_test
