// Tests exec, logs and console with a fake hypervisor, in virtual time.
#include "agent/worker/guest_sessions.hpp"

#include "agent/proto/json.hpp"
#include "tests/agent/worker/fixture.hpp"
#include "tests/support/api_messages.hpp"

namespace cierzo::guest_sessions_test {
namespace {

using namespace std::chrono_literals;
using test::app1;

class GuestsTest : public test::WorkerTest {
 protected:
  GuestsTest() {
    guests_ =
        std::make_unique<GuestSessions>(executor_, provider_.drivers().console, "node2", *worker_,
                                        [this] { return "id-" + std::to_string(++ids_); });
  }

  void boot() {
    worker_->handle_command(command(1, start_vm(1)));
    const auto answers = [this] {
      std::string why;
      const auto guest = worker_->find_guest_monitor(app1, why);
      return guest && guest->answers();
    };
    ASSERT_TRUE(executor_.run_until(answers, 30s));
  }

  template <class Request>
  api::ApiResponse ask(const Request& request, [[maybe_unused]] Duration wait = {}) {
    std::optional<api::ApiResponse> got;
    const auto answer = [&got](const api::ApiResponse& response) { got = response; };
    if constexpr (std::is_same_v<Request, api::ExecRequest>) {
      guests_->exec(app1, request, wait, answer);
    } else if constexpr (std::is_same_v<Request, api::LogsRequest>) {
      guests_->logs(app1, request, answer);
    } else {
      guests_->console(app1, request, answer);
    }
    executor_.run_until([&] { return got.has_value(); }, 60s);
    return got.value_or(api::ApiResponse{0, "no answer"});
  }
  template <class View>
  static View read(const api::ApiResponse& response) {
    EXPECT_EQ(response.status, 200) << response.body;
    const auto view = api::from_json<View>(response.body);
    return std::holds_alternative<View>(view) ? std::get<View>(view) : View{};
  }

