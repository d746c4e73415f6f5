// The exit statuses of agentctl, the codes of its errors, and the name of a lone VM in its output.
#include <thread>

#include "agent/ctl/wait.hpp"
#include "tests/agent/ctl/fixture.hpp"

namespace cierzo::ctl::exit_status_test {
namespace {

// Returns the code of an error object, and " retryable" if it says so.
std::string code_in(const std::string& json) {
  api::ErrorView view;
  if (api::parse_json(json, view)) return "no JSON: " + json;
  return view.code() + (view.retryable() ? " retryable" : "");
}

// Scripts depend on these numbers and words, so the test does not take them from the table.
TEST_F(Ctl, EachErrorOfTheAgentHasItsExitStatusAndCode) {
  const std::tuple<int, int, std::string> cases[] = {
      {400, 1, "invalid"},        {401, 2, "unauthenticated"},
      {403, 2, "forbidden"},      {404, 5, "not_found"},
      {409, 2, "refused"},        {413, 2, "refused"},
      {428, 9, "not_confirmed"},  {429, 8, "busy retryable"},
      {500, 2, "internal"},       {503, 4, "unavailable retryable"},
      {504, 7, "outcome_unknown"}};
  for (const auto& [http_status, exit, code] : cases) {
    const ApiResponse response = api::failure(http_status, "no", "");
    EXPECT_EQ(code_in(response.body), code);
    script("POST /v1/resources/wiki/stop", {response});
    EXPECT_EQ(run({"stop", "wiki", "--output", "json"}), exit) << code;
    EXPECT_EQ(code_in(out_), code);
  }
}

TEST_F(Ctl, ItsOwnErrorsHaveCodesToo) {
  EXPECT_EQ(run({"--output", "json", "stop", "--nonsense"}), 1);
  EXPECT_EQ(code_in(out_), "invalid");
  EXPECT_EQ(run({"--output", "json", "stpo"}), 1);
  EXPECT_EQ(code_in(out_), "invalid");
  EXPECT_EQ(run_bare({"agentctl", "--socket", "/none", "--output", "json", "stop", "wiki"}), 3);
  EXPECT_EQ(code_in(out_), "unreachable retryable");
  EXPECT_EQ(run({"--output", "json", "host", "remove", "node4"}, "n\n", true), 9);
  EXPECT_EQ(code_in(out_), "not_confirmed");
}

TEST_F(Ctl, AnUnknownOptionIsNamedWithThoseThatItMayMean) {
  const auto error_of = [this](const std::vector<std::string>& words) {
    EXPECT_EQ(run(words), 1);
    return err_.substr(0, err_.find('\n'));
  };
  EXPECT_EQ(error_of({"create", "wiki", "--image", "a", "--guest", "agent"}),
            "agentctl: unknown option '--guest'; did you mean '--guest-setup'?");
  EXPECT_EQ(
      error_of({"clone", "a", "b", "--address=10.0.0.1"}),
      "agentctl: unknown option '--address'; did you mean '--first-address' or '--map-address'?");
  EXPECT_EQ(error_of({"delete", "wiki", "--dryrun"}),
            "agentctl: unknown option '--dryrun'; did you mean '--dry-run'?");
  // The options with similar names have the opposite effect.
  EXPECT_EQ(error_of({"stop", "wiki", "--wait"}), "agentctl: unknown option '--wait'");
  EXPECT_EQ(error_of({"rollback", "wiki", "--keep-disks"}),
            "agentctl: unknown option '--keep-disks'");
}

TEST_F(Ctl, AConnectionLostAfterAChangeWasSentHasAnUnknownOutcome) {
  const auto run_against_dying_agent = [&](const std::string& method,
                                           std::vector<std::string> words) {
    test::ApiServer dying([&](const api::ApiRequest& request, const api::Answer& answer) {
      if (request.method == method) return dying.close_here();
      answer({200, "{}"});
    });
    words.insert(words.begin(), {"agentctl", "--socket", dying.socket()});
    return run_bare(words);
  };
  EXPECT_EQ(run_against_dying_agent("POST", {"stop", "wiki"}), 7) << err_;
  EXPECT_EQ(run_against_dying_agent("GET", {"status"}), 3) << err_;
}

TEST_F(Ctl, TheLastAttemptWithoutALeaderWaitsForItsRefusal) {
  test::ApiServer leaderless([](const api::ApiRequest&, const api::Answer& answer) {
    const std::chrono::milliseconds delay(1200);  // Longer than the client's final poll.
    std::this_thread::sleep_for(delay);  // An agent holds the request in case an election ends.
    answer(api::failure(503, "no leader", ""));
  });
  std::stringstream streams;
  const Context context{{streams, streams, streams}, "restart", leaderless.socket()};
  try {
    (void)ask_with_retries<api::JobRow>(context, std::chrono::milliseconds(1),
                                        {exit_no_leader, exit_outcome_unknown}, "POST", "/v1/a");
    FAIL() << "the request has succeeded";
  } catch (const Refusal& refusal) {
    EXPECT_EQ(refusal.exit, 4) << refusal.message;
  }
}

TEST_F(Ctl, AnIncompleteListOfSettingsIsNoSuccess) {
  script("GET /v1/cluster/settings", message<api::ClusterSettingsView>("local_view: true"));
  EXPECT_EQ(run({"cluster", "set"}), 4);
  EXPECT_NE(out_.find("There is no leader"), std::string::npos) << out_;
}

class LoneVm : public Ctl {
 protected:
  void SetUp() override { script("GET /v1/status", status_); }

