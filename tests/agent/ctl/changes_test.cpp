// Tests the previews, confirmations and refusals of subcommands that change the catalog.
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <csignal>

#include "tests/agent/ctl/fixture.hpp"

namespace cierzo::ctl::changes_test {
namespace {

constexpr const char* manifest =
    "pair:\n  mine:\n    ensure: running\n    one: {ip: 10.77.1.11, image: a.qcow2}\n";

class CtlChanging : public Ctl {
 protected:
  CtlChanging() {
    api::PlanView view;
    *view.add_changes() = changed();
    view.set_summary("nothing to do");
    script("POST /v1/plan", view);
    api::ApplyAnswer answer;
    *answer.add_changes() = changed();
    answer.set_outcome(api::ApplyOutcome::accepted);
    script("POST /v1/apply", answer);
  }
  static api::ChangeRow changed() {
    return message<api::ChangeRow>(R"pb(name: "mine"
                                        change: changed
                                        details: "vm_ncpu: 1 -> 2"
                                        effects: "rolling update: mine-one-1"
                                        ensure: running
                                        before: "7")pb");
  }
  Declarations sent() { return declarations_in(last_request().body); }
  int apply(const std::string& answer, bool interactive, std::vector<std::string> more = {}) {
    std::vector<std::string> words = {"apply", "--no-wait", "--types", types(),
                                      file("m.yaml", manifest)};
    words.insert(words.end(), more.begin(), more.end());
    return run(words, answer, interactive);
  }
  Declarations three_resources() {
    apply("", false);
    Declarations declared = sent();
    const Resource original = declared.resources.at(0);
    for (const char* name : {"second", "third"}) {
      declared.resources.push_back(original);
      declared.resources.back().name.value = name;
    }
    script("GET /v1/status", api::StatusView{});
    return declared;
  }
  std::string write_export(const Declarations& declared) {
    api::CatalogExport saved;
    saved.set_format(api::catalog_export_format);
    *saved.mutable_declared() = to_request(declared);
    return file("catalog.json", api::to_json(saved));
  }
  // Writes an export that needs two requests: one with two resources and one with the third.
  std::string large_export() {
    Declarations declared = three_resources();
    for (Resource& resource : declared.resources) {
      resource.attributes["text"] = std::string(api::body_max * 3 / 10, 'x');
    }
    return write_export(declared);
  }
};

TEST_F(CtlChanging, ApplyShowsChangesAndAsksOnATerminal) {
  api::PlanView view;
  (*view.add_changes() = changed()).set_disruptive(true);
  script("POST /v1/plan", view);
  EXPECT_EQ(apply("n\n", true), exit_not_confirmed);
  EXPECT_EQ(err_,
            "mine: changed\n  vm_ncpu: 1 -> 2\n  => rolling update: mine-one-1\n\n\n"
            "Apply these changes? [y/N] nothing was changed\n");
  EXPECT_EQ(requests(), "POST /v1/plan\n");
  EXPECT_EQ(apply("y\n", true), exit_done);
  EXPECT_EQ(out_.find("mine: changed"), std::string::npos) << "the change is printed once";
  EXPECT_EQ(sent().planned, (std::map<std::string, std::string>{{"mine", "7"}}))
      << "the request names the revision that was shown";
}

class CtlRehearsing : public CtlChanging {
 protected:
  CtlRehearsing() {
    script("GET /v1/status",
           message<api::StatusView>(
               "hosts {name: 'n1' state: online} hosts {name: 'n2' state: lost}"));
    script("GET /v1/images", api::ImagesView{});
  }
};

TEST_F(CtlRehearsing, OnlyARehearsedRevisionIsApplied) {
  auto job = message<api::JobRow>("id: 'a' state: failed errors: 'unknown table format'");
  script("POST /v1/resources/mine/rehearse", job);
  script("GET /v1/jobs/a", job);
  EXPECT_EQ(apply("", false, {"--rehearse"}), exit_failed);
  EXPECT_NE(err_.find("unknown table format"), err_.npos) << err_;
  job.set_state(api::JobState::succeeded);
  script("GET /v1/jobs/a", job);
  EXPECT_EQ(apply("", false, {"--rehearse", "--dry-run"}), exit_done);
  EXPECT_EQ(requests().find("/v1/apply"), std::string::npos);
  EXPECT_EQ(apply("", false, {"--rehearse"}), exit_done);
  EXPECT_EQ(sent().planned, (std::map<std::string, std::string>{{"mine", "7"}}));
}

TEST_F(CtlRehearsing, ASignalCancelsARehearsalUnlessItIsIgnored) {
  static volatile std::sig_atomic_t delivered = 0;
  const auto in_state = [](const std::string& state) {
    return ApiResponse{200, api::to_json(message<api::JobRow>("id: 'a' state: " + state))};
  };
  const auto interrupt = [&](int number, void (*handler)(int)) {
    script("POST /v1/resources/mine/rehearse", {in_state("waiting")});
    script("GET /v1/jobs/a", {in_state("running"), in_state("running"), in_state("succeeded")});
    script("POST /v1/jobs/a/cancel", {ApiResponse{503, "{}"}, in_state("running")});
    intercept_ = [number, client = ::pthread_self()](const api::ApiRequest& request) {
      if (request.target.ends_with("/rehearse")) ::pthread_kill(client, number);
      return std::nullopt;
    };
    const auto former = std::signal(number, handler);
    const int code = apply("", false, {"--rehearse"});
    std::signal(number, former);
    return code;
  };
  for (const int number : {SIGINT, SIGHUP, SIGTERM}) {
    EXPECT_EQ(interrupt(number, [](int which) { delivered = which; }), exit_not_confirmed);
    EXPECT_TRUE(delivered == number) << "it would have ended the process";
    EXPECT_NE(err_.find("the rehearsal was canceled"), err_.npos) << err_;
  }
  EXPECT_NE(requests().find("/cancel\nPOST /v1/jobs/a/cancel\nGET"), std::string::npos);
  EXPECT_EQ(requests().find("/v1/apply"), std::string::npos);
  EXPECT_EQ(interrupt(SIGHUP, SIG_IGN), exit_done) << err_;
}

TEST_F(CtlRehearsing, AReplacedImageIsNotApplied) {
  const auto job = message<api::JobRow>("id: 'a' state: succeeded");
  script("POST /v1/resources/mine/rehearse", job);
  script("GET /v1/jobs/a", job);
  const std::string pending = "reason: 'checksum pending'", old = "sha256: '1'",
                    other = "sha256: '2'";
  const auto listed = [](const std::string& first, const std::string& second) {
    return ApiResponse{200, api::to_json(message<api::ImagesView>(
                                "images {image: 'a.qcow2' host: 'n1' " + first +
                                "} images {image: 'a.qcow2' host: 'n2' " + second + "}"))};
  };
  script("GET /v1/images", {listed(old, old), listed(pending, old), listed(other, old)});
  EXPECT_EQ(apply("", false, {"--rehearse"}), exit_failed);
  EXPECT_NE(err_.find("the image a.qcow2 was replaced"), err_.npos) << err_;
  EXPECT_EQ(requests().find("/v1/apply"), std::string::npos);
  // The lost host is not awaited, and a further copy is no change.
  script("GET /v1/images", {listed(pending, pending), listed(old, pending), listed(old, old)});
  EXPECT_EQ(apply("", false, {"--rehearse"}), exit_done) << err_;
}

TEST_F(CtlChanging, ApplyDoesNotAskWithoutATerminalOrWithoutChanges) {
  EXPECT_EQ(apply("", false), exit_done);
  EXPECT_EQ(out_,
            "mine: changed\n  vm_ncpu: 1 -> 2\n  => rolling update: mine-one-1\n"
            "stored; to see the progress, run: agentctl status\n");
  EXPECT_EQ(apply("", true, {"--yes"}), exit_done);
  EXPECT_EQ(requests(), "POST /v1/apply\nPOST /v1/apply\n");
  api::PlanView same;
  merge(same, R"pb(changes { name: "mine" change: unchanged })pb");
  script("POST /v1/plan", same);
  EXPECT_EQ(apply("", true), exit_done);
  EXPECT_EQ(err_, "");
}

TEST_F(CtlChanging, AHarmlessChangeNeverAsksAndCannotGiveUpData) {
  for (const bool has_terminal : {true, false}) {
    EXPECT_EQ(apply("n\n", has_terminal), exit_done);
    EXPECT_EQ(err_, "");
    EXPECT_TRUE(sent().unconfirmed);
  }
}

TEST_F(CtlChanging, NeitherASnapshotNorARehearsalConfirmsALoss) {
  api::PlanView view;
  (*view.add_changes() = changed()).set_removes_disks(true);
  script("POST /v1/plan", view);
  for (const char* option : {"--snapshot", "--rehearse"}) {
    EXPECT_EQ(apply("", false, {option}), exit_not_confirmed);
    EXPECT_NE(err_.find("again with --yes"), std::string::npos) << err_;
  }
}

TEST_F(CtlChanging, TheQuestionWarnsOfDeletedDisks) {
  api::PlanView view;
  *view.add_changes() = changed();
  view.mutable_changes(0)->set_removes_disks(true);
  script("POST /v1/plan", view);
  EXPECT_EQ(apply("\n", true), exit_not_confirmed);
  EXPECT_EQ(err_,
            "mine: changed\n  vm_ncpu: 1 -> 2\n  => rolling update: mine-one-1\n\n\n"
            "Data will be given up. Apply these changes? [y/N] nothing was changed\n");
}

TEST_F(CtlChanging, ASavedPlanIsAppliedUnchanged) {
  const std::string path = directory_.path + "/kept";
  EXPECT_EQ(run({"plan", "--types", types(), "--out", path, file("m.yaml", manifest)}), exit_done);
  EXPECT_EQ(err_, "to apply this plan, run: agentctl apply --plan " + path + "\n");
  struct stat status {};
  ASSERT_EQ(stat(path.c_str(), &status), 0);
  EXPECT_EQ(status.st_mode & 0777U, 0600U) << "a plan may contain secrets";
  EXPECT_EQ(run({"apply", "--no-wait", "--plan", path}), exit_done) << err_;
  EXPECT_EQ(sent().planned.at("mine"), "7");
  EXPECT_EQ(sent().resources.at(0).roles.at({"one"}).slots.at(0).address, "10.77.1.11");
  EXPECT_EQ(run({"apply", "--plan", file("other", "{}")}), exit_failed);
  EXPECT_NE(err_.find("not a plan file; nothing was changed"), std::string::npos) << err_;
  EXPECT_EQ(run({"apply", "--plan", path, "m.yaml"}), exit_usage);
}

TEST_F(CtlChanging, RollbackNeedsConfirmationToGiveUpData) {
  api::PlanView view;
  (*view.add_changes() = changed()).set_removes_disks(true);
  script("POST /v1/plan", view);
  EXPECT_EQ(run({"rollback", "mine"}, "n\n", true), exit_not_confirmed);
  EXPECT_EQ(requests(), "GET /v1/status\nPOST /v1/plan\n");
  EXPECT_EQ(run({"rollback", "mine", "--no-wait"}), exit_done);
  EXPECT_TRUE(sent().unconfirmed) << "the leader refuses it for a script";
  EXPECT_EQ(run({"rollback", "mine", "--revision", "3", "--no-wait"}, "y\n", true), exit_done);
  EXPECT_EQ(sent().rollback, (std::map<std::string, std::uint32_t>{{"mine", 3}}));
}

TEST_F(CtlChanging, ADryRunOfDeclarationsOnlyPlans) {
  const std::string catalog = write_export(three_resources());
  const std::string plan = directory_.path + "/m.plan";
  ASSERT_EQ(run({"plan", "--types", types(), "--out", plan, file("m.yaml", manifest)}), exit_done);
  const std::size_t earlier = requests().size();
  for (std::vector<std::string> words : std::vector<std::vector<std::string>>{
           {"rollback", "mine"}, {"catalog", "import", catalog}, {"apply", "--plan", plan}}) {
    words.insert(words.end(), {"--dry-run", "-y"});
    EXPECT_EQ(run(words), exit_done) << err_;
    EXPECT_NE(out_.find("=> rolling update: mine-one-1\n"), std::string::npos) << out_;
    EXPECT_TRUE(out_.ends_with("dry run: nothing was changed\n")) << out_;
  }
  EXPECT_EQ(requests().find("/v1/apply", earlier), std::string::npos) << requests();
}

// A dry run needs no confirmation, and --yes does not make it real.
TEST_F(Ctl, ADryRunSendsOnlyPreviews) {
  intercept_ = [this](const api::ApiRequest& request) {
    (void)scripted_answer(request);
    EXPECT_TRUE(request.method == "GET" ||
                request.body.find(R"("dry_run":true)") != std::string::npos ||
                request.target.find("dry_run=true") != std::string::npos)
        << request.target << " " << request.body;
    return ApiResponse{200, "{}"};
  };
  for (std::vector<std::string> words :
       std::vector<std::vector<std::string>>{{"scale", "web", "server=1"},
                                             {"lab", "reimage", "class", "ana"},
                                             {"cluster", "shutdown"},
                                             {"cluster", "shutdown", "--cancel"},
                                             {"host", "remove", "node2", "--compromised"},
                                             {"host", "replace", "node2", "--key", "k"},
                                             {"host", "confirm-lost", "node2"},
                                             {"clone", "web", "copy"},
                                             {"drill", "web"},
                                             {"snapshot", "create", "web"},
                                             {"snapshot", "rollback", "web", "old"},
                                             {"snapshot", "delete", "web", "old"},
                                             {"backup", "restore", "web"},
                                             {"backup", "prune", "web"},
                                             {"backup", "delete", "web", "3fa9c1d2"},
                                             {"backup", "repo", "remove", "nas"},
                                             {"backup", "repo", "unlock", "nas"}}) {
    for (const char* option : {"--dry-run", "--yes"}) {
      words.emplace_back(option);
      const std::size_t earlier = requests().size();
      EXPECT_EQ(run(words, "", true), exit_done) << testing::PrintToString(words) << err_;
      EXPECT_GT(requests().size(), earlier) << "the leader checks the change";
      EXPECT_TRUE(out_.ends_with("dry run: nothing was changed\n")) << out_;
    }
  }
}

TEST_F(CtlChanging, ShortOptionsStandForYesAndOutput) {
  api::PlanView view;
  (*view.add_changes() = changed()).set_removes_disks(true);
  script("POST /v1/plan", view);
  EXPECT_EQ(apply("n\n", true, {"-y", "-o", "json"}), exit_done) << err_;
  EXPECT_TRUE(out_.starts_with("{")) << out_;
  EXPECT_FALSE(sent().unconfirmed);
}

TEST_F(CtlChanging, HistoryIsATable) {
  api::HistoryView view;
  merge(view, R"pb(revisions {
                     revision: 2
                     created_at: "2024-05-01T10:00:00.000Z"
                     user: "bob on node2"
                     change: "changed"
                     details: "vm_ncpu: 1 -> 2"
                   }
                   revisions {
                     revision: 1
                     created_at: "2024-05-01T09:00:00.000Z"
                     user: "alice on node1"
                     change: "created"
                   })pb");
  script("GET /v1/resources/mine/history", view);
  EXPECT_EQ(run({"describe", "--history", "mine"}), exit_done);
  EXPECT_EQ(out_,
            "REVISION  TIME                      USER            CHANGE\n"
            "2         2024-05-01T10:00:00.000Z  bob on node2    changed\n"
            "  vm_ncpu: 1 -> 2\n"
            "1         2024-05-01T09:00:00.000Z  alice on node1  created\n");
}

TEST_F(CtlChanging, ScaleInAsksOnATerminal) {
  api::ApplyAnswer preview;
  merge(preview,
        R"pb(changes { name: "mine" change: changed details: "one: 4 -> 2" disruptive: true })pb");
  script("POST /v1/resources/mine/scale", preview);
  EXPECT_EQ(run({"scale", "mine", "one=2", "--no-wait"}, "n\n", true), exit_not_confirmed);
  EXPECT_EQ(err_, "mine: changed\n  one: 4 -> 2\nScale in? [y/N] nothing was changed\n");
  EXPECT_EQ(run({"scale", "mine", "one=2", "--no-wait"}), exit_done)
      << "no terminal, so no question";
  script("POST /v1/resources/mine/scale", api::ApplyAnswer{});
  EXPECT_EQ(run({"scale", "mine", "one=5", "--no-wait"}, "", true), exit_done)
      << "scale-out does not ask";
}

TEST_F(CtlChanging, AnExportWithAnUnknownAttributeIsNotImported) {
  Declarations declared = three_resources();
  declared.resources.at(0).roles.begin()->second.overrides.names.insert("disk");
  EXPECT_EQ(run({"catalog", "import", "--yes", "--no-wait", write_export(declared)}), exit_failed);
  EXPECT_NE(err_.find("has the unknown attribute disk; nothing was changed"), err_.npos) << err_;
}

TEST_F(CtlChanging, AnExportIsImportedOnlyAtItsFormatLevelOrAbove) {
  api::CatalogExport saved;
  saved.set_format(api::catalog_export_format);
  *saved.mutable_declared() = to_request(three_resources());
  const auto run_import = [&](std::uint32_t of_file, std::uint32_t of_cluster) {
    saved.set_format_level(of_file);
    api::StatusView status;
    status.set_format_level(of_cluster);
    script("GET /v1/status", status);
    return run({"catalog", "import", "--yes", "--no-wait", file("c.json", api::to_json(saved))});
  };
  // In the second case agentctl would drop the fields that it does not know.
  for (const std::uint32_t of_cluster : {1U, 1000U}) {
    EXPECT_EQ(run_import(1000, of_cluster), exit_failed);
    EXPECT_NE(err_.find("it has format level 1000, which is too high"), err_.npos) << err_;
  }
  EXPECT_EQ(run_import(1, 0), exit_failed);
  EXPECT_EQ(run_import(1, 2), exit_done) << err_;
}

TEST_F(CtlChanging, AnExportIsPrivateAndIsImportedAtomically) {
  api::CatalogExport saved;
  saved.set_format(api::catalog_export_format);
  saved.set_created_at("2024-05-01T10:00:00.000Z");
  merge(saved, R"pb(hosts {
                      action: "add"
                      name: "node9"
                      id: 9
                      address: "192.0.2.9"
                      key: "its key"
                      voter: "yes"
                    })pb");
  apply("", false);
  Declarations stored = sent();
  stored.resources.at(0).roles.begin()->second.slots.at(0).vm = {"idle"};
  stored.stopped = {"idle"};
  *saved.mutable_declared() = to_request(stored);
  script("GET /v1/catalog", saved);
  const std::string path = directory_.path + "/catalog.json";
  EXPECT_EQ(run({"catalog", "export", path}), exit_done);
  EXPECT_NE(err_.find("1 resource with secrets, 1 type, 1 host"), std::string::npos) << err_;
  struct stat status {};
  ASSERT_EQ(stat(path.c_str(), &status), 0);
  EXPECT_EQ(status.st_mode & 0777U, 0600U);