  std::unique_ptr<GuestSessions> guests_;
  int ids_ = 0;
};

TEST_F(GuestsTest, ExecReturnsOutputAndExitCode) {
  boot();
  provider_.set_script(app1, ScriptPurpose::Kind::other, {}, {3, "hello ", 1s});
  const auto view =
      read<api::ExecView>(ask(test::make<api::ExecRequest>(test::Texts{"cat"}, "you")));
  EXPECT_EQ(view.exit_code(), 3);
  EXPECT_EQ(view.output(), "hello you");
  EXPECT_EQ(view.host(), "node2");
  EXPECT_FALSE(view.timed_out() || view.output_truncated());
}

TEST_F(GuestsTest, ExecWaitsForTheVolumesButNotForever) {
  Command start = command(1, start_vm(1));
  std::get<StartVm>(start.action.work).instance.volumes["data"] = {1 << 30, "/data"};
  worker_->handle_command(start);
  executor_.run_for(10s);
  const auto body = test::make<api::ExecRequest>(test::Texts{"id"}, "");
  const auto early = ask(body);
  EXPECT_EQ(early.status, 429) << "so that the client waits";
  EXPECT_NE(early.body.find("are not mounted yet"), std::string::npos) << early.body;
  executor_.run_for(10min);
  EXPECT_EQ(ask(body).status, 200);
}

TEST_F(GuestsTest, ExecTimesOut) {
  boot();
  provider_.set_script(app1, ScriptPurpose::Kind::other, {}, {0, "", 1h});
  const auto view =
      read<api::ExecView>(ask(test::make<api::ExecRequest>(test::Texts{"sleep"}, ""), 5s));
  EXPECT_TRUE(view.timed_out());
  EXPECT_EQ(view.exit_code(), 137);
}

TEST_F(GuestsTest, ExecExplainsWhyAGuestIsUnavailable) {
  const auto body = test::make<api::ExecRequest>(test::Texts{"id"}, "");
  EXPECT_NE(ask(body).body.find("shop-app-1 has no VM on this host"), std::string::npos);
  worker_->handle_command(command(1, start_vm(1)));
  executor_.run_for(500ms);
  const auto booting = ask(body);
  EXPECT_EQ(booting.status, 429) << "so that the client waits";
  EXPECT_NE(booting.body.find("the guest of shop-app-1 is still booting"), std::string::npos);
  executor_.run_for(10s);
  provider_.pause(app1);
  executor_.run_for(1s);
  EXPECT_NE(ask(body).body.find("is paused"), std::string::npos);
  EXPECT_EQ(ask(api::ExecRequest()).status, 400) << "no command";
}

TEST_F(GuestsTest, ExecDoesNotWaitForAGuestThatHangsAfterItsBoot) {
  boot();
  provider_.set_guest_silent(app1, true);
  executor_.run_for(60s);
  const auto hung = ask(test::make<api::ExecRequest>(test::Texts{"id"}, ""));
  EXPECT_EQ(hung.status, 409);
  EXPECT_NE(hung.body.find("the guest of shop-app-1 is not responding"), std::string::npos);
  EXPECT_NE(hung.body.find("agentctl logs shop-app-1"), std::string::npos) << hung.body;
}

TEST_F(GuestsTest, LogsAreTheConsoleAndTheScripts) {
  boot();
  provider_.set_script(app1, ScriptPurpose::Kind::other, {},
                       {0, "\nid-1 app-start 12\nport 80\r\n\x1b[31mis in use\n"});
  const auto view = read<api::LogsView>(ask(test::make<api::LogsRequest>("", 5)));
  ASSERT_EQ(view.parts().size(), 2) << view.warning();
  EXPECT_EQ(view.parts()[0].source(), "console");
  EXPECT_NE(view.parts()[0].text().find("boot-"), std::string::npos);
  EXPECT_EQ(view.parts()[1].source(), "app-start");
  EXPECT_EQ(view.parts()[1].text(), "port 80\nis in use\n");
  EXPECT_EQ(view.parts()[1].offset(), 12);
  provider_.set_guest_silent(app1, true);
  executor_.run_for(30s);
  const auto silent = read<api::LogsView>(ask(test::make<api::LogsRequest>("", 5)));
  EXPECT_EQ(silent.parts().size(), 1) << "the console needs no guest agent";
  EXPECT_NE(silent.warning().find("the guest is not responding"), std::string::npos);
}

TEST_F(GuestsTest, AConsoleIsExclusiveUntilTakenOver) {
  boot();
  const auto call = [&](const api::ConsoleRequest& request) { return ask(request); };
  const auto mine = read<api::ConsoleView>(call({}));
  EXPECT_EQ(read<api::ConsoleView>(
                call(test::make<api::ConsoleRequest>(mine.session(), "ls\r", false, false)))
                .output(),
            "ls\r");
  const auto refused = call({});
  EXPECT_EQ(refused.status, 423);
  EXPECT_NE(refused.body.find("agentctl console --force shop-app-1"), std::string::npos);
  const auto other =
      read<api::ConsoleView>(call(test::make<api::ConsoleRequest>("", "", true, false)));
  EXPECT_EQ(call(test::make<api::ConsoleRequest>(mine.session(), "x", false, false)).status, 409)
      << "another session has taken the console";
  read<api::ConsoleView>(call(test::make<api::ConsoleRequest>(other.session(), "", false, true)));
  EXPECT_EQ(call({}).status, 200) << "it was closed";
  executor_.run_for(60s);
  EXPECT_EQ(call({}).status, 200) << "an idle session is closed";
}

TEST_F(GuestsTest, AClientReplacesOnlyItsOwnConsole) {
  boot();
  api::ConsoleRequest request;
  request.set_client("ana");
  EXPECT_EQ(ask(request).status, 200);
  EXPECT_EQ(ask(request).status, 200);
  request.set_client("ben");
  EXPECT_EQ(ask(request).status, 423);
}

TEST_F(GuestsTest, TheEchoOfInputGoesToTheRequestThatWaitsForOutput) {
  boot();
  api::ConsoleRequest poll;
  poll.set_session(read<api::ConsoleView>(ask(poll)).session());
  api::ConsoleRequest keys = poll;
  poll.set_long_poll(true);
  std::string output;
  guests_->console(app1, poll, [&](const api::ApiResponse& response) {
    output = read<api::ConsoleView>(response).output();
  });
  executor_.run_for(1s);
  keys.set_input("ls");
  keys.set_input_only(true);
  EXPECT_EQ(read<api::ConsoleView>(ask(keys)).output(), "");
  executor_.run_for(200ms);
  EXPECT_EQ(output, "ls");
}

}  // namespace
}  // namespace cierzo::guest_sessions_test
