// agentctl where it changes what is declared: what it shows, when it asks, what it refuses.
#include <gtest/gtest.h>
#include <sys/stat.h>

#include "tests/agent/ctl/fixture.hpp"

namespace cierzo::ctl {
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
                                        effects: "started anew: mine-one-1"
                                        ensure: running
                                        before: "7")pb");
  }
  Declarations sent() { return declarations_in(last_request().body); }
  int apply(const std::string& answer, bool asks, std::vector<std::string> more = {}) {
    std::vector<std::string> words = {"apply", "--no-wait", "--types", types(),
                                      file("m.yaml", manifest)};
    words.insert(words.end(), more.begin(), more.end());
    return run(words, answer, asks);
  }
  Declarations three_resources() {
    apply("", false);
    Declarations declared = sent();
    const Resource one = declared.resources.at(0);
    for (const char* name : {"second", "third"}) {
      declared.resources.push_back(one);
      declared.resources.back().name.value = name;
    }
    script("GET /v1/status", api::StatusView{});
    return declared;
  }
  std::string write_backup(const Declarations& declared) {
    api::CatalogExport saved;
    saved.set_format(api::catalog_export_format);
    *saved.mutable_declared() = to_request(declared);
    return file("cluster.backup", api::to_json(saved));
  }
  // A file of more than one request holds: two resources and one.
  std::string large_backup() {
    Declarations declared = three_resources();
    for (Resource& resource : declared.resources) {
      resource.attributes["text"] = std::string(api::body_max * 3 / 10, 'x');
    }
    return write_backup(declared);
  }
};

TEST_F(CtlChanging, ApplyShowsWhatChangesAndAsksOnATerminal) {
  EXPECT_EQ(apply("n\n", true), exit_failed);
  EXPECT_EQ(out_,
            "mine: changed\n  vm_ncpu: 1 -> 2\n  => started anew: mine-one-1\n\nnothing to do\n");
  EXPECT_EQ(err_, "Apply these changes? [y/N] nothing was changed\n");
  EXPECT_EQ(requests(), "POST /v1/plan\n");
  EXPECT_EQ(apply("y\n", true), exit_done);
  EXPECT_EQ(out_.find("mine: changed"), out_.rfind("mine: changed")) << "said once";
  EXPECT_EQ(sent().planned, (std::map<std::string, std::string>{{"mine", "7"}}))
      << "what was shown is done, or nothing";
}

TEST_F(CtlChanging, ApplyAsksNobodyInAScriptNorWhereNothingChanges) {
  EXPECT_EQ(apply("", false), exit_done);
  EXPECT_EQ(out_,
            "mine: changed\n  vm_ncpu: 1 -> 2\n  => started anew: mine-one-1\n"
            "stored; to see the progress, run: agentctl status\n");
  EXPECT_EQ(apply("", true, {"--yes"}), exit_done);
  EXPECT_EQ(requests(), "POST /v1/apply\nPOST /v1/apply\n");
  api::PlanView same;
  merge(same, R"pb(changes { name: "mine" change: unchanged })pb");
  script("POST /v1/plan", same);
  EXPECT_EQ(apply("", true), exit_done);
  EXPECT_EQ(err_, "");
}

TEST_F(CtlChanging, DisksThatGoAreNamedInTheQuestion) {
  api::PlanView view;
  *view.add_changes() = changed();
  view.mutable_changes(0)->set_removes_disks(true);
  script("POST /v1/plan", view);
  EXPECT_EQ(apply("\n", true), exit_failed);
  EXPECT_EQ(err_,
            "Disks will be deleted permanently. Apply these changes? [y/N] nothing was changed\n");
}