  api::StatusView now;
  merge(now, R"pb(resources { type: "pair" name: "other" ensure: running state: running })pb");
  script("GET /v1/status", now);
  EXPECT_EQ(run({"catalog", "import", path}), exit_not_confirmed) << "there is no terminal";
  EXPECT_NE(err_.find("catalog import --yes " + path), std::string::npos) << err_;
  EXPECT_EQ(run({"catalog", "import", path, "--no-wait"}, "y\n", true), exit_done);
  EXPECT_NE(err_.find("agentctl host add node9 --id 9 --address 192.0.2.9 --key 'its key'\n"),
            std::string::npos)
      << err_;
  EXPECT_NE(err_.find("other: resource is not in the file and stays unchanged\n"),
            std::string::npos);
  EXPECT_EQ(sent().resources.size(), 1U);
  EXPECT_EQ(sent().stopped, stored.stopped);
  EXPECT_EQ(run({"catalog", "import", file("torn", "{\"format\":\"cierzo backup 9\"}")}),
            exit_failed);
  EXPECT_NE(err_.find("not a catalog export that this version can read; nothing was changed"),
            std::string::npos)
      << err_;
}

// A catalog can be larger than the limit for one request.
TEST_F(CtlChanging, AnImportTakesOverOnlyTheSettingsThatAreNotSet) {
  api::CatalogExport saved;
  saved.set_format(api::catalog_export_format);
  merge(saved, R"pb(settings { key: "newer" value: "1" }
                    settings { key: "recovery.boot_grace_period" value: "5s" }
                    settings { key: "retention.period" value: "1d" })pb");
  const std::string path = file("catalog.json", api::to_json(saved));
  api::ClusterSettingsView now;
  merge(now, R"pb(settings { key: "recovery.boot_grace_period" value: "1m" }
                  settings { key: "retention.period" value: "30d" is_set: true })pb");
  script("GET /v1/status", api::StatusView{});
  script("GET /v1/cluster/settings", now);
  script("POST /v1/cluster/settings", api::ApplyAnswer{});
  EXPECT_NE(run({"catalog", "import", path}), exit_done) << "there is no terminal";
  EXPECT_EQ(last_request().method, "GET");
  EXPECT_EQ(run({"catalog", "import", path, "--yes", "--no-wait"}), exit_done) << err_;
  EXPECT_TRUE(last_request().body.starts_with(R"({"settings":{"recovery.boot_grace_period":"5s"})"))
      << last_request().body;
  EXPECT_NE(err_.find("retention.period: setting stays 30d; the file has 1d"), err_.npos) << err_;
  EXPECT_NE(err_.find("newer: setting is unknown to this version"), err_.npos) << err_;
}

