// Tests the subcommands that act on hosts. confirm-lost, cluster recover and host remove can
// destroy data, so they ask for confirmation.
#include <csignal>

#include "agent/ctl/output/format.hpp"
#include "tests/agent/ctl/fixture.hpp"

namespace cierzo::ctl::hosts_test {
namespace {

// The seconds of progress lines are real ones, so they depend on the load of the computer.
std::string with_zero_times(std::string text) {
  for (auto at = text.find(" s  ", 4); at != text.npos; at = text.find(" s  ", at + 1))
    text.replace(at - 4, 4, "   0");
  return text;
}

// The subcommand lists the VMs that it would start and warns of the risk. Without a terminal it
// changes nothing and suggests --yes.
TEST_F(Ctl, ConfirmLostNeedsConfirmation) {
  api::ConfirmView view;
  merge(view, R"pb(hosts { name: "node2" change: confirmed }
                   hosts { name: "node3" change: unchanged })pb");
  merge(view, R"pb(actions {
                     action: "start"
                     instance: "mine-one-1"
                     host: "node1"
                     reason: "host node2 lost"
                     text: "start mine-one-1 on node1: host node2 lost"
                   })pb");
  merge(view, R"pb(warnings: "node2 is stopped")pb");
  script("POST /v1/hosts/confirm-lost", view);
  const auto dry_run = [this] {
    const auto sent = api::from_json<api::ConfirmRequest>(last_request().body);
    return std::get<api::ConfirmRequest>(sent).dry_run();
  };
  EXPECT_EQ(run({"host", "confirm-lost", "node2", "node3"}), exit_not_confirmed);
  EXPECT_NE(err_.find("confirm-lost --yes node2 node3\n"), std::string::npos) << err_;
  EXPECT_NE(err_.find("start mine-one-1 on node1"), std::string::npos) << err_;
  EXPECT_NE(err_.find("run twice"), std::string::npos) << err_;
  EXPECT_TRUE(dry_run());
  EXPECT_EQ(run({"host", "confirm-lost", "node2", "node3"}, "n\n", true), exit_not_confirmed);
  EXPECT_TRUE(dry_run());
  EXPECT_EQ(run({"host", "confirm-lost", "node2", "node3"}, "y\n", true), exit_done);
  EXPECT_FALSE(dry_run());
  EXPECT_NE(err_.find("warning: node2 is stopped"), std::string::npos) << err_;
  EXPECT_EQ(out_,
            "node2: confirmed lost\nnode3: already confirmed lost\nwarning: node2 is stopped\n"
            "start mine-one-1 on node1: host node2 lost\n");
  EXPECT_EQ(run({"host", "confirm-lost", "--yes", "node2", "--output", "json"}), exit_done);
  EXPECT_FALSE(dry_run());
  EXPECT_NE(out_.find("\"change\":\"confirmed\""), std::string::npos) << out_;
  EXPECT_EQ(run({"host", "confirm-lost"}), exit_usage);
}

// The subcommand shows the effect on every host before it asks.
TEST_F(Ctl, ClusterRecoverNeedsTheHostNameTyped) {
  script("POST /v1/cluster/recover",
         message<api::RecoverView>(R"pb(host: "node1"
                                        catalog: "change 7 of term 3 by node2"
                                        lost: "node2"
                                        others: "node3")pb"));
  const auto sent = [this] {
    return std::get<api::RecoverRequest>(api::from_json<api::RecoverRequest>(last_request().body));
  };
  EXPECT_EQ(run({"cluster", "recover", "--lost", "node2"}), exit_not_confirmed);
  EXPECT_NE(err_.find("cluster recover --yes --lost node2\n"), std::string::npos) << err_;
  EXPECT_NE(err_.find("run twice"), std::string::npos) << err_;
  EXPECT_TRUE(sent().dry_run());
  EXPECT_EQ(run({"cluster", "recover", "--lost", "node2"}, "yes\n", true), exit_not_confirmed);
  EXPECT_TRUE(sent().dry_run());
  EXPECT_NE(err_.find("later changes are lost"), std::string::npos) << err_;
  EXPECT_EQ(run({"cluster", "recover", "--lost", "node2", "--lost", "node4", "--host-address",
                 "node3=10.0.0.3"},
                "node1\n", true),
            exit_done);
  EXPECT_FALSE(sent().dry_run());
  EXPECT_EQ(join(sent().lost(), " "), "node2 node4");
  EXPECT_EQ(join(sent().addresses(), " "), "node3=10.0.0.3");
  EXPECT_NE(out_.find("Next:\n  agentctl host list "), std::string::npos) << out_;
  EXPECT_NE(out_.find("state.db* on node2.\nNever delete it on node1"), std::string::npos) << out_;
  EXPECT_EQ(out_.find("rm /"), std::string::npos) << "pasted here, it deletes the catalog";
  EXPECT_NE(out_.find("no write is lost"), std::string::npos) << out_;
  EXPECT_NE(out_.find("lose the latest writes:\n  agentctl disk promote INSTANCE --force"),
            std::string::npos)
      << out_;
  EXPECT_NE(out_.find("start on an older disk"), std::string::npos) << out_;
  EXPECT_EQ(run({"cluster", "recover", "--yes"}), exit_done);
  EXPECT_FALSE(sent().dry_run());
  EXPECT_EQ(run({"cluster", "recover", "--yes", "--dry-run"}), exit_done) << "needs no terminal";
  EXPECT_TRUE(sent().dry_run());
  EXPECT_NE(out_.find("catalog: change 7 of term 3"), std::string::npos);
  EXPECT_NE(out_.find("nothing was changed"), std::string::npos) << out_;
  EXPECT_EQ(out_.find("Next:"), std::string::npos) << out_;
  EXPECT_EQ(run({"cluster", "recover", "--help"}), exit_done);
  EXPECT_NE(out_.find("run twice"), std::string::npos) << out_;
  EXPECT_EQ(run({"cluster"}), exit_usage);
}

TEST_F(Ctl, OffRemovesTheZoneOfAHost) {
  script("POST /v1/hosts/change", api::ApplyAnswer{});
  ASSERT_EQ(run({"host", "set", "node2", "--zone", "off"}), exit_done) << err_;
  const auto sent = std::get<api::HostChange>(api::from_json<api::HostChange>(last_request().body));
  EXPECT_TRUE(sent.has_zone());
  EXPECT_EQ(sent.zone(), "");
}

TEST_F(Ctl, HostRemoveAsksOnATerminal) {
  script("POST /v1/hosts/change",
         message<api::ApplyAnswer>(R"pb(changes { name: "node4" change: removed }
                                        outcome: accepted)pb"));
  EXPECT_EQ(run({"host", "remove", "node4"}, "n\n", true), exit_not_confirmed);
  EXPECT_EQ(requests(), "");
  EXPECT_EQ(run({"host", "remove", "node4"}, "y\n", true), exit_done);
  EXPECT_EQ(run({"host", "remove", "--yes", "node4"}, "", true), exit_done);
  EXPECT_EQ(run({"host", "remove", "node4"}), exit_done) << "no terminal, so no question";
  EXPECT_EQ(run({"host", "remove", "--help"}), exit_done);
  EXPECT_NE(out_.find("agentctl host remove node4"), std::string::npos) << out_;
}

TEST_F(Ctl, HelpFindsNestedSubcommands) {
  EXPECT_EQ(run_bare({"agentctl", "help", "host", "join"}), exit_done) << err_;
  EXPECT_NE(out_.find("Usage: agentctl host join"), std::string::npos) << out_;
  EXPECT_EQ(run_bare({"agentctl", "help", "host", "jion"}), exit_done);
  EXPECT_NE(out_.find("\n  join "), std::string::npos) << out_;
}

api::DrainView draining(const std::vector<api::EvacuationRow>& instances) {
  api::DrainView view;
  view.set_host("node2");
  view.set_drain(api::DrainMode::all);
  api::append(*view.mutable_instances(), instances);
  return view;
}

// The following subcommands keep waiting while there is no leader.

TEST_F(Ctl, DrainWaitsUntilTheHostIsEmpty) {
  const auto web = message<api::EvacuationRow>(R"pb(instance: "web-1" state: in_progress)pb");
  const auto next =
      message<api::EvacuationRow>(R"pb(instance: "web-2" state: waiting reason: "its turn")pb");
  script("POST /v1/hosts/drain", {{200, api::to_json(draining({web, next}))},
                                  {200, api::to_json(draining({web, next}))},
                                  {200, api::to_json(draining({web, next}))},
                                  api::no_leader("missing: node3"),
                                  api::no_leader("missing: node3"),
                                  {200, api::to_json(draining({next}))},
                                  {200, api::to_json(draining({}))}});
  EXPECT_EQ(run({"host", "drain", "node2"}), exit_done) << err_;
  EXPECT_EQ(with_zero_times(out_),
            "   0 s  web-1 is moving\n   0 s  web-2 is waiting to move: its turn\n"
            "   0 s  no leader: missing: node3; waiting\n   0 s  web-1 has left node2\n"
            "   0 s  web-2 has left node2\nnode2 runs no VMs and can be shut down\n");
}

TEST_F(Ctl, DrainWaitsForASyncAndNamesTheDisksWithoutRedundancy) {
  const auto row = [](const std::string& text) { return message<api::EvacuationRow>(text); };
  const auto alone = row("instance: 'db-2' state: degraded reason: 'node2 is drained'");
  const ApiResponse syncing{
      200, api::to_json(draining({row("instance: 'db-1' state: syncing reason: '40 %'"), alone}))};
  script("POST /v1/hosts/drain",
         {syncing, syncing, syncing, syncing, {200, api::to_json(draining({alone}))}});
  EXPECT_EQ(run({"host", "drain", "node2"}), exit_done) << err_;
  EXPECT_EQ(with_zero_times(out_),
            "   0 s  db-1 is waiting for its replica: 40 %\n   0 s  db-1 is in sync\n"
            "node2 runs no VMs and can be shut down\n"
            "  db-2 is left without a replica and cannot fail over: node2 is drained\n");
  script("POST /v1/hosts/drain", {syncing});
  EXPECT_EQ(run({"host", "drain", "node2", "--timeout", "1s"}), exit_timed_out);
  EXPECT_NE(err_.find("disks are still syncing after 1 s"), std::string::npos) << err_;
}

TEST_F(Ctl, DrainRestartsNoVmWithoutConfirmation) {
  const auto answer = [&](const std::string& more) {
    script("POST /v1/hosts/drain", {{200, api::to_json(draining({message<api::EvacuationRow>(
                                              "instance: 'db' state: waiting " + more)}))}});
  };
  const auto last = [&] {
    return std::get<api::DrainRequest>(api::from_json<api::DrainRequest>(last_request().body));
  };
  answer("restart: 'its CPU differs'");
  EXPECT_EQ(run({"host", "drain", "node2", "--no-wait"}), exit_not_confirmed);
  EXPECT_TRUE(last().dry_run());
  EXPECT_EQ(run({"host", "drain", "node2", "--no-wait", "--yes"}), exit_done);
  EXPECT_NE(err_.find("restarts db, because its CPU differs"), std::string::npos) << err_;
  EXPECT_FALSE(last().limit_restarts());
  answer("live: true");
  EXPECT_EQ(run({"host", "drain", "node2", "--no-wait"}), exit_done);
  EXPECT_TRUE(last().limit_restarts() && last().restarts().empty());
}

TEST_F(Ctl, AnInterruptedCommandSaysThatTheClusterGoesOn) {
  GTEST_FLAG_SET(death_test_style, "threadsafe");
  script("POST /v1/hosts/drain",
         draining({message<api::EvacuationRow>("instance: 'web-1' state: in_progress")}));
  script("POST /v1/resources/mine/stop", api::ApplyAnswer{});
  const auto interrupt = [&](const std::vector<std::string>& words) {
    std::signal(SIGINT, SIG_DFL);  // A shell makes its background jobs ignore it.
    intercept_ = [&, count = 0](const api::ApiRequest&) mutable {
      if (++count < 6) return std::nullopt;          // The command has begun to wait by then.
      std::filesystem::remove_all(directory_.path);  // No destructor will run.
      std::raise(SIGINT);
      return std::nullopt;
    };
    run(words);
  };
  EXPECT_EXIT(interrupt({"host", "drain", "node2"}), testing::KilledBySignal(SIGINT),
              "the drain continues; to end it, run: agentctl .*host undrain node2");
  EXPECT_EXIT(interrupt({"stop", "mine"}), testing::KilledBySignal(SIGINT),
              "the change is stored and continues");
}

TEST_F(Ctl, DrainReportsATimeout) {
  const ApiResponse first{
      200, api::to_json(draining({message<api::EvacuationRow>(R"pb(instance: "web-1"
                                                                   state: in_progress)pb")}))};
  script("POST /v1/hosts/drain", {first, first, api::no_leader("missing: node3")});
  EXPECT_EQ(run({"host", "drain", "node2", "--timeout", "1s"}), exit_timed_out);
  EXPECT_NE(err_.find("not empty after 1 s; node2 stays drained"), std::string::npos) << err_;
  EXPECT_NE(err_.find("agentctl host drain node2 --dry-run"), std::string::npos) << err_;
}

TEST_F(Ctl, RebalanceFollowsItsJobThroughALeaderChange) {
  const auto view = [](const std::string& text) {
    return ApiResponse{200, api::to_json(message<api::RebalanceView>(text))};
  };
  const auto job = [](const std::string& text) {
    return ApiResponse{200, api::to_json(message<api::JobRow>("id: 'a' output_end: 1 " + text))};
  };
  script("POST /v1/rebalance", {view("moves { instance: 'web-1' }"), view("job { id: 'a' }"),
                                view("moves { instance: 'web-2' }")});
  script("GET /v1/jobs/a?after=0", {job("output: 'web-1 is moving from node1 to node2'")});
  script("GET /v1/jobs/a?after=1",
         {job("message: 'web-1: it boots'"), api::no_leader("missing: node3"),
          job("state: succeeded message: 'moved 1 VM'")});
  EXPECT_EQ(run({"rebalance", "--yes"}), exit_done) << err_;
  EXPECT_TRUE(with_zero_times(out_).starts_with(
      "   0 s  web-1 is moving from node1 to node2\n   0 s  web-1: it boots\n"
      "   0 s  no leader: missing: node3\nmoved 1 VM; more moves are possible"))
      << out_;
}

TEST_F(Ctl, HandoverWaitsUntilThatHostLeads) {
  script("POST /v1/leader/handover",
         message<api::ApplyAnswer>(R"pb(changes { name: "node3" change: next_leader })pb"));
  api::StatusView before, between, after;
  merge(before, R"pb(leader { id: 1 name: "node1" term: 1 })pb");
  between.set_local_view(true);
  merge(after, R"pb(leader { id: 3 name: "node3" term: 2 })pb");
  script("GET /v1/hosts",
         {{200, api::to_json(before)}, {200, api::to_json(between)}, {200, api::to_json(after)}});
  EXPECT_EQ(run({"leader", "handover"}), exit_done) << err_;
  EXPECT_EQ(out_, "node3 is now the leader\n");
}

TEST_F(Ctl, HandoverIsRepeatedOnceIfAnotherHostWins) {
  script("POST /v1/leader/handover",
         message<api::ApplyAnswer>(R"pb(changes { name: "node3" change: next_leader })pb"));
  const auto led_by = [](const char* name) {
    api::StatusView view;
    view.mutable_leader()->set_name(name);
    return api::to_json(view);
  };
  script("GET /v1/hosts", {{200, led_by("node1")}, {200, led_by("node1")}, {200, led_by("node3")}});
  EXPECT_EQ(run({"leader", "handover"}), exit_done) << err_;
  EXPECT_EQ(requests(),
            "POST /v1/leader/handover\nGET /v1/hosts\n"
            "POST /v1/leader/handover\nGET /v1/hosts\nGET /v1/hosts\n");
}

TEST_F(Ctl, SettingsAreListedAndChanged) {
  script("GET /v1/cluster/settings",
         message<api::ClusterSettingsView>(
             R"pb(settings { key: "retention.period" value: "30d" default_value: "7d" }
                  settings { key: "newer" value: "1" })pb"));
  EXPECT_EQ(run({"cluster", "set"}), exit_done) << err_;
  EXPECT_EQ(out_,
            "KEY               VALUE  DEFAULT\n"
            "retention.period  30d    7d\n"
            "newer             1      -\n");
  script("POST /v1/cluster/settings",
         message<api::ApplyAnswer>(
             R"pb(changes { name: "timing.host_lease" change: updated details: "2s => 4s" })pb"));
  EXPECT_EQ(run({"cluster", "set", "timing.host_lease=4s", "retention.period=", "--dry-run"}),
            exit_done)
      << err_;
  // The entries of a map have no order.
  for (const char* part :
       {R"("retention.period":"")", R"("timing.host_lease":"4s")", R"("dry_run":true)"})
    EXPECT_NE(last_request().body.find(part), std::string::npos) << last_request().body;
  EXPECT_TRUE(out_.ends_with("dry run: nothing was changed\n")) << out_;
  EXPECT_EQ(run({"cluster", "set", "timing.host_lease"}), exit_usage);
  EXPECT_EQ(run({"cluster", "set", "retention.period=1d", "retention.period=2d"}), exit_usage);
}

TEST_F(Ctl, AShorterRetentionPeriodNeedsConfirmation) {
  script("POST /v1/cluster/settings", message<api::ApplyAnswer>(R"pb(warnings: "shorter")pb"));
  EXPECT_EQ(run({"cluster", "set", "retention.period=30m"}), exit_not_confirmed);
  EXPECT_NE(last_request().body.find(R"("dry_run":true)"), std::string::npos);
  EXPECT_EQ(run({"cluster", "set", "retention.period=30m", "--yes"}), exit_done) << err_;
  EXPECT_EQ(last_request().body.find(R"("dry_run":true)"), std::string::npos);
  script("POST /v1/cluster/settings", api::ApplyAnswer{});
  EXPECT_EQ(run({"cluster", "set", "retention.period=30d"}), exit_done) << err_;
  EXPECT_EQ(last_request().body.find(R"("dry_run":true)"), std::string::npos);
}

TEST_F(Ctl, DrainForARebootNamesTheDisksWithOneCopyBeforeItBegins) {
  api::DrainView view = draining({});
  view.set_for_reboot(true);
  view.add_single_copy("db-1");
  script("POST /v1/hosts/drain", {{200, api::to_json(view)}, api::refused("not now", {})});
  EXPECT_EQ(run({"host", "drain", "node2", "--for-reboot"}), exit_failed);
  EXPECT_NE(err_.find("while node2 is down: db-1"), std::string::npos) << err_;
  EXPECT_NE(last_request().body.find(R"("for_reboot":true)"), std::string::npos);
}

TEST_F(Ctl, DrainForARebootFailsIfTheQuorumHasComeToDependOnTheHost) {
  api::DrainView view = draining({});
  const api::ApiResponse before{200, api::to_json(view)};
  view.set_quorum_loss("the cluster would lose quorum without node2, because node3 is lost");
  view.set_needs_force(true);
  script("POST /v1/hosts/drain", {before, before, {200, api::to_json(view)}});
  EXPECT_EQ(run({"host", "drain", "node2", "--for-reboot"}), exit_failed);
  EXPECT_NE(err_.find("host drain node2 --for-reboot --force"), std::string::npos) << err_;
  view.set_needs_force(false);
  script("POST /v1/hosts/drain", {{200, api::to_json(view)}});
  EXPECT_EQ(run({"host", "drain", "node2", "--force"}), exit_done);
  EXPECT_EQ(out_, "node2 runs no VMs, but " + view.quorum_loss() + "\n");
}

TEST_F(Ctl, MaintenanceOfTheClusterIsNoDefault) {
  script("POST /v1/maintenance", {{200, "{}"}});
  EXPECT_EQ(run({"maintenance", "on"}), exit_usage);
  EXPECT_EQ(run({"maintenance", "on", "node2", "--cluster"}), exit_usage);
  EXPECT_EQ(run({"maintenance", "on", "--cluster"}), exit_done);
  EXPECT_EQ(run({"maintenance", "off"}), exit_done);
}

TEST_F(Ctl, DrainDoesNotTakeAHostWithoutAReportForEmpty) {
  api::DrainView view = draining({});
  view.set_unreported(true);
  script("POST /v1/hosts/drain", view);
  EXPECT_EQ(run({"host", "drain", "node2", "--timeout", "1s"}), exit_failed);
  EXPECT_EQ(out_.find("can be shut down"), std::string::npos) << out_;
  EXPECT_NE(last_request().body.find(R"("leave_vms":true)"), std::string::npos);
}

// An older agent would refuse a field that it does not know.
TEST_F(Ctl, ARequestOmitsTheFieldsThatItDoesNotUse) {
  script("POST /v1/hosts/drain", api::DrainView{});
  EXPECT_EQ(run({"host", "undrain", "node2"}), exit_done);
  EXPECT_EQ(last_request().body, R"({"host":"node2","undo":true})");
}

}  // namespace
}  // namespace cierzo::ctl::hosts_test