  api::StatusView status_ = message<api::StatusView>(R"(
      leader {name: "node1"}
      resources {
        name: "wiki" ensure: running state: running
        instances {name: "wiki-vm-1" display_name: "wiki" host: "node1" state: running}
      })");
};

// A script would otherwise restart the VM a second time.
TEST_F(LoneVm, ALaterErrorDoesNotHideAnUnknownOutcome) {
  int attempts = 0;
  test::ApiServer dying([&](const api::ApiRequest& request, const api::Answer& answer) {
    if (request.method == "GET") return answer({200, api::to_json(status_)});
    ++attempts;
    dying.close_here();
  });
  EXPECT_EQ(run_bare({"agentctl", "--socket", dying.socket(), "restart", "wiki"}), 7) << err_;
  dying.on_loop([&] { EXPECT_EQ(attempts, 1); });
}

TEST_F(LoneVm, AFailedJobDiffersFromAWaitThatTimesOut) {
  const auto restart = [&](const std::string& state) {
    const auto job = message<api::JobRow>("id: 'a' state: " + state);
    script("POST /v1/instances/wiki-vm-1/restart", job);
    script("GET /v1/jobs/a", job);
    return run({"restart", "wiki", "--timeout", "1s", "--output", "json"});
  };
  EXPECT_EQ(restart("failed"), 2);
  EXPECT_EQ(code_in(out_), "failed");
  EXPECT_EQ(restart("running"), 6);
  EXPECT_EQ(code_in(out_), "timed_out");
}

TEST_F(LoneVm, ExecPassesOnItsOutputAndExitStatusUnderBothNames) {
  script("POST /v1/instances/wiki-vm-1/exec", message<api::ExecView>("output: 'a' exit_code: 42"));
  for (const std::string name : {"wiki", "wiki-vm-1"}) {
    EXPECT_EQ(run({"exec", name, "--", "true"}), 42) << err_;
    EXPECT_EQ(out_, "a");
  }
}

TEST_F(LoneVm, ItsRetainedDisksArePurgedUnderBothNames) {
  script("GET /v1/disks", message<api::DisksView>("disks {id: 'a' instance: 'wiki-vm-1'}"));
  script("DELETE /v1/disks/a", api::ApplyAnswer{});
  for (const std::string name : {"wiki", "wiki-vm-1"}) {
    EXPECT_EQ(run({"disk", "purge", name, "--yes"}), 0) << err_;
    EXPECT_EQ(last_request().target, "/v1/disks/a?instance=wiki-vm-1");
  }
}

TEST_F(LoneVm, TheInventoryKnowsItUnderBothNames) {
  status_.mutable_resources(0)->mutable_instances(0)->set_address("10.0.0.1");
  script("GET /v1/status", status_);
  for (const std::string name : {"wiki", "wiki-vm-1"}) {
    EXPECT_EQ(run({"inventory", "--host", name}), 0) << err_;
    EXPECT_NE(out_.find("10.0.0.1"), std::string::npos) << out_;
  }
}

TEST_F(LoneVm, ATokenForItIsLimitedToItsResource) {
  script("POST /v1/tokens", api::ApiTokenRow{});
  EXPECT_EQ(run({"token", "create", "ci", "--resource", "wiki-vm-1"}), 0) << err_;
  EXPECT_NE(last_request().body.find(R"("resources":["wiki"])"), std::string::npos);
}

// The token would also reach the instances that are added later.
TEST_F(LoneVm, TheOnlyInstanceOfAResourceThatCanGrowGetsNoToken) {
  status_.mutable_resources(0)->mutable_instances(0)->clear_display_name();
  script("GET /v1/status", status_);
  script("POST /v1/tokens", api::ApiTokenRow{});
  EXPECT_EQ(run({"token", "create", "ci", "--resource", "wiki-vm-1"}), exit_failed);
  EXPECT_NE(err_.find("name the resource instead: wiki"), std::string::npos) << err_;
}

TEST_F(LoneVm, OnlyTheLeaderKnowsThatAnObjectIsMissing) {
  EXPECT_EQ(run({"status", "shop"}), 5);
  EXPECT_EQ(run({"restart", "shop"}), 5);
  status_.set_local_view(true);
  script("GET /v1/status", status_);
  EXPECT_EQ(run({"status", "shop"}), 4);
  EXPECT_EQ(run({"restart", "shop"}), 4);
}

TEST_F(LoneVm, StatusReportsProblemsInItsExitStatusOnRequest) {
  EXPECT_EQ(run({"status", "--exit-code"}), 0) << out_;
  status_.mutable_resources(0)->mutable_instances(0)->set_state(api::InstanceState::failed);
  script("GET /v1/status", status_);
  EXPECT_EQ(run({"status"}), 0);
  EXPECT_EQ(run({"status", "--exit-code"}), 10) << out_;
}

TEST_F(Ctl, PlanReportsChangesInItsExitStatusOnRequest) {
  const std::string path =
      file("m.yaml", "pair: {mine: {ensure: running, one: {ip: 10.0.0.1, image: a.qcow2}}}");
  const auto plan = [&](const std::string& view, std::vector<std::string> words) {
    script("POST /v1/plan", message<api::PlanView>(view));
    words.insert(words.begin(), {"--types", types(), "plan"});
    return run(words);
  };
  EXPECT_EQ(plan("changes {change: changed}", {path}), 0) << err_;
  EXPECT_EQ(plan("changes {change: changed}", {"--exit-code", path}), 10);
  EXPECT_EQ(plan("changes {change: unchanged} actions {}", {"--exit-code", path}), 0);
  EXPECT_EQ(plan("actions {}", {"--exit-code"}), 10);
  EXPECT_EQ(plan("blocked {}", {"--exit-code"}), 10);
  EXPECT_EQ(plan("", {"--exit-code"}), 0);
}

TEST_F(LoneVm, PeopleSeeTheNameOfItsResourceAndScriptsTheStoredOne) {
  script("GET /v1/usage", message<api::UsageView>(
                              "instances {name: 'wiki-vm-1' display_name: 'wiki' host: 'node1'}"));
  for (const std::string command : {"list", "status", "top"}) {
    EXPECT_EQ(run({command}), 0);
    EXPECT_NE(out_.find("\nwiki  "), std::string::npos) << out_;
    EXPECT_EQ(out_.find("wiki-vm-1"), std::string::npos) << out_;
    EXPECT_EQ(run({command, "--output", "json"}), 0);
    EXPECT_NE(out_.find(R"("name":"wiki-vm-1")"), std::string::npos) << out_;
  }
  script("POST /v1/resources/wiki/stop", api::ApplyAnswer{});
  EXPECT_EQ(run({"stop", "wiki", "--timeout", "1s"}), 6);
  EXPECT_NE(out_.find(" s  wiki: running on node1\n"), std::string::npos) << out_;
}

}  // namespace
}  // namespace cierzo::ctl::exit_status_test
