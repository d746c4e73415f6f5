// Tests the relay between a console's WebSocket and the API, in virtual time.
#include <gtest/gtest.h>

#include <map>

#include "agent/api/console/relay.hpp"
#include "agent/proto/api.pb.h"
#include "agent/proto/json.hpp"

namespace cierzo::api::console_relay_test {
namespace {

using namespace std::chrono_literals;

class ConsoleRelayTest : public testing::Test {
 protected:
  struct Tab : ConsoleClient {
    Authorization authorize(const std::string& credential) override {
      if (is_revoked) return failure(401, "revoked", "");
      return Identity{Role::operating, credential};
    }
    void send(Message kind, std::string data, std::function<void()> sent) override {
      kind == Message::state ? state = data : output += data;
      if (reads) hub->after({}, std::move(sent));
    }
    void opened() override {}
    void close() override { is_closed = true; }
    [[nodiscard]] int status() const { return std::stoi(state.substr(state.find(':') + 1)); }

    std::shared_ptr<ConsoleHub> hub;
    std::shared_ptr<ConsoleRelay> relay;
    std::string state, output;
    bool reads = true, is_revoked = false, is_closed = false;
  };

  // The guest "flood" always has output, and the others never.
  void serve(const ApiRequest& http, const Answer& answer) {
    const auto request = std::get<ConsoleRequest>(from_json<ConsoleRequest>(http.body));
    typed_ += request.input();
    closes_ += request.close() ? 1 : 0;
    ConsoleView view;
    view.set_session("s");
    if (request.long_poll() && http.target == "flood") view.set_output(std::string(part, 'x'));
    const bool waits = request.long_poll() && view.output().empty();
    hub_->after(waits ? 2000ms : 1ms, [answer, body = to_json(view)] { answer({200, body}); });
  }

  std::shared_ptr<Tab> open(const std::string& vm, const std::string& user = "ana") {
    auto tab = std::make_shared<Tab>();
    tab->hub = hub_;
    tab->relay = std::make_shared<ConsoleRelay>(hub_, tab, vm);
    tab->relay->receive(R"({"authorization": ")" + user + "\"}");
    return tab;
  }

  void run_for(Duration time) {
    const Duration end = now_ + time;
    while (!timers_.empty() && timers_.begin()->first <= end) {
      const auto timer = timers_.extract(timers_.begin());
      now_ = timer.key();
      timer.mapped()();
    }
    now_ = end;
  }

  static constexpr std::size_t part = 64 * 1024;
  Duration now_{};
  std::multimap<Duration, std::function<void()>> timers_;
  std::string typed_;
  int closes_ = 0;
  const Handler api_ = std::bind_front(&ConsoleRelayTest::serve, this);
  const std::shared_ptr<ConsoleHub> hub_ = std::make_shared<ConsoleHub>(
      ConsoleHub{api_, api_, [this](Duration pause, std::function<void()> then) {
                   timers_.emplace(now_ + pause, std::move(then));
                 }});
};

TEST_F(ConsoleRelayTest, ThirtyFloodsShareOneBudgetAndDoNotDelayTyping) {
  std::vector<std::shared_ptr<Tab>> floods;
  for (int i = 0; i < 30; ++i) floods.push_back(open("flood", std::to_string(i)));
  const auto quiet = open("quiet");
  run_for(2s);
  for (const auto& tab : floods) tab->output.clear();
  run_for(3s);
  std::size_t total = 0;
  for (const auto& tab : floods) {
    EXPECT_GE(tab->output.size(), 2 * part);
    total += tab->output.size();
  }
  EXPECT_LE(total, 6'000'000U);
  for (const char* key : {"a", "b", "c"}) quiet->relay->receive(key);
  EXPECT_EQ(typed_, "a");
  run_for(150ms);
  EXPECT_EQ(typed_, "abc");
}

TEST_F(ConsoleRelayTest, NoOutputIsFetchedForAClientThatDoesNotRead) {
  const auto tab = open("flood");
  run_for(2ms);
  tab->reads = false;
  run_for(5s);
  EXPECT_EQ(tab->output.size(), part);
}

TEST_F(ConsoleRelayTest, ARevokedCredentialTypesNothingAndEndsEvenAnIdleConsole) {
  const auto typing = open("one"), idle = open("two");
  run_for(1s);
  typing->is_revoked = idle->is_revoked = true;
  typing->relay->receive("reboot");
  run_for(2s);
  EXPECT_EQ(typed_, "");
  EXPECT_EQ(idle->status(), 401);
  EXPECT_TRUE(typing->is_closed && idle->is_closed);
  EXPECT_EQ(closes_, 2);
}

TEST_F(ConsoleRelayTest, AClientThatLeavesWhileOpeningFreesTheConsole) {
  open("one")->relay->stop();
  run_for(1s);
  EXPECT_EQ(closes_, 1);
  EXPECT_EQ(hub_->users.size(), 0U);
}

TEST_F(ConsoleRelayTest, OneUserCannotTakeAllPlaces) {
  for (std::size_t i = 0; i < user_consoles_max; ++i) open("one");
  const auto again = open("one"), other = open("two", "ben");
  run_for(1s);
  EXPECT_EQ(again->status(), 429);
  EXPECT_EQ(other->status(), 200);
}

TEST_F(ConsoleRelayTest, InputIsBounded) {
  const auto tab = open("one");
  tab->relay->receive(std::string(console_input_max + 1, 'x'));
  EXPECT_EQ(tab->status(), 413);
}

}  // namespace
}  // namespace cierzo::api::console_relay_test