TEST_F(CtlChanging, APlanIsKeptAndDoneAsItWas) {
  const std::string kept = folder_.path + "/kept";
  EXPECT_EQ(run({"plan", "--types", types(), "--out", kept, file("m.yaml", manifest)}), exit_done);
  EXPECT_EQ(err_, "to apply this plan, run: agentctl apply --plan " + kept + "\n");
  struct stat status {};
  ASSERT_EQ(stat(kept.c_str(), &status), 0);
  EXPECT_EQ(status.st_mode & 0777U, 0600U) << "it may have secrets";
  EXPECT_EQ(run({"apply", "--no-wait", "--plan", kept}), exit_done) << err_;
  EXPECT_EQ(sent().planned.at("mine"), "7");
  EXPECT_EQ(sent().resources.at(0).slots.at({"one"}).at(0).address, "10.77.1.11");
  EXPECT_EQ(run({"apply", "--plan", file("other", "{}")}), exit_failed);
  EXPECT_NE(err_.find("not a plan file; nothing was changed"), std::string::npos) << err_;
  EXPECT_EQ(run({"apply", "--plan", kept, "m.yaml"}), exit_usage);
}

TEST_F(CtlChanging, RollbackAsksOrRefuses) {
  EXPECT_EQ(run({"rollback", "mine", "--to", "3"}), exit_failed);
  EXPECT_NE(err_.find(" rollback --yes mine --to 3\n"), std::string::npos) << err_;
  EXPECT_EQ(run({"rollback", "mine"}, "n\n", true), exit_failed);
  EXPECT_EQ(requests(), "POST /v1/plan\n");
  EXPECT_EQ(run({"rollback", "mine", "--to", "3", "--no-wait"}, "y\n", true), exit_done);
  EXPECT_EQ(sent().rollback, (std::map<std::string, std::uint32_t>{{"mine", 3}}));
}

TEST_F(CtlChanging, HistoryIsATable) {
  api::HistoryView view;
  merge(view, R"pb(revisions {
                     revision: 2
                     time: "2024-05-01T10:00:00.000Z"
                     user: "bob on node2"
                     change: "changed"
                     details: "vm_ncpu: 1 -> 2"
                   }
                   revisions {
                     revision: 1
                     time: "2024-05-01T09:00:00.000Z"
                     user: "alice on node1"
                     change: "created"
                   })pb");
  script("GET /v1/resources/mine/history", view);
  EXPECT_EQ(run({"history", "mine"}), exit_done);
  EXPECT_EQ(out_,
            "REVISION  TIME                      USER            CHANGE\n"
            "2         2024-05-01T10:00:00.000Z  bob on node2    changed\n"
            "  vm_ncpu: 1 -> 2\n"
            "1         2024-05-01T09:00:00.000Z  alice on node1  created\n");
}

TEST_F(CtlChanging, ScalingDownAsksOnATerminal) {
  api::StatusView status;
  merge(status, R"pb(resources {
                       type: "pair"
                       name: "mine"
                       ensure: running
                       state: running
                       scale { role: "one" desired: 4 declared: 4 addresses: 4 }
                     })pb");
  script("GET /v1/status", status);
  script("POST /v1/resources/mine/scale", api::ApplyAnswer{});
  EXPECT_EQ(run({"scale", "mine", "one=2", "--no-wait"}, "n\n", true), exit_failed);
  EXPECT_EQ(err_,
            "one: 4 -> 2: surplus VMs will be stopped and their disks retained. Scale in? [y/N] "
            "nothing was changed\n");
  EXPECT_EQ(run({"scale", "mine", "one=5", "--no-wait"}, "", true), exit_done) << "nothing goes";
  EXPECT_EQ(run({"scale", "mine", "one=2", "--no-wait"}), exit_done) << "a script has said it";
}

