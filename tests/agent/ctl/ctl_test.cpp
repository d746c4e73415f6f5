// Tests the output, requests and exit codes of agentctl against a scripted agent.
#include <gtest/gtest.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "agent/config/host_keys.hpp"
#include "agent/convergence/progress.hpp"
#include "agent/ctl/output/format.hpp"
#include "manifests/parse.hpp"
#include "tests/agent/ctl/fixture.hpp"

namespace cierzo::ctl::ctl_test {
namespace {

using convergence::failure_timeout;
using convergence::Progress;

api::StatusView cluster(const std::string& state, const std::string& one, const std::string& other,
                        const std::string& reason = {}) {
  api::StatusView view;
  merge(view, R"pb(leader { id: 1 name: "node1" term: 3 })pb");
  merge(view, R"pb(hosts {
                     id: 1
                     name: "node1"
                     state: online
                     voter: true
                     address: "10.77.0.11"
                     memory_total_bytes: 4294967296
                     memory_free_bytes: 3221225472
                     cpus_total: 4
                     cpus_free: 2
                   }
                   hosts {
                     id: 2
                     name: "node2"
                     state: lost
                     voter: true
                     address: "10.77.0.12"
                     reason: "no report for 12 s"
                     fencing_status: lease_expired
                   })pb");
  const auto condition = [](const std::string& of) {
    return " state: " + of + (of == "running" ? " health: passing" : " health: unknown");
  };
  api::ResourceRow& resource = *view.add_resources();
  merge(resource, "type: 'pair' name: 'mine' state: " + state);
  resource.set_ensure(state == "stopped" ? api::DesiredState::stopped : api::DesiredState::running);
  merge(*resource.add_instances(),
        "name: 'mine-one-1' roles: 'one' address: '10.77.1.11' host: 'node1' incarnation: '3.1.7'" +
            condition(one));
  merge(*resource.add_instances(),
        "name: 'mine-other-1' roles: ['other', 'spare'] address: '10.77.1.12'" + condition(other));
  resource.mutable_instances(1)->set_reason(reason);
  return view;
}

constexpr const char* manifest =
    "pair:\n  mine:\n    ensure: running\n    one: {ip: 10.77.1.11, image: a.qcow2}\n"
    "    other: {ip: 10.77.1.12, image: a.qcow2}\n";

TEST_F(Ctl, StatusShowsProblemsWithHints) {
  script("GET /v1/status",
         cluster("degraded", "running", "pending", "no host can take it: node1 full"));
  EXPECT_EQ(run({"status"}), exit_done);
  EXPECT_EQ(out_,
            "leader: node1 (id 1, term 3)\n"
            "hosts:  1 online, 1 lost\n"
            "\n"
            "2 problems:\n"
            "- node2 is lost: no report for 12 s\n"
            "    => start or repair the host, and it rejoins by itself. If it is gone for good, "
            "run: agentctl host remove node2\n"
            "- mine-other-1 is not running: no host can take it: node1 full\n"
            "    => see: agentctl describe mine-other-1\n"
            "\n"
            "pair mine: degraded, 1 of 2 running\n"
            "INSTANCE      ROLES        ADDRESS     HOST   STATE    HEALTH\n"
            "mine-one-1    one          10.77.1.11  node1  running  passing\n"
            "mine-other-1  other,spare  10.77.1.12  -      pending  unknown\n");
  EXPECT_EQ(err_, "");
}

TEST_F(Ctl, ColorIsOptionalAndKeepsTheLayout) {
  script("GET /v1/status", cluster("running", "running", "running"));
  run({"status"});
  const std::string plain = out_;
  EXPECT_EQ(plain.find('\x1b'), std::string::npos);
  color_ = true;
  run({"status"});
  std::string stripped;
  for (std::size_t i = 0; i < out_.size(); ++i) {
    if (out_[i] == '\x1b') i = out_.find('m', i) + 1;
    if (i < out_.size() && out_[i] == '\x1b')
      --i;
    else if (i < out_.size())
      stripped += out_[i];
  }
  EXPECT_NE(out_, plain);
  EXPECT_EQ(stripped, plain);
}

TEST_F(Ctl, StatusSupportsANameJsonAndYaml) {
  script("GET /v1/status", cluster("running", "running", "running"));
  EXPECT_EQ(run({"status", "mine", "--output", "json"}), exit_done);
  EXPECT_EQ(out_, api::to_json(cluster("running", "running", "running")) + "\n");
  EXPECT_EQ(run({"--output", "yaml", "status"}), exit_done);
  EXPECT_EQ(out_.rfind("leader: {id: 1, name: node1, term: 3}\nhosts:\n", 0), 0u) << out_;
  EXPECT_EQ(run({"status", "mien"}), exit_not_found);
  EXPECT_EQ(err_, "status failed: no resource 'mien'\ndid you mean 'mine'?\n");
}

TEST_F(Ctl, WithoutALeaderTheLocalViewIsShown) {
  api::StatusView view = cluster("converging", "running", "unknown");
  view.clear_leader();
  view.set_local_view(true);
  view.set_no_leader("1 of 2 voters reachable, 2 needed; missing: node2");
  script("GET /v1/status", view);
  script("GET /v1/hosts", view);
  EXPECT_EQ(run({"status"}), exit_no_leader);
  EXPECT_EQ(out_.rfind("no leader: 1 of 2 voters reachable, 2 needed; missing: node2\n", 0), 0u);
  EXPECT_EQ(run({"host", "list"}), exit_no_leader);
  EXPECT_EQ(out_.rfind("no leader: 1 of 2 voters", 0), 0u);
}

TEST_F(Ctl, HostsShowsRolesAndFreeCapacity) {
  api::StatusView view = cluster("running", "running", "running");
  view.mutable_hosts(0)->set_disk_total_bytes(100.0 * (1 << 30));
  view.mutable_hosts(0)->set_disk_free_bytes(42.5 * (1 << 30));
  script("GET /v1/hosts", view);
  EXPECT_EQ(run({"host", "list"}), exit_done);
  EXPECT_EQ(out_,
            "ID  HOST   STATE   ROLE    ADDRESS     MEMORY FREE         CPUS FREE  DISK FREE\n"
            "1   node1  online  leader  10.77.0.11  3.0 GiB of 4.0 GiB  2 of 4     42.5 GiB of "
            "100.0 GiB\n"
            "2   node2  lost    voter   10.77.0.12  -                   -          -\n"
            "  no report for 12 s\n");
}

TEST_F(Ctl, HostsShowsVersionsWhileTheyDiffer) {
  api::StatusView view = cluster("running", "running", "running");
  for (api::HostRow& host : *view.mutable_hosts()) host.set_version("0.2.0");
  script("GET /v1/hosts", view);
  EXPECT_EQ(run({"host", "list"}), exit_done);
  EXPECT_EQ(out_.find("0.2.0"), std::string::npos);
  view.mutable_hosts(1)->set_version("0.1.0");
  script("GET /v1/hosts", view);
  EXPECT_EQ(run({"host", "list"}), exit_done);
  EXPECT_TRUE(out_.starts_with(
      "ID  HOST   STATE   ROLE    ADDRESS     MEMORY FREE         CPUS FREE  DISK FREE  VERSION\n"
      "1   node1  online  leader  10.77.0.11  3.0 GiB of 4.0 GiB  2 of 4     -          0.2.0\n"
      "2   node2  lost    voter   10.77.0.12  -                   -          -          0.1.0\n"))
      << out_;
}

TEST_F(Ctl, ApplyWaitsThroughALeaderChange) {
  api::ApplyAnswer answer;
  answer.set_outcome(api::ApplyOutcome::accepted);
  merge(answer, R"pb(changes { name: "mine" change: created })pb");
  script("POST /v1/apply", answer);
  api::StatusView leaderless;
  leaderless.set_local_view(true);
  leaderless.set_no_leader("missing: node2");
  const auto ok = [](const api::StatusView& view) { return ApiResponse{200, api::to_json(view)}; };
  script("GET /v1/status",
         {ok(cluster("converging", "booting", "pending", "waits for one")), ok(leaderless),
          ok(leaderless), api::outcome_unknown("the leader changed"),
          ok(cluster("converging", "running", "starting")),
          ok(cluster("running", "running", "running"))});
  EXPECT_EQ(run({"apply", file("m.yaml", manifest), "--types", types()}), exit_done) << err_;
  EXPECT_EQ(out_,
            "mine: created\n"
            "   0 s  mine-one-1: booting on node1\n"
            "   0 s  mine-other-1: waits for one\n"
            "   0 s  waiting for a leader: missing: node2\n"
            "   0 s  the leader changed; the request may or may not have taken effect; waiting\n"
            "   0 s  mine-one-1: running on node1\n"
            "   0 s  mine-other-1: starting\n"
            "   0 s  mine-other-1: running\n"
            "mine: running\n"
            "done in 0 s\n");
  EXPECT_EQ(requests().rfind("POST /v1/apply\nGET /v1/status\n", 0), 0u);
}

TEST(ProgressTest, LinesDoNotRepeatTheState) {
  Progress progress({{"mine", Ensure::running}});
  api::StatusView view = cluster("converging", "starting", "pending", "declared");
  auto& instances = *view.mutable_resources(0)->mutable_instances();
  merge(instances[0], "reason: 'start is in progress' reason_code: 'action_in_progress'");
  instances[1].set_reason_code("action_planned");
  EXPECT_EQ(progress.update(view, {}), std::vector<std::string>{"mine-one-1: starting on node1"});
  EXPECT_TRUE(progress.update(view, {}).empty());
}

TEST_F(Ctl, ApplyPrintsTheRepairsThatHappenWhileItWaits) {
  script("POST /v1/apply", message<api::ApplyAnswer>("changes { name: 'mine' change: changed }"));
  const auto with = [](const std::string& state, const std::string& repairs) {
    api::StatusView view = cluster(state, "running", "running");
    merge(*view.mutable_resources(0)->mutable_instances(0), repairs);
    return ApiResponse{200, api::to_json(view)};
  };
  // The count begins again under a new leader.
  script("GET /v1/status",
         {with("converging", "repair_count: 4 last_repair: 'of yesterday'"),
          with("degraded", "repair_count: 5 last_repair: 'it is restarted'"),
          with("degraded", "repair_count: 5 last_repair: 'it is restarted'"), with("degraded", ""),
          with("running", "repair_count: 1 last_repair: 'it is reset'")});
  EXPECT_EQ(run({"apply", file("m.yaml", manifest), "--types", types()}), exit_done) << err_;
  EXPECT_EQ(out_,
            "mine: changed\n"
            "   0 s  warning: it is restarted\n"
            "   0 s  warning: it is reset\n"
            "mine: running\n"
            "done in 0 s, after 2 repairs; see: agentctl events\n");
}

TEST(ProgressTest, AGuestThatCannotBeObservedIsReportedOnce) {
  api::StatusView view = cluster("running", "running", "running");
  merge(*view.mutable_resources(0)->mutable_instances(0),
        "reason: 'it cannot be seen' reason_code: 'guest_unobserved'");
  Progress progress({{"mine", Ensure::running}});
  EXPECT_EQ(progress.update(view, {}),
            std::vector<std::string>{"warning: mine-one-1: it cannot be seen"});
  EXPECT_TRUE(progress.reached());
  EXPECT_TRUE(progress.update(view, {}).empty());
  EXPECT_EQ(progress.warnings(), std::vector<std::string>{"mine-one-1: it cannot be seen"});
}

TEST(ProgressTest, ASlowBootIsExplainedEveryTwoMinutes) {
  api::StatusView view = cluster("converging", "booting", "running");
  merge(*view.mutable_resources(0)->mutable_instances(0),
        "reason: 'its console ends with: GRUB' reason_code: 'guest_booting'");
  Progress progress({{"mine", Ensure::running}});
  std::vector<int> minutes;
  for (int minute = 0; minute < 6; ++minute) {
    for (const std::string& line : progress.update(view, std::chrono::minutes(minute))) {
      if (line.ends_with("GRUB")) minutes.push_back(minute);
    }
  }
  EXPECT_EQ(minutes, (std::vector{2, 4}));
}

TEST(ProgressTest, AFailedBootEndsTheWaitAlthoughOtherInstancesServe) {
  for (const auto& [state, code] :
       {std::pair{"running", "cloud_init_failed"}, {"booting", "guest_unresponsive"}}) {
    api::StatusView view = cluster("degraded", state, "running");
    merge(*view.mutable_resources(0)->mutable_instances(0),
          std::string("reason: 'the cause' reason_code: '") + code + "'");
    Progress progress({{"mine", Ensure::running}}, /*needs_replicas=*/false);
    const std::vector lines{std::string("mine-one-1: ") + state + " on node1: the cause"};
    EXPECT_EQ(progress.update(view, {}), lines);
    EXPECT_TRUE(progress.update(view, convergence::failure_timeout).empty());
    EXPECT_TRUE(progress.failed()) << code;
    EXPECT_EQ(progress.open(), lines);
  }
}

TEST(ProgressTest, AProblemOfTheServiceIsAWarningOnceAllElseIsDone) {
  for (const auto& [state, is_done] : {std::pair{"converging", false}, {"degraded", true}}) {
    api::StatusView view = cluster(state, "running", "running");
    merge(*view.mutable_resources(0)->mutable_instances(0),
          "reason: 'it is full' reason_code: 'service_problem'");
    Progress progress({{"mine", Ensure::running}});
    EXPECT_EQ(progress.update(view, {}),
              std::vector<std::string>{"warning: mine-one-1: it is full"});
    EXPECT_EQ(progress.open().empty(), is_done);
  }
}

TEST(ProgressTest, ACloudErrorIsShownAlthoughTheStateStays) {
  Progress progress({{"mine", Ensure::running}});
  api::StatusView view = cluster("converging", "starting", "running", "");
  (void)progress.update(view, {});
  merge(*view.mutable_resources(0)->mutable_instances(0),
        "reason: 'no reply' reason_code: 'cloud_error'");
  EXPECT_EQ(progress.update(view, {}),
            std::vector<std::string>{"mine-one-1: starting on node1: no reply"});
  EXPECT_TRUE(progress.update(view, {}).empty());
}

TEST(ProgressTest, TheWaitEndsWhenAnotherCommandChangesTheGoal) {
  Progress progress({{"mine", Ensure::stopped}});
  api::StatusView view = cluster("running", "running", "running", "");
  for (const auto ensure : {api::DesiredState::running, api::DesiredState::stopped}) {
    view.mutable_resources(0)->set_ensure(ensure);
    (void)progress.update(view, {});
    EXPECT_EQ(progress.superseded(), "");
  }
  view.mutable_resources(0)->set_ensure(api::DesiredState::running);
  (void)progress.update(view, {});
  EXPECT_EQ(progress.superseded(), "mine");
}

TEST(ProgressTest, ASyncIsShownInQuartersAndAMissingReplicaEndsTheWait) {
  using Lines = std::vector<std::string>;
  Progress progress({{"mine", Ensure::running}});
  api::StatusView view = cluster("converging", "running", "running", "");
  api::ReplicationRow& disk =
      *view.mutable_resources(0)->mutable_instances(0)->mutable_replication();
  merge(disk, "state: syncing primary: 'node1' replica: 'node2' syncing_to: 'node2'");
  EXPECT_EQ(progress.update(view, {}).back(), "mine-one-1: disk is syncing from node1 to node2");
  merge(disk, "total_bytes: 1000 done_bytes: 100");
  EXPECT_EQ(progress.update(view, {}), Lines{});
  disk.set_done_bytes(600);
  EXPECT_NE(progress.update(view, {}).at(0).find("60 % of"), std::string::npos);
  EXPECT_EQ(progress.update(view, failure_timeout), Lines{});
  merge(disk, "state: degraded blocked: true reason: 'node2 is lost'");
  EXPECT_EQ(progress.update(view, failure_timeout),
            Lines{"mine-one-1: disk is degraded: node2 is lost"});
  EXPECT_FALSE(progress.failed());
  EXPECT_EQ(progress.update(view, 2 * failure_timeout), Lines{});
  EXPECT_TRUE(progress.failed());
}

TEST_F(Ctl, StopFailsOnceOnlyAReleasedVmOnALostHostIsLeft) {
  Progress progress({{"mine", Ensure::stopped}});
  for (const std::string sibling : {"running", "stopped"}) {
    api::StatusView view = cluster("converging", sibling, "unknown");
    view.mutable_resources(0)->mutable_instances(1)->set_reason_code("disk_unavailable");
    (void)progress.update(view, failure_timeout);
    EXPECT_EQ(progress.failed(), sibling == "stopped");
  }
}

TEST_F(Ctl, NoWaitReportsWhetherAnythingChanged) {
  script("POST /v1/resources/mine/stop",
         message<api::ApplyAnswer>(R"pb(changes { name: "mine" change: changed }
                                        outcome: accepted)pb"));
  EXPECT_EQ(run({"stop", "--no-wait", "mine"}), exit_done);
  EXPECT_EQ(out_, "mine: changed\nstored; to see the progress, run: agentctl status\n");
  script("POST /v1/resources/mine/stop",
         message<api::ApplyAnswer>(R"pb(changes { name: "mine" change: unchanged }
                                        outcome: accepted)pb"));
  EXPECT_EQ(run({"stop", "--no-wait", "mine"}), exit_done);
  EXPECT_EQ(out_, "mine: unchanged\nalready stored; to see the progress, run: agentctl status\n");
}

TEST_F(Ctl, ApplySendsResourcesWithTheTypesTheyUse) {
  script("POST /v1/apply", api::ApplyAnswer{});
  EXPECT_EQ(run({"apply", "--no-wait", "--types", types(), file("m.yaml", manifest)}), exit_done);
  const Declarations request = declarations_in(last_request().body);
  ASSERT_EQ(request.resources.size(), 1u);
  EXPECT_EQ(request.resources[0].roles.at({"other"}).slots.at(0).address, "10.77.1.12");
  ASSERT_EQ(request.types.size(), 1u) << "only the types in use are sent";
  EXPECT_EQ(request.types.at("pair").at("go"), "#!/bin/sh\nexit 0\n");
}

TEST_F(Ctl, ApplyReportsAllErrorsOfAllFilesAndSendsNothing) {
  const std::string path = file("a/one.yaml",
                                "pair:\n  mine:\n    ensure: running\n    flavour: big\n"
                                "    one: {ip: 10.77.1.11, image: a.qcow2}\n"
                                "pairs:\n  other:\n    ensure: running\n");
  const std::string two = file("a/two.pp", "pair { 'second': ensure => runing, }\n");
  EXPECT_EQ(run({"apply", directory_.path + "/a", "--types", types()}), exit_usage);
  EXPECT_NE(err_.find(path + ":4:5: "), std::string::npos) << err_;
  EXPECT_NE(err_.find(path + ":6:1: pairs: unknown type; did you mean 'pair'?"), std::string::npos)
      << err_;
  EXPECT_NE(err_.find(two + ":1:"), std::string::npos) << err_;
  EXPECT_NE(err_.find("in 2 files; nothing was changed\n"), std::string::npos) << err_;
  EXPECT_EQ(out_, "");
  EXPECT_EQ(requests(), "");
}

TEST_F(Ctl, ApplyReadsStandardInput) {
  script("POST /v1/apply", api::ApplyAnswer{});
  EXPECT_EQ(run({"apply", "--no-wait", "-", "--types", types()}, manifest), exit_done) << err_;
}

TEST_F(Ctl, RefusalsCarryTheirReasonsAndCodes) {
  const std::string path = file("m.yaml", manifest);
  const auto apply = [&](const ApiResponse& answer) {
    script("POST /v1/apply", {answer});
    return run({"apply", path, "--types", types()});
  };
  EXPECT_EQ(apply(api::refused("nothing was changed", {"10.77.1.11: used twice"}, "change it")),
            exit_failed);
  EXPECT_EQ(err_, "10.77.1.11: used twice\napply failed: nothing was changed\nchange it\n");
  EXPECT_EQ(apply(api::no_leader("1 of 3 voters reachable, 2 needed; missing: node2, node3")),
            exit_no_leader);
  EXPECT_NE(err_.find("no leader: 1 of 3 voters reachable, 2 needed; missing: node2, node3"),
            std::string::npos);
  // An unknown outcome is retried for half a minute, unless a refusal follows.
  script("POST /v1/apply",
         std::vector<ApiResponse>{api::outcome_unknown("the leader has not answered"),
                                  api::refused("changed since the plan", {})});
  EXPECT_EQ(run({"apply", path, "--types", types()}), exit_outcome_unknown);
  EXPECT_NE(err_.find("the request may or may not have taken effect"), std::string::npos);
  EXPECT_EQ(apply({500, "<html>"}), exit_failed);
}

TEST_F(Ctl, ALinkNeedsAWebAddress) {
  EXPECT_EQ(run({"ui", "--url", "javascript:x"}), exit_usage);
  EXPECT_NE(err_.find("does not begin with https://"), std::string::npos) << err_;
  EXPECT_EQ(run({"lab", "cards", "mine", "--url", "node1:7480"}), exit_usage);
}

TEST_F(Ctl, ApplyTimesOut) {
  script("POST /v1/apply", api::ApplyAnswer{});
  script("GET /v1/status", cluster("converging", "running", "pending", "no host can take it"));
  EXPECT_EQ(run({"apply", "--timeout", "1s", "--types", types(), "--output", "json",
                 file("m.yaml", manifest)}),
            exit_timed_out);
  EXPECT_NE(err_.find("mine-other-1: no host can take it\n"
                      "apply failed: not converged within 1 s; the change is stored, and the "
                      "cluster keeps retrying unless a circuit breaker is open\n"),
            std::string::npos)
      << err_;
  EXPECT_EQ(out_.rfind("{\"changes\":[],\"warnings\":[],\"outcome\":\"timed_out\",", 0), 0u)
      << out_;
}

TEST_F(Ctl, PlanPrintsActionsAndWaitingInstances) {
  api::PlanView view;
  merge(view, R"pb(actions {
                     action: "start"
                     instance: "mine-one-1"
                     host: "node1"
                     reason: "declared"
                     text: "start mine-one-1 on node1: declared"
                   })pb");
  merge(view, R"pb(blocked { instance: "mine-other-1" waiting: true reason: "waits for one" }
                   blocked { instance: "x-1" reason: "no image" })pb");
  view.set_summary("1 action now");
  script("POST /v1/plan", view);
  const std::string expected =
      "start mine-one-1 on node1: declared\nwaiting mine-other-1: waits for one\n"
      "blocked x-1: no image\n1 action now\n";
  EXPECT_EQ(run({"plan"}), exit_done);
  EXPECT_EQ(out_, expected);
  EXPECT_EQ(last_request().body, "");
  EXPECT_EQ(run({"apply", "--dry-run", file("m.yaml", manifest), "--types", types()}), exit_done);
  EXPECT_EQ(out_, expected);
  EXPECT_EQ(requests(), "POST /v1/plan\nPOST /v1/plan\n") << "a dry run changes nothing";
}

TEST_F(Ctl, DeleteNeedsConfirmation) {
  script("DELETE /v1/resources/mine?undeclared=true&planned=7",
         message<api::ApplyAnswer>(R"pb(changes { name: "mine" change: removed }
                                        outcome: accepted)pb"));
  script("GET /v1/plan/deletion/mine", message<api::PlanView>(R"pb(changes {
                                                                     name: "mine"
                                                                     change: removed
                                                                     before: "7"
                                                                     effects: "gives up a disk"
                                                                   })pb"));
  EXPECT_EQ(run({"delete", "mine"}, "y\n"), exit_not_confirmed);
  EXPECT_NE(err_.find("gives up a disk"), std::string::npos) << err_;
  EXPECT_NE(err_.find("again with --yes\n"), std::string::npos) << err_;
  EXPECT_EQ(run({"delete", "mine"}, "n\n", true), exit_not_confirmed);
  EXPECT_EQ(run({"delete", "mine"}, "", true), exit_not_confirmed);
  EXPECT_EQ(requests().find("DELETE"), std::string::npos);
  script("GET /v1/status", {{200, api::to_json(cluster("stopped", "stopping", "absent"))},
                            {200, api::to_json(api::StatusView{})}});
  EXPECT_EQ(run({"delete", "mine"}, "y\n", true), exit_done);
  EXPECT_EQ(out_,
            "mine: removed\n   0 s  mine-one-1: stopping on node1\n"
            "mine: deleted\ndone in 0 s\n");
}

// All VMs are stopped, but the resource still exists, so the progress must give the reason.
TEST_F(Ctl, DeleteNamesTheHostThatItWaitsFor) {
  script("DELETE /v1/resources/mine",
         message<api::ApplyAnswer>(R"pb(changes { name: "mine" change: removed }
                                        outcome: accepted)pb"));
  script("GET /v1/status",
         {{200, api::to_json(cluster("stopped", "absent", "absent", "waits for node3"))},
          {200, api::to_json(api::StatusView{})}});
  EXPECT_EQ(run({"delete", "--yes", "mine"}), exit_done);
  EXPECT_NE(out_.find("mine-other-1: waits for node3\n"), out_.npos) << out_;
}

TEST_F(Ctl, MassFailureNoticeComesFirst) {
  api::StatusView view;
  merge(view, R"pb(leader { id: 1 name: "node1" term: 3 })pb");
  view.set_mass_failure("mass-failure protection: 2 of 3 hosts are offline");
  script("GET /v1/status", view);
  script("GET /v1/hosts", view);
  for (const auto& words : {std::vector<std::string>{"status"}, {"host", "list"}}) {
    EXPECT_EQ(run(words), exit_done);
    EXPECT_TRUE(out_.starts_with("mass-failure protection: 2 of 3 hosts are offline\n\n")) << out_;
  }
}

TEST_F(Ctl, StatusWarnsOfMissingFailoverCapacity) {
  api::StatusView view;
  merge(view, R"pb(leader { id: 1 name: "node1" term: 3 })pb");
  view.set_failover_capacity(
      "no failover capacity for node2: 1 instance (mine-one-1) would not fit elsewhere");
  script("GET /v1/status", view);
  EXPECT_EQ(run({"status"}), exit_done) << "a warning is not a failure";
  EXPECT_NE(out_.find("1 problem:\n- no failover capacity for node2"), out_.npos) << out_;
  EXPECT_NE(out_.find("cluster set recovery.failover_capacity=0"), out_.npos) << out_;
}

TEST_F(Ctl, StatusSaysWhatAFailoverWouldCostAndWhichHostAVmNeeds) {
  api::StatusView view;
  merge(view, R"pb(leader { id: 1 name: "node1" term: 3 }
                   failover_hosts: 1
                   next_loss { survival: at_risk reason: "if node1 were lost" }
                   resources {
                     name: "app"
                     ensure: running
                     state: degraded
                     instances { name: "cache" state: running empty_after_failover: true }
                     instances {
                       name: "db"
                       state: pending
                       reason: "node2 is full"
                       reason_code: "insufficient_capacity"
                       bound_to: "node2"
                     }
                   })pb");
  script("GET /v1/status", view);
  run({"status"});
  for (const char* part : {"no N+1: if node1 were lost\n",
                           "would get an empty disk in a failover: cache\n", "VMs of node2\n"})
    EXPECT_NE(out_.find(part), out_.npos) << out_;
  EXPECT_EQ(out_.find("add a host"), out_.npos) << out_;
}

TEST_F(Ctl, StopAndStartWaitForTheNewState) {
  script("POST /v1/resources/mine/stop", api::ApplyAnswer{});
  script("POST /v1/resources/mine/start", api::ApplyAnswer{});
  // The first poll still returns the old state, which must not end the wait.
  script("GET /v1/status", {{200, api::to_json(cluster("running", "running", "running"))},
                            {200, api::to_json(cluster("running", "running", "running"))},
                            {200, api::to_json(cluster("stopped", "absent", "absent"))}});
  EXPECT_EQ(run({"stop", "mine"}), exit_done);
  EXPECT_NE(out_.find("mine-one-1: absent"), std::string::npos) << out_;
  script("GET /v1/status", {{200, api::to_json(cluster("stopped", "absent", "absent"))},
                            {200, api::to_json(cluster("stopped", "absent", "absent"))},
                            {200, api::to_json(cluster("running", "running", "running"))}});
  EXPECT_EQ(run({"start", "mine"}), exit_done);
  EXPECT_NE(out_.find("mine-one-1: running"), std::string::npos) << out_;
  EXPECT_EQ(run({"stop", "my web"}), exit_not_found);
  EXPECT_EQ(last_request().target, "/v1/resources/my%20web/stop");
}

TEST_F(Ctl, ScaleSendsCountsAndRejectsInvalidOnes) {
  EXPECT_EQ(run({"scale", "mine", "other", "one=-1", "two=3x", "other=1", "other=2"}), exit_usage);
  EXPECT_NE(err_.find("'other': must be ROLE=N, where N is 0 or more"), std::string::npos) << err_;
  EXPECT_NE(err_.find("'one=-1'"), std::string::npos);
  EXPECT_NE(err_.find("'two=3x'"), std::string::npos);
  EXPECT_NE(err_.find("'other=2': other is given twice"), std::string::npos);
  EXPECT_EQ(requests(), "") << "no request was sent";
  script("POST /v1/resources/mine/scale",
         message<api::ApplyAnswer>(R"pb(changes { name: "mine" change: changed }
                                        outcome: accepted)pb"));
  EXPECT_EQ(run({"scale", "mine", "other=0", "--no-wait"}), exit_done);
  EXPECT_EQ(last_request().body, R"({"roles":{"other":0}})");
}

TEST_F(Ctl, OutputsAreATable) {
  script("GET /v1/resources/mine/outputs",
         message<api::OutputsView>(
             R"pb(outputs { instance: "mine-one-1" role: "one" key: "port" value: "80" }
                  outputs { instance: "mine-one-1" role: "one" key: "token" secret: true })pb"));
  EXPECT_EQ(run({"describe", "--outputs", "mine"}), exit_done);
  EXPECT_NE(out_.find("one   port   80\nmine-one-1  one   token  (secret)\n"), out_.npos) << out_;
}

TEST_F(Ctl, StatusShowsScaledRoles) {
  api::StatusView view = cluster("running", "running", "running");
  merge(*view.mutable_resources(0),
        R"pb(scale { role: "other" desired: 1 declared: 3 address_count: 4 }
             scale { role: "spare" desired: 2 declared: 2 address_count: 3 }
             scale { role: "full" desired: 2 declared: 2 address_count: 2 })pb");
  script("GET /v1/status", view);
  EXPECT_EQ(run({"status"}), exit_done);
  EXPECT_NE(out_.find("role other: 1 of at most 4 instances (scaled; the manifest declares "
                      "3)\nrole spare: 2 of at most 3 instances\n"),
            std::string::npos)
      << out_;
  EXPECT_EQ(out_.find("full:"), std::string::npos);
}

TEST_F(Ctl, RetryAcceptsAResourceOrOneInstance) {
  script("POST /v1/resources/mine/retry",
         message<api::ApplyAnswer>(R"pb(changes { name: "mine-one-1 one" change: reset }
                                        outcome: accepted)pb"));
  EXPECT_EQ(run({"retry", "mine/mine-one-1"}), exit_done);
  EXPECT_EQ(last_request().body,
            api::to_request_json(message<api::RetryRequest>(R"pb(instance: "mine-one-1")pb")));
  EXPECT_EQ(out_, "mine-one-1 one: reset\n");
  EXPECT_EQ(run({"retry", "mine"}), exit_done);
  EXPECT_EQ(last_request().body, api::to_request_json(api::RetryRequest{}));
}

TEST_F(Ctl, EventsPrintOnePerLine) {
  api::EventsView view;
  view.set_source("s");
  merge(view, R"pb(events {
                     sequence: 1
                     occurred_at: "2024-05-01T10:00:00.000Z"
                     host: "node1"
                     kind: "leader"
                     subject: "node1"
                     message: "node1 leads"
                   }
                   events {
                     sequence: 2
                     occurred_at: "2024-05-01T10:00:01.000Z"
                     host: "node1"
                     kind: "host"
                     subject: "node2"
                     message: "node2: online => lost"
                   })pb");
  script("GET /v1/events?after=0", view);
  EXPECT_EQ(run({"events"}), exit_done);
  EXPECT_EQ(out_,
            "2024-05-01T10:00:00.000Z  node1  node1 leads\n"
            "2024-05-01T10:00:01.000Z  node1  node2: online => lost\n");
  EXPECT_EQ(run({"events", "--output", "json"}), exit_done);
  EXPECT_EQ(out_, api::to_json(view.events(0)) + "\n" + api::to_json(view.events(1)) + "\n");
}

TEST_F(Ctl, TypesAndVersion) {
  api::TypesView view;
  merge(view, R"pb(types {
                     name: "web"
                     summary: "A cluster"
                     digest: "abc"
                     roles { name: "database" count: "1" }
                     roles { name: "server" count: "1.." after: "database" }
                     attributes: "port"
                   })pb");
  script("GET /v1/types", view);
  EXPECT_EQ(run({"type", "list"}), exit_done);
  EXPECT_EQ(
      out_,
      "TYPE  SUMMARY\nweb   A cluster\n  roles: database 1, server 1..\n  attributes: port\n");
  script("GET /v1/version", message<api::VersionView>(R"pb(software: "0.9" host: "node1")pb"));
  EXPECT_EQ(run({"version"}), exit_done);
  EXPECT_NE(out_.find("agent 0.9 on node1\n"), std::string::npos);
}

TEST_F(Ctl, AMissingAgentIsReported) {
  const std::string none = directory_.path + "/none.sock";
  EXPECT_EQ(run_bare({"agentctl", "status", "--socket", none}), exit_unreachable);
  EXPECT_EQ(err_.rfind("status failed: no agent: " + none + " does not exist\n", 0), 0u) << err_;
  EXPECT_EQ(run_bare({"agentctl", "version", "--socket", none}), exit_done);
  ::setenv("CIERZO_SOCKET", none.c_str(), 1);
  EXPECT_EQ(run_bare({"agentctl", "host", "list", "--output", "json"}), exit_unreachable);
  ::unsetenv("CIERZO_SOCKET");
  EXPECT_EQ(out_.rfind("{\"error\":\"no agent: ", 0), 0u) << out_;
}

TEST_F(Ctl, ValidateNeedsNoAgent) {
  const std::string good = file("m.yaml", manifest);
  EXPECT_EQ(run_bare({"agentctl", "validate", good, "--types", types()}), exit_done) << err_;
  EXPECT_EQ(out_, good + ": valid: pair mine\n");
  EXPECT_EQ(run_bare({"agentctl", "validate", directory_.path + "/none.yaml"}), exit_usage);
  EXPECT_EQ(err_, directory_.path + "/none.yaml: cannot be read: No such file or directory\n" +
                      "validate failed: 1 error in " + directory_.path + "/none.yaml\n");
  EXPECT_EQ(run_bare({"agentctl", "validate", "-", "--output", "json", "--types", types()},
                     "pair:\n  mine: {}\n"),
            exit_usage);
  EXPECT_EQ(out_.rfind("{\"valid\":false,\"resources\":[],\"errors\":[\"-:2:", 0), 0u) << out_;
}

TEST_F(Ctl, ConvertKeepsTheMeaning) {
  const std::string path = file("m.yaml", manifest);
  ASSERT_EQ(run_bare({"agentctl", "convert", path, "--syntax", "puppet"}), exit_done) << err_;
  EXPECT_EQ(manifests::parse(out_, "m.pp").declarations,
            manifests::parse(manifest, "m.yaml").declarations);
  EXPECT_EQ(run_bare({"agentctl", "convert", "-", "--syntax", "yaml"}, "pair { "), exit_usage);
  EXPECT_NE(err_.find("convert failed: 1 error in -\n"), std::string::npos) << err_;
}

TEST_F(Ctl, ConvertDefaultsToTheOtherSyntaxAndWarnsOfSecrets) {
  const std::string text =
      "# kept nowhere\n$n = 'node'\nWeb { pool => [\"${n}1\"], root_password => 'hunter2' }\n"
      "web { ['a', 'b']: ensure => running, text => \"it's \\$5\" }\n";
  const std::string path = file("m.pp", text);
  ASSERT_EQ(run_bare({"agentctl", "convert", path}), exit_done) << err_;
  EXPECT_EQ(out_,
            "web:\n  a:\n    ensure: running\n    text: \"it's $5\"\n    pool: [node1]\n"
            "    root_password: hunter2\n  b:\n    ensure: running\n    text: \"it's $5\"\n"
            "    pool: [node1]\n    root_password: hunter2\n");
  EXPECT_EQ(err_.find("hunter2"), std::string::npos) << err_;
  EXPECT_NE(err_.find(path + ":3:26: warning: web.a.root_password: is a secret in plain text"),
            std::string::npos)
      << err_;
  const std::string yaml = out_;
  ASSERT_EQ(run_bare({"agentctl", "convert", file("m.yaml", yaml)}), exit_done) << err_;
  const std::string puppet = out_;
  ASSERT_EQ(run_bare({"agentctl", "convert", file("again.pp", puppet)}), exit_done) << err_;
  EXPECT_EQ(out_, yaml);
}

TEST_F(Ctl, VersionAndHelpNeedNoAgent) {
  EXPECT_EQ(run_bare({"agentctl", "--version"}), exit_done);
  EXPECT_EQ(out_, std::string("agentctl ") + CIERZO_VERSION CIERZO_BUILD_NOTE + "\n");
  EXPECT_EQ(run_bare({"agentctl", "help", "--all"}), exit_done);
  EXPECT_NE(out_.find("Examples:"), std::string::npos) << out_;
  EXPECT_EQ(run_bare({"agentctl", "help", "apply"}), exit_done);
  EXPECT_NE(out_.find("agentctl apply --timeout 5m web.yaml"), std::string::npos) << out_;
  EXPECT_NE(out_.find("--dry-run"), std::string::npos) << out_;
  EXPECT_EQ(run_bare({"agentctl", "help", "aply"}), exit_usage);
  EXPECT_EQ(err_, "agentctl: unknown subcommand 'aply'; did you mean 'apply'?\n");
  EXPECT_EQ(requests(), "");
}

TEST_F(Ctl, TypesWithoutAnAgentListsLocalTypes) {
  EXPECT_EQ(run_bare({"agentctl", "type", "list", "--socket", directory_.path + "/none", "--types",
                      types()}),
            exit_done);
  EXPECT_NE(out_.find("pair      Two of something\n"), std::string::npos) << out_;
  EXPECT_NE(out_.find("web "), std::string::npos) << out_;
  EXPECT_NE(err_.find("showing the types installed on this host\n"), std::string::npos) << err_;
}

TEST_F(Ctl, TheJsonOfAnInvalidManifestHasDiagnostics) {
  const std::string path = file("m.yaml", "pair:\n  yours:\n    ensure: runing\n");
  EXPECT_EQ(run({"apply", path, "--types", types(), "--output", "json"}), exit_usage);
  EXPECT_NE(out_.find(R"({"file":")" + path + R"(","line":3,"column":13,"message":"pair.yours.)"),
            std::string::npos)
      << out_;
}

// Conflicts are reported even if the same resources have other errors.
TEST_F(Ctl, ConflictsNameBothLocations) {
  const std::string a = file("c/a.yaml", manifest);
  const std::string b = file("c/b.yaml",
                             "pair:\n  yours:\n    ensure: runing\n"
                             "    one: {ip: 10.77.1.21, image: a.qcow2}\n"
                             "    other: {ips: /nowhere, image: a.qcow2}\n"
                             "  third:\n    ensure: running\n"
                             "    one: [10.77.1.12, a.qcow2]\n");
  EXPECT_EQ(run_bare({"agentctl", "validate", directory_.path + "/c", "--types", types()}),
            exit_usage);
  EXPECT_EQ(err_, b +
                      ":3:13: pair.yours.ensure: unknown value 'runing'; did you mean 'running'? "
                      "(accepted: running, stopped, absent)\n" +
                      b + ":5:18: pair.yours.other: /nowhere: No such file or directory\n" + b +
                      ":8:11: 10.77.1.12: used by mine-other-1 (" + a +
                      ":5:17) and by third-one-1\nvalidate failed: 3 errors in 2 files\n");
}

TEST_F(Ctl, AllUnreadableFilesAreReported) {
  const std::string directory = directory_.path;
  const std::string ips = file("ips", "10.77.1.12\n10.77.1.13\n10.77.1.12\n");
  const std::string binary = file("binary", std::string("\x7f\x45LF\0", 5));
  const std::string path =
      file("m.yaml", "pair:\n  a:\n    ensure: running\n    one: {ips: " + directory +
                         ", image: i}\n    other: {ips: " + ips + ", images: " + binary +
                         "}\n    vm_domain: " + directory + "/none.xml\n");
  EXPECT_EQ(run_bare({"agentctl", "validate", path, "--types", types()}), exit_usage);
  EXPECT_EQ(err_, binary +
                      ":1:5: pair.a.other: NUL byte: the file must be text in UTF-8, with one "
                      "entry per line\n" +
                      path + ":4:16: pair.a.one: " + directory + ": is a directory\n" + path +
                      ":6:16: pair.a.vm_domain: " + directory +
                      "/none.xml: No such file or directory\nvalidate failed: 3 errors in " + path +
                      "\n");
}

TEST_F(Ctl, ABrokenTypeFailsOnlyManifestsThatUseIt) {
  const std::string path = file("m.yaml", manifest);
  const std::string directory = types();
  const std::string broken = file("types/web/type.yaml", "type: web\nroles: {a: {count: many}}\n");
  EXPECT_EQ(run_bare({"agentctl", "validate", path, "--types", directory}), exit_done) << err_;
  EXPECT_NE(err_.find(broken + ":2:20: warning: roles.a.count"), std::string::npos) << err_;
  const std::string web = file("w.yaml", "web:\n  w:\n    ensure: running\n");
  EXPECT_EQ(run_bare({"agentctl", "validate", web, "--types", directory}), exit_usage);
  EXPECT_EQ(err_, web + ":2:3: web: the type definition has errors\n" + broken +
                      ":2:20: roles.a.count: must be a number, '0..1' or '1..', got 'many'\n"
                      "validate failed: 2 errors in " +
                      web + "\n");
}

TEST_F(Ctl, KeygenOverwritesAKeyOnlyWithForce) {
  const std::string path = directory_.path + "/secret.key";
  ASSERT_EQ(run_bare({"agentctl", "keygen", path}), exit_done) << err_;
  const std::string key = out_.substr(0, out_.size() - 1);
  EXPECT_EQ(public_key_of(read_secret_key(path)), key);
  struct stat found {};
  ASSERT_EQ(::stat(path.c_str(), &found), 0);
  EXPECT_EQ(found.st_mode & 0777, 0600u);
  EXPECT_EQ(run_bare({"agentctl", "keygen", path}), exit_failed);
  EXPECT_EQ(public_key_of(read_secret_key(path)), key);
  EXPECT_EQ(run_bare({"agentctl", "keygen", "--force", path}), exit_done);
  EXPECT_NE(public_key_of(read_secret_key(path)), key);
}

TEST_F(Ctl, UsageErrorsExitWithOne) {
  EXPECT_EQ(run({"aply"}), exit_usage);
  EXPECT_EQ(err_, "agentctl: unknown subcommand 'aply'; did you mean 'apply'?\n");
  EXPECT_EQ(run({"join"}), exit_usage);
  EXPECT_EQ(err_, "agentctl: unknown subcommand 'join'; did you mean 'host join'?\n");
  EXPECT_EQ(run({"sta"}), exit_usage);
  EXPECT_EQ(err_, "agentctl: unknown subcommand 'sta'; did you mean 'start' or 'status'?\n");
  EXPECT_EQ(run({"host", "jion"}), exit_usage);
  EXPECT_EQ(err_, "agentctl host: unknown subcommand 'jion'; did you mean 'host join'?\n");
  EXPECT_EQ(run({"frobnicate"}), exit_usage);
  EXPECT_EQ(err_, "agentctl: unknown subcommand 'frobnicate'; see: agentctl --help\n");
  EXPECT_EQ(run({"apply"}), exit_usage);
  EXPECT_NE(err_.find("see: agentctl apply --help\n"), std::string::npos) << err_;
  EXPECT_EQ(run({}), exit_usage);
  EXPECT_EQ(run({"status", "--output", "xml"}), exit_usage);
  EXPECT_EQ(run({"apply", "x", "--timeout", "-1"}), exit_usage);
  EXPECT_EQ(run({"help", "--all"}), exit_done);
  EXPECT_NE(out_.find("Examples:"), std::string::npos);
  EXPECT_NE(out_.find("\nMaintain hosts:\n  host drain "), std::string::npos) << out_;
  EXPECT_EQ(run({"apply", "--help"}), exit_done);
  EXPECT_NE(out_.find("agentctl apply --timeout 5m web.yaml"), std::string::npos);
}

TEST(PlanOutput, PrintsACommonReasonOnce) {
  api::PlanView view;
  for (const char* name : {"a-1", "a-2", "b-1"}) {
    api::BlockedRow& row = *view.add_blocked();
    row.set_instance(name);
    row.set_reason(name[0] == 'a' ? "no memory" : "no image");
  }
  const std::string text = ctl::show_plan(view);
  EXPECT_TRUE(text.starts_with("blocked a-1, a-2: no memory\nblocked b-1: no image\n")) << text;
}

TEST(PlanOutput, DoesNotSayThatBlockedSeatsFit) {
  api::PlanView view;
  api::LabCapacityRow& row = *view.add_labs();
  row.set_lab("l1");
  row.set_seat_count(2);
  row.set_fitting(2);
  view.add_blocked()->set_instance("web-server-1");
  EXPECT_NE(ctl::show_plan(view).find("all seats fit"), std::string::npos);
  row.set_has_blocked_vms(true);
  EXPECT_EQ(ctl::show_plan(view).find("all seats fit"), std::string::npos);
}

}  // namespace
}  // namespace cierzo::ctl::ctl_test
