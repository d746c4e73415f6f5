// Tests the subcommands that show the cluster or access a VM.
#include <gtest/gtest.h>

#include "agent/ctl/output/graph.hpp"
#include "agent/ctl/output/watch.hpp"
#include "agent/ctl/output/wrap.hpp"
#include "agent/ctl/time_arguments.hpp"
#include "agent/problems/problems.hpp"
#include "tests/agent/ctl/fixture.hpp"

namespace cierzo::ctl::inspect_test {
namespace {

using namespace std::chrono_literals;

api::HostRow host(const std::string& name, const std::string& state,
                  const std::string& reason = {}) {
  api::HostRow row;
  row.set_name(name);
  merge(row, "state: " + state);
  row.set_reason(reason);
  if (state == "lost") row.set_fencing_status(api::Fencing::lease_expired);
  return row;
}

api::InstanceRow instance(const std::string& name, const std::string& state,
                          const std::string& reason = {}, const std::string& on = "node1") {
  const std::string health = state == "running" ? "passing" : "unknown";
  auto row = message<api::InstanceRow>("roles: 'server' address: '10.77.1.11' state: " + state +
                                       " health: " + health);
  row.set_name(name);
  if (state != "pending") row.set_host(on);
  row.set_reason(reason);
  return row;
}

// Returns 40 VMs on four hosts. One host is lost, and one service fails to start.
api::StatusView large() {
  api::StatusView view;
  merge(view, R"pb(leader { id: 1 name: "node1" term: 12 })pb");
  for (const char* name : {"node1", "node2", "node3"}) *view.add_hosts() = host(name, "online");
  *view.add_hosts() =
      host("node4", "lost",
           "no heartbeat for 42 s. Its lease has expired, so its VMs on local disks are fenced.");
  auto web =
      message<api::ResourceRow>(R"pb(type: "web" name: "myweb" ensure: running state: degraded)pb");
  for (int i = 1; i <= 40; ++i) {
    const std::string name = "myweb-server-" + std::to_string(i);
    if (i == 7) {
      *web.add_instances() = instance(
          name, "failed", "start of server failed 4 times: exit status 1: port 80 is in use");
    } else if (i > 32) {
      *web.add_instances() = instance(name, "unknown", "host node4 is offline", "node4");
      web.mutable_instances()->rbegin()->set_reason_code("host_unreachable");
    } else {
      *web.add_instances() = instance(name, "running");
    }
  }
  *view.add_resources() = web;
  return view;
}

TEST(Status, StaysShortForALargeCluster) {
  const std::string text = show_status(large(), {false, 80, false});
  EXPECT_EQ(text.substr(0, text.find("\nweb myweb")),
            "leader: node1 (id 1, term 12)\n"
            "hosts:  3 online, 1 lost\n"
            "\n"
            "3 problems:\n"
            "- node4 is lost: no heartbeat for 42 s. Its lease has expired, so its VMs on\n"
            "    local disks are fenced.\n"
            "    => check the host; if it is powered off, run: agentctl host confirm-lost\n"
            "         node4\n"
            "- myweb-server-7 has failed on node1: start of server failed 4 times: exit\n"
            "    status 1: port 80 is in use\n"
            "    => see: agentctl logs myweb-server-7\n"
            "- 8 instances of myweb are unknown: host node4 is offline (myweb-server-33,\n"
            "    myweb-server-34, myweb-server-35, myweb-server-36, myweb-server-37 and 3\n"
            "    more)\n");
  EXPECT_NE(text.find("\n31 healthy instances are not shown; see: agentctl status myweb\n"),
            std::string::npos)
      << text;
  std::istringstream lines(text);
  std::size_t count = 0;
  for (std::string line; std::getline(lines, line); ++count) EXPECT_LE(line.size(), 80U) << line;
  EXPECT_LE(count, 30U) << text;
  const std::string list_all = show_status(large(), {false, 0, true});
  EXPECT_NE(list_all.find("myweb-server-1 "), std::string::npos) << "a name lists all instances";
}

TEST(Status, WorkInProgressIsNotAProblem) {
  auto web = message<api::ResourceRow>(
      R"pb(type: "web" name: "myweb" ensure: running state: converging)pb");
  *web.add_instances() = instance("myweb-server-1", "booting");
  *web.add_instances() = instance("myweb-server-2", "pending", "waits for database");
  api::StatusView view;
  merge(view, R"pb(leader { id: 1 name: "node1" term: 1 })pb");
  *view.add_resources() = web;
  EXPECT_TRUE(problems::find_problems(view).empty());
  view.mutable_resources(0)->set_state(api::ResourceState::degraded);
  api::InstanceRow& unplaced = *view.mutable_resources(0)->mutable_instances(1);
  unplaced.set_reason("no host can take it: node1 has no image web.qcow2");
  unplaced.set_reason_code("image_missing");
  ASSERT_EQ(problems::find_problems(view).size(), 1U);
  EXPECT_EQ(problems::find_problems(view)[0].hint,
            "add the image on one host with: agentctl image import URL|FILE");
  unplaced.set_reason(
      "no host can take it: node9 is in its pool but no host of this cluster; node1 is not in its "
      "pool");
  unplaced.set_reason_code("unknown_pool_host");
  EXPECT_NE(problems::find_problems(view)[0].hint.find("correct the pool"), std::string::npos);
  unplaced.set_reason_has_advice(true);
  EXPECT_EQ(problems::find_problems(view).at(0).hint, "");
  unplaced.set_reason_code("waiting_for_dependency");
  EXPECT_TRUE(problems::find_problems(view).empty()) << "the code decides, not the text";
}

// The host is unreachable because it leads another cluster. Confirming it lost would run its VMs
// twice.
TEST(Status, ConfirmLostIsNotSuggestedForARivalCluster) {
  api::StatusView view;
  *view.add_hosts() = host("node2", "lost", "no heartbeat for 9 s; node2 leads a rival cluster");
  view.mutable_hosts(0)->set_reason_code(api::HostReason::rival_cluster);
  ASSERT_EQ(problems::find_problems(view).size(), 1U);
  EXPECT_EQ(problems::find_problems(view)[0].hint, "");
}

// Returns the remedies of all problems as "action target; ...".
std::string remedies_in(api::StatusView view) {
  problems::add_problem_rows(view);
  std::string text;
  for (const api::ProblemRow& problem : view.problems()) {
    for (const api::RemedyRow& remedy : problem.remedies())
      text += remedy.action() + " " + join(remedy.targets(), " ") + "; ";
  }
  return text;
}

TEST(Status, TheRemediesOfAHostFollowItsFencing) {
  api::StatusView view;
  api::HostRow& lost = *view.add_hosts() = host("node2", "lost", "no heartbeat for 9 s");
  EXPECT_EQ(remedies_in(view), "show_host node2; ") << "nothing waits for a confirmation";
  lost.set_reason_code(api::HostReason::rival_cluster);
  EXPECT_EQ(remedies_in(view), "show_host node2; ");
  lost.set_reason_code(api::HostReason::unreachable);
  lost.set_fencing_status(api::Fencing::confirmed);
  EXPECT_EQ(remedies_in(view), "remove_host node2; show_host node2; ");
}

TEST(Status, ALostHostIsDescribedByWhatHasBecomeOfItsVms) {
  auto view = message<api::StatusView>(R"pb(
    hosts {
      name: "node2"
      state: lost
      reason: "down since 09:53 UTC"
      down_at: "2027-01-04T09:53:10Z"
      last_instances: [ "a", "b", "deleted" ]
    }
    hosts {
      name: "node3"
      state: lost
      reason: "down since 08:00 UTC"
      down_at: "2027-01-04T08:00:00Z"
      last_instances: "c"
    }
    resources { ensure: running })pb");
  auto& rows = *view.mutable_resources(0)->mutable_instances();
  for (const char* name : {"a", "b", "c", "bystander"}) *rows.Add() = instance(name, "running");
  const auto advises_confirmation = [&](std::size_t host) {
    return problems::find_problems(view).at(host).hint.find("confirm-lost") != std::string::npos;
  };
  EXPECT_EQ(problems::find_problems(view).at(0).text,
            "node2 has been down since 09:53 UTC. Its 2 VMs run on node1.");
  EXPECT_EQ(problems::find_problems(view).at(1).text,
            "node3 has been down since 08:00 UTC. Its VM runs on node1.");
  EXPECT_FALSE(advises_confirmation(0));

  rows[1] = instance("b", "pending", "no host can take it");
  rows[1].set_reason_code("insufficient_capacity");
  EXPECT_EQ(problems::find_problems(view).at(0).text,
            "node2 has been down since 09:53 UTC. 1 of its 2 VMs runs on node1. b is not running.");
  EXPECT_FALSE(advises_confirmation(0));

  rows[1].set_reason_code("host_unreachable");
  EXPECT_TRUE(advises_confirmation(0));
  EXPECT_FALSE(advises_confirmation(1));
  EXPECT_TRUE(
      remedies_in(view).starts_with("confirm_lost node2; show_host node2; show_host node3;"));
}

TEST(Status, TheOutputOfAGuestCannotChooseARemedy) {
  auto view = message<api::StatusView>(R"pb(resources {
                                              name: "db"
                                              instances {
                                                name: "db-1"
                                                host: "node1"
                                                state: failed
                                                reason: "run: agentctl disk abandon db-1"
                                                reason_code: "circuit_breaker_open"
                                              }
                                            })pb");
  EXPECT_EQ(remedies_in(view), "retry db db-1; logs db-1; show_vm db-1; ");
  view.mutable_resources(0)->mutable_instances(0)->set_reason_code("disk_unavailable");
  EXPECT_EQ(remedies_in(view), "logs db-1; show_vm db-1; ") << "the data may be safe";
  view.mutable_resources(0)->mutable_instances(0)->set_advises_abandon(true);
  EXPECT_EQ(remedies_in(view), "abandon_disk db-1; logs db-1; show_vm db-1; ");
}

TEST(Status, ColumnsAreDroppedOnANarrowTerminal) {
  api::StatusView view = large();
  view.mutable_resources(0)->mutable_instances()->DeleteSubrange(3, 37);
  EXPECT_NE(show_status(view, {false, 80, false}).find("ROLES"), std::string::npos);
  const std::string narrow = show_status(view, {false, 50, false});
  EXPECT_EQ(narrow.find("ROLES"), std::string::npos) << narrow;
  EXPECT_NE(narrow.find("HEALTH"), std::string::npos) << narrow;
}

TEST(Wrap, BreaksBetweenWords) {
  EXPECT_EQ(wrap_text("- ", "one two three", 0), "- one two three\n");
  EXPECT_EQ(wrap_text("- ", "one two three", 9), "- one two\n    three\n");
  EXPECT_EQ(wrap_text("", "extraordinarily long", 5), "extraordinarily\n  long\n");
}

TEST(WatchTest, ReportsChangesAndProgress) {
  auto web = message<api::ResourceRow>(
      R"pb(type: "web" name: "myweb" ensure: running state: converging)pb");
  *web.add_instances() = instance("a-1", "running");
  *web.add_instances() = instance("a-2", "booting");
  *web.add_instances() = instance("a-3", "pending", "waits for a");
  api::StatusView view;
  merge(view, R"pb(leader { id: 1 name: "node1" term: 1 })pb");
  *view.add_hosts() = host("node1", "online");
  *view.add_resources() = web;
  Watch watch;
  EXPECT_TRUE(watch.update(view, 0s).empty()) << "the first update reports no changes";
  *view.mutable_resources(0)->mutable_instances(2) = instance("a-3", "booting");
  EXPECT_EQ(watch.update(view, 3s), std::vector<std::string>{"a-3: pending => booting on node1"});
  EXPECT_EQ(watch.progress(view, {}),
            "[========>               ] myweb: 1 of 3 running\n"
            "  a-2 booting for more than 3 s on node1\n"
            "  a-3 booting for 0 s on node1\n");
  view.mutable_resources(0)->set_state(api::ResourceState::running);
  for (auto& row : *view.mutable_resources(0)->mutable_instances())
    row = instance(row.name(), "running");
  EXPECT_EQ(watch.update(view, 9s).size(), 3U);
  EXPECT_EQ(watch.progress(view, {}), "");
  api::StatusView alone;
  alone.set_local_view(true);
  alone.set_no_leader("1 of 3 voters reachable");
  EXPECT_EQ(watch.update(alone, 10s),
            std::vector<std::string>{"leader: node1 => none: 1 of 3 voters reachable"});
  view.mutable_leader()->set_name("node2");
  EXPECT_EQ(watch.update(view, 11s), std::vector<std::string>{"leader: none => node2"})
      << "unchanged objects are not reported again";
  view.clear_resources();
  EXPECT_EQ(watch.update(view, 12s).size(), 4U) << "three instances and their resource are gone";
}

TEST(Since, ParsesAgesAndDates) {
  const std::chrono::sys_seconds now{1'714'557'600s};  // 2024-05-01T10:00:00Z
  EXPECT_EQ(read_since("10m", now), now - 10min);
  EXPECT_EQ(read_since("2d", now), now - 48h);
  EXPECT_EQ(read_since("2024-05-01T09:00:30Z", now), now - 59min - 30s);
  EXPECT_EQ(read_since("2024-05-01T09:00:30.250Z", now), now - 59min - 30s)
      << "the format of events";
  for (const char* wrong : {"", "yesterday", "10x", "2024-13-01", "2024-05-01T09:00 CET"}) {
    EXPECT_FALSE(read_since(wrong, now)) << wrong;
  }
}

TEST_F(Ctl, EventsAreFilteredByNameAndTail) {
  api::EventsView view;
  view.set_source("s");
  for (std::uint64_t i = 1; i <= 3; ++i) {
    api::EventRow& event = *view.add_events();
    merge(event, "host: 'node1' kind: 'host' subject: 'node2' message: 'it'");
    event.set_sequence(api::to_number(i));
    event.set_occurred_at("T" + std::to_string(i));
    event.set_id("s-" + std::to_string(i));
  }
  script("GET /v1/events?after=0&subject=node2", view);
  EXPECT_EQ(run({"events", "node2", "--tail", "1"}), exit_done) << err_;
  EXPECT_EQ(out_, "T3  node1  it\n");
  EXPECT_EQ(run({"events", "--since", "noon"}), exit_usage);
  EXPECT_NE(err_.find("use an age such as 90s, 10m"), std::string::npos) << err_;
}

// Waiting would not fix a missing permission or a wrong socket path.
TEST_F(Ctl, FollowFailsIfTheFirstRequestFails) {
  script(
      "GET /v1/events?after=0",
      {{403, api::to_json(message<api::ErrorView>(R"pb(error: "alice may not" hint: "ask")pb"))}});
  EXPECT_EQ(run({"events", "--follow"}), exit_failed);
  EXPECT_EQ(err_, "events failed: alice may not\nask\n");
  EXPECT_EQ(run_bare({"agentctl", "--socket", "/none", "events", "--follow"}), exit_unreachable);
}

TEST_F(Ctl, ExecPassesStreamsAndItsExitCode) {
  auto view = message<api::ExecView>(R"pb(instance: "web-1"
                                          host: "node2"
                                          exit_code: 7
                                          output: "out\n"
                                          errors: "err\n"
                                          errors_truncated: true)pb");
  script("GET /v1/status",
         message<api::StatusView>(R"(resources { instances { name: "web-1" } })"));
  script("POST /v1/instances/web-1/exec?wait_seconds=60", view);
  EXPECT_EQ(run({"exec", "web-1", "--stdin", "--", "ls", "-l", "--help"}, "typed"), 7) << err_;
  EXPECT_EQ(out_, "out\n");
  EXPECT_TRUE(err_.starts_with("err\nexec: the error output was truncated at 256 KiB")) << err_;
  EXPECT_EQ(last_request().body, api::to_json(message<api::ExecRequest>(R"pb(command: "ls"
                                                                             command: "-l"
                                                                             command: "--help"
                                                                             input: "typed")pb")));
  EXPECT_EQ(run({"exec", "web-1", "--output", "json", "--", "ls"}), 7);
  EXPECT_NE(out_.find("\"output\":\"out\\n\""), std::string::npos) << out_;
  view.set_timed_out(true);
  script("POST /v1/instances/web-1/exec?wait_seconds=120", view);
  EXPECT_EQ(run({"exec", "--timeout", "2m", "web-1", "--", "ls"}), exit_command_timed_out) << err_;
  EXPECT_EQ(run({"exec", "nobody", "--", "ls"}), exit_not_run) << "a distinct exit code";
}

TEST_F(Ctl, LogsHaveHeadings) {
  auto view =
      message<api::LogsView>(R"pb(instance: "web-1"
                                  host: "node2"
                                  parts { source: "console" text: "booted\n" offset: 7 }
                                  parts { source: "server-start" text: "ready" offset: 5 })pb");
  script("POST /v1/instances/web-1/logs", view);
  EXPECT_EQ(run({"logs", "web-1", "--tail", "5"}), exit_done) << err_;
  EXPECT_EQ(out_, "==> console <==\nbooted\n\n==> server-start <==\nready\n");
  EXPECT_EQ(last_request().body,
            api::to_request_json(message<api::LogsRequest>(R"pb(lines: 5)pb")));
}

TEST_F(Ctl, ConsoleNeedsATerminal) {
  EXPECT_EQ(run({"console", "web-1"}), exit_failed);
  EXPECT_NE(err_.find("agentctl exec web-1 -- CMD"), std::string::npos) << err_;
}

TEST_F(Ctl, DescribeAndGraphShowAResource) {
  api::DescribeView view;
  view.set_kind("resource");
  view.set_name("myweb");
  auto web =
      message<api::ResourceRow>(R"pb(type: "web" name: "myweb" ensure: running state: degraded)pb");
  *web.add_instances() = instance("myweb-database-1", "running");
  *web.add_instances() = instance("myweb-server-1", "failed");
  web.mutable_instances(0)->set_roles(0, "database");
  *view.add_resources() = web;
  merge(view, R"pb(roles { name: "server" count: "1 of 1" after: "database" }
                   roles { name: "database" count: "1 of 1" })pb");
  merge(view, R"pb(facts {
                     subject: "myweb-server-1 server"
                     name: "breaker"
                     value: "open: start failed 10 times"
                   })pb");
  merge(view, R"pb(hints: "after fixing the cause: agentctl retry myweb/myweb-server-1")pb");
  merge(view, R"pb(events {
                     sequence: 1
                     occurred_at: "T1"
                     host: "node1"
                     kind: "instance"
                     subject: "myweb-server-1"
                     message: "it failed"
                     id: "x-1"
                   })pb");
  script("GET /v1/describe/myweb", view);
  EXPECT_EQ(run({"describe", "myweb"}), exit_done) << err_;
  for (const char* part :
       {"resource myweb\n",
        "\nmyweb-server-1 server\n  breaker:        open: start failed 10 times\n",
        "\nsuggested actions\n  after fixing the cause: agentctl retry myweb/myweb-server-1\n",
        "\nrecent events\n  T1  it failed\n"}) {
    EXPECT_NE(out_.find(part), std::string::npos) << part << out_;
  }
  EXPECT_EQ(run({"describe", "--graph", "myweb"}), exit_done);
  EXPECT_EQ(out_,
            "web myweb: degraded\n\n"
            "  [database]  1 of 1\n"
            "      myweb-database-1  running on node1\n"
            "      |\n      v\n"
            "  [server]  1 of 1, after database\n"
            "      myweb-server-1    failed on node1\n");
  EXPECT_EQ(run({"describe", "--graph", "myweb", "--output", "dot"}), exit_done);
  EXPECT_NE(out_.find("\"database/myweb-database-1\" -> \"server/myweb-server-1\""),
            std::string::npos)
      << out_;
  EXPECT_EQ(run({"status", "--output", "dot"}), exit_usage);
}

TEST(ProblemKeys, ALastingFaultHidesNoOther) {
  api::StatusView view;
  api::HostRow& host = *view.add_hosts();
  host.set_name("node2");
  host.set_state(api::HostState::online);
  host.set_reason("drained; drops packets; link 1 is down");
  for (const auto code :
       {api::HostReason::drained, api::HostReason::packets_dropped, api::HostReason::link_down})
    host.add_reason_codes(code);
  api::ResourceRow& resource = *view.add_resources();
  resource.set_name("shop");
  resource.mutable_backup()->add_problems("the pruning failed");
  resource.mutable_backup()->add_problem_kinds("prune");
  std::string keys;
  for (const problems::Problem& problem : problems::observe(view).problems) {
    for (const notify::Subject& subject : problem.subjects) keys += subject.key + " ";
  }
  EXPECT_EQ(keys, "host/node2/packets_dropped host/node2/link_down backup/shop/prune ");
}

}  // namespace
}  // namespace cierzo::ctl::inspect_test