TEST_F(CtlChanging, ABackupIsPrivateAndIsRestoredAsAWhole) {
  api::CatalogExport saved;
  saved.set_format(api::catalog_export_format);
  saved.set_time("2024-05-01T10:00:00.000Z");
  merge(saved, R"pb(hosts {
                      action: "add"
                      name: "node9"
                      id: 9
                      address: "192.0.2.9"
                      key: "its key"
                      voter: "yes"
                    })pb");
  apply("", false);
  *saved.mutable_declared() = to_request(sent());
  script("GET /v1/catalog", saved);
  const std::string kept = folder_.path + "/cluster.backup";
  EXPECT_EQ(run({"catalog", "export", kept}), exit_done);
  EXPECT_NE(err_.find("1 resource with secrets, 1 type, 1 host"), std::string::npos) << err_;
  struct stat status {};
  ASSERT_EQ(stat(kept.c_str(), &status), 0);
  EXPECT_EQ(status.st_mode & 0777U, 0600U);

  api::StatusView now;
  merge(now, R"pb(resources { type: "pair" name: "other" ensure: running state: running })pb");
  script("GET /v1/status", now);
  EXPECT_EQ(run({"catalog", "import", kept}), exit_failed) << "nobody can be asked";
  EXPECT_NE(err_.find("catalog import --yes " + kept), std::string::npos) << err_;
  EXPECT_EQ(run({"catalog", "import", kept, "--no-wait"}, "y\n", true), exit_done);
  EXPECT_NE(err_.find("agentctl host add node9 --id 9 --address 192.0.2.9 --key 'its key'\n"),
            std::string::npos)
      << err_;
  EXPECT_NE(err_.find("other: resource is not in the file and stays unchanged\n"),
            std::string::npos);
  EXPECT_EQ(sent().resources.size(), 1U);
  EXPECT_EQ(run({"catalog", "import", file("torn", "{\"format\":\"cierzo backup 9\"}")}),
            exit_failed);
  EXPECT_NE(err_.find("not a catalog export that this version can read; nothing was changed"),
            std::string::npos)
      << err_;
}

// A catalog may hold more than a request does.
TEST_F(CtlChanging, ALargeBackupIsRestoredInParts) {
  const std::string kept = large_backup();
  EXPECT_EQ(run({"catalog", "import", kept, "--yes", "--no-wait"}), exit_done) << err_;
  EXPECT_NE(err_.find("part 1 of 2: 2 resources\npart 2 of 2: 1 resource\n"), std::string::npos)
      << err_;
  EXPECT_EQ(sent().resources.at(0).name.value, "third");
  EXPECT_EQ(sent().types.size(), 1U);

  // The first part never gets well; the second is declared all the same.
  const std::size_t before = requests().size();
  EXPECT_EQ(run({"catalog", "import", kept, "--yes", "--timeout", "1s"}), exit_failed);
  EXPECT_TRUE(requests().substr(before).starts_with(
      "GET /v1/status\nPOST /v1/apply\nPOST /v1/apply\nGET /v1/status\n"))
      << requests();
  EXPECT_NE(err_.find("the change is stored, and the cluster keeps retrying"), std::string::npos)
      << err_;
}

TEST_F(CtlChanging, ARefusedPartOfABackupIsNamed) {
  const std::string kept = large_backup();
  script("POST /v1/apply", {ApiResponse{200, api::to_json(api::ApplyAnswer{})},
                            api::refused("nothing was changed", {"third: no such address"})});
  EXPECT_EQ(run({"catalog", "import", kept, "--yes", "--timeout", "1s"}), exit_failed);
  EXPECT_NE(err_.find("part 2 and later parts were not imported; run the same command again"),
            std::string::npos)
      << err_;
}

// Most resources of a cluster share a few types, which travel once.
TEST_F(CtlChanging, ATypeCountsOnceInABackup) {
  Declarations declared = three_resources();
  declared.types.begin()->second["large"] = std::string(api::body_max * 3 / 10, 'x');
  const std::string kept = write_backup(declared);
  EXPECT_EQ(run({"catalog", "import", kept, "--yes", "--no-wait"}), exit_done) << err_;
  EXPECT_EQ(err_.find("part 1"), std::string::npos) << err_;
  EXPECT_EQ(sent().resources.size(), 3U);
}

}  // namespace
}  // namespace cierzo::ctl