TEST_F(CtlChanging, AnImportWarnsOfAShorterRetentionPeriod) {
  api::CatalogExport saved;
  saved.set_format(api::catalog_export_format);
  merge(saved, R"pb(settings { key: "retention.period" value: "1h" })pb");
  api::ClusterSettingsView now;
  merge(now, R"pb(settings { key: "retention.period" value: "7d" })pb");
  api::ApplyAnswer preview;
  preview.add_warnings("the older disks are deleted at once");
  script("GET /v1/status", api::StatusView{});
  script("GET /v1/cluster/settings", now);
  script("POST /v1/cluster/settings", preview);
  EXPECT_EQ(run({"catalog", "import", file("catalog.json", api::to_json(saved)), "--dry-run"}),
            exit_done);
  EXPECT_NE(err_.find("the older disks are deleted at once"), err_.npos) << err_;
  EXPECT_NE(last_request().body.find(R"("dry_run":true)"), std::string::npos);
}

TEST_F(CtlChanging, ALargeCatalogIsImportedInParts) {
  const std::string path = large_export();
  EXPECT_EQ(run({"catalog", "import", path, "--yes", "--no-wait"}), exit_done) << err_;
  EXPECT_NE(err_.find("part 1 of 2: 2 resources\npart 2 of 2: 1 resource\n"), std::string::npos)
      << err_;
  EXPECT_EQ(sent().resources.at(0).name.value, "third");
  EXPECT_EQ(sent().types.size(), 1U);

  // The second part is stored although the first one never converges.
  const std::size_t before = requests().size();
  EXPECT_EQ(run({"catalog", "import", path, "--yes", "--timeout", "1s"}), exit_timed_out);
  EXPECT_TRUE(requests().substr(before).starts_with(
      "GET /v1/status\nPOST /v1/apply\nPOST /v1/apply\nGET /v1/status\n"))
      << requests();
  EXPECT_NE(err_.find("the change is stored, and the cluster keeps retrying"), std::string::npos)
      << err_;
}

TEST_F(CtlChanging, ARefusedPartOfAnImportIsNamed) {
  const std::string path = large_export();
  script("POST /v1/apply", {ApiResponse{200, api::to_json(api::ApplyAnswer{})},
                            api::refused("nothing was changed", {"third: no such address"})});
  EXPECT_EQ(run({"catalog", "import", path, "--yes", "--timeout", "1s"}), exit_failed);
  EXPECT_NE(err_.find("part 2 and later parts were not imported; run the same command again"),
            std::string::npos)
      << err_;
}

// Most resources of a cluster share a few types, which are sent only once.
TEST_F(CtlChanging, ASharedTypeCountsOnceInAnImport) {
  Declarations declared = three_resources();
  declared.types.begin()->second["large"] = std::string(api::body_max * 3 / 10, 'x');
  const std::string path = write_export(declared);
  EXPECT_EQ(run({"catalog", "import", path, "--yes", "--no-wait"}), exit_done) << err_;
  EXPECT_EQ(err_.find("part 1"), std::string::npos) << err_;
  EXPECT_EQ(sent().resources.size(), 3U);
}

}  // namespace
}  // namespace cierzo::ctl::changes_test
