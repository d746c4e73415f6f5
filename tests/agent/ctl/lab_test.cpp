// The subcommands that work on several guests, and those of labs.
#include <unistd.h>

#include "agent/ctl/guests/transfer.hpp"
#include "resources/os/subprocess.hpp"
#include "tests/agent/ctl/fixture.hpp"

namespace cierzo::ctl::lab_test {
namespace {

api::StatusView class_status() {
  return message<api::StatusView>(R"(resources { name: "c"
      instances { name: "c-db-ana" roles: "db" seat: "ana" }
      instances { name: "c-db-ben" roles: "db" seat: "ben" }
      instances { name: "c-desk-ana" roles: "desk" seat: "ana" }
      instances { name: "c-db-gone" roles: "db" } })");
}

TEST(Targets, AreAnInstanceAResourceARoleOrASeat) {
  const auto names = [](const std::string& name) {
    std::string all;
    for (const GuestTarget& target : select_targets(class_status(), name).all)
      all += target.instance + " ";
    return all;
  };
  EXPECT_EQ(names("c"), "c-db-ana c-db-ben c-desk-ana ");
  EXPECT_EQ(names("c/db"), "c-db-ana c-db-ben ");
  EXPECT_EQ(names("c/ana"), "c-db-ana c-desk-ana ");
  EXPECT_EQ(names("c/ana/desk"), "c-desk-ana ");
  EXPECT_EQ(names("c-db-gone"), "c-db-gone ");
  for (const char* unknown : {"d", "c/carl", "c/ben/desk", "c//db", ""}) {
    EXPECT_THROW(names(unknown), Refusal) << unknown;
  }
}

TEST_F(Ctl, ExecReportsEachInstanceOfAGroup) {
  script("GET /v1/status", class_status());
  script("POST /v1/instances/c-db-ana/exec?wait_seconds=60",
         message<api::ExecView>(R"(output: "one\n\033[2Ktwo")"));
  script("POST /v1/instances/c-db-ben/exec?wait_seconds=60",
         message<api::ExecView>(R"(exit_code: 3 errors: "no\n")"));
  script("POST /v1/instances/c-desk-ana/exec?wait_seconds=60", {api::refused("it is stopped", {})});
  EXPECT_EQ(run({"exec", "--parallel", "1", "c", "--", "ls"}), exit_failed);
  EXPECT_EQ(out_, "c-db-ana: one\nc-db-ana: two\n");
  EXPECT_EQ(err_,
            "c-db-ben: no\nc-db-ben: failed: exit code 3\nc-desk-ana: failed: it is stopped\n"
            "exec: 1 of 3 succeeded; failed: c-db-ben, c-desk-ana\n");
  EXPECT_EQ(run({"exec", "--output", "json", "c/db", "--", "ls"}), exit_failed);
  const auto all = std::get<api::InstanceResults>(api::from_json<api::InstanceResults>(out_));
  ASSERT_EQ(all.results_size(), 2);
  EXPECT_TRUE(all.results(0).ok());
  EXPECT_EQ(all.results(1).exec().exit_code(), 3);
}

TEST_F(Ctl, ExecWaitsForABusyHostButRepeatsNothingElse) {
  const std::string request = "POST /v1/instances/c-db-ana/exec?wait_seconds=60";
  const ApiResponse done{200, api::to_json(api::ExecView{})};
  script("GET /v1/status", class_status());
  script(request, {api::failure(429, "too many exec commands", "try again later"), done});
  EXPECT_EQ(run({"exec", "c/ana/db", "--", "ls"}), exit_done) << err_;
  script(request, {api::outcome_unknown("the leader did not respond"), done});
  EXPECT_EQ(run({"exec", "c/ana/db", "--", "ls"}), exit_failed);
}

TEST_F(Ctl, ExecAndCopySayOnceWhyTheyWait) {
  const ApiResponse booting = api::failure(429, "the guest is still booting", {});
  const ApiResponse done{200, api::to_json(api::ExecView{})};
  script("GET /v1/status", class_status());
  script("POST /v1/instances/c-db-ana/exec?wait_seconds=60", {booting, booting, done});
  EXPECT_EQ(run({"exec", "c-db-ana", "--", "ls"}), exit_done);
  EXPECT_EQ(err_, "exec: waiting, because the guest is still booting\n");

  script("POST /v1/instances/c-db-ana/exec?wait_seconds=300", {booting, booting, done});
  script("POST /v1/instances/c-db-ben/exec?wait_seconds=300", {booting, done});
  EXPECT_EQ(run({"cp", file("task", "text"), "c/db:/srv/"}), exit_done);
  EXPECT_EQ(err_, "cp: waiting, because the guest is still booting\ncp: 2 of 2 succeeded\n");
}

TEST_F(Ctl, CopyHasTheNameThatWasGiven) {
  const std::string top = directory_.path;
  file("week2/task", "text");
  std::filesystem::create_directory_symlink("week2", top + "/current");
  script("GET /v1/status", class_status());
  script("POST /v1/instances/c-db-ana/exec?wait_seconds=300", api::ExecView{});
  // Runs the guest's script on this machine.
  const auto copy = [&](const std::string& source) {
    ASSERT_EQ(run({"cp", top + source, "c-db-ana:" + top + "/guest/"}), exit_done) << err_;
    const auto sent =
        std::get<api::ExecRequest>(api::from_json<api::ExecRequest>(last_request().body));
    const std::vector<std::string> command(sent.command().begin(), sent.command().end());
    const ProgramResult result = run_program(command, std::chrono::seconds(30), sent.input());
    EXPECT_TRUE(result.ok) << result.output;
  };
  copy("/current");
  EXPECT_TRUE(std::filesystem::exists(top + "/guest/current/task"));
  copy("/week2/.");
  EXPECT_TRUE(std::filesystem::exists(top + "/guest/task"));
  EXPECT_FALSE(std::filesystem::exists(top + "/guest/week2"));
}

TEST_F(Ctl, CollectingDeliversTheReadableFilesAndNamesTheOthers) {
  namespace fs = std::filesystem;
  const std::string top = directory_.path,
                    request = "POST /v1/instances/c-db-ana/exec?wait_seconds=300";
  file("work/answer", "42");
  for (const char* name : {"a", "b", "c", "d"}) {
    fs::permissions(file(std::string("work/secret-") + name, "text"), fs::perms::none);
  }
  fs::permissions(file("bin/tar", "#!/bin/sh\nexec busybox tar \"$@\"\n"), fs::perms::owner_all);
  script("GET /v1/status", class_status());
  // Runs the guest's script for packing on this machine, and repeats the command with its result.
  const auto collect = [&](const std::string& source, const std::string& path) {
    const std::vector<std::string> words = {"cp", "c-db-ana:" + top + source, top + "/out/"};
    fs::remove_all(top + "/out");
    script(request, {api::refused("it is stopped", {})});
    run(words);
    const auto sent =
        std::get<api::ExecRequest>(api::from_json<api::ExecRequest>(last_request().body));
    std::vector<std::string> command = {"env", "PATH=" + path, "TMPDIR=" + top};
    if (geteuid() == 0) {
      command.insert(command.end(), {"setpriv", "--inh-caps=-all", "--bounding-set=-all"});
    } else {
      command.insert(command.end(), {"setpriv", "--inh-caps=-all", "--ambient-caps=-all"});
    }
    command.insert(command.end(), sent.command().begin(), sent.command().end());
    const ProgramResult result = run_program(command, std::chrono::seconds(30));
    api::ExecView packed, piece;
    packed.set_exit_code(result.status);
    *(result.ok ? packed.mutable_output() : packed.mutable_errors()) = result.output;
    std::string size, archive;
    std::istringstream(result.output) >> size >> archive;
    std::ifstream in(archive, std::ios::binary);
    piece.set_output(std::string(std::istreambuf_iterator<char>(in), {}));
    script(request, {ApiResponse{200, api::to_json(packed)}, {200, api::to_json(piece)}});
    return run(words);
  };
  for (const std::string& path : {std::string("/usr/bin:/bin"), top + "/bin:/usr/bin:/bin"}) {
    SCOPED_TRACE(path);
    if (!run_program({"env", "PATH=" + path, "tar", "--help"}, std::chrono::seconds(30)).ok) {
      GTEST_SKIP() << "not run: this host has no busybox";
    }
    EXPECT_EQ(collect("/work", path), exit_failed);
    EXPECT_TRUE(fs::exists(top + "/out/work/answer")) << err_;
    for (const char* name : {"secret-a", "secret-b", "secret-c", "secret-d"}) {
      EXPECT_NE(err_.find(name), err_.npos) << err_;
    }
    EXPECT_EQ(collect("/work/secret-a", path), exit_failed);
    EXPECT_NE(err_.find("secret-a"), err_.npos) << err_;
    EXPECT_EQ(collect("/work/answer", path), exit_done) << err_;
  }
}

TEST_F(Ctl, CollectedArchiveYieldsOnlyPlainFiles) {
  namespace fs = std::filesystem;
  const fs::path top = directory_.path, archive = top / "a.tar";
  fs::permissions(file("work/run", "text"), fs::perms(04777));
  fs::create_symlink("/etc/shadow", top / "work/link");
  const auto pack = [&](const char* option) {
    return run_program({"tar", option, archive, "-C", top, "work"}, std::chrono::seconds(30)).ok;
  };
  ASSERT_TRUE(pack("-cf"));
  const Downloaded copy = unpack_untrusted(archive, "work", top / "out/");
  EXPECT_EQ(copy.path, top / "out/work");
  EXPECT_EQ(copy.skipped, 1U);
  EXPECT_FALSE(fs::is_symlink(copy.path / "link"));
  EXPECT_EQ(fs::status(copy.path / "run").permissions() & fs::perms(07022), fs::perms::none);
  EXPECT_EQ(unpack_untrusted(archive, "work", copy.path).path, copy.path)
      << "a second copy does not nest";
  EXPECT_EQ(unpack_untrusted(archive, "asked", top / "out").path, top / "out/asked");
  ASSERT_TRUE(pack("-czf"));
  EXPECT_THROW(unpack_untrusted(archive, "work", top / "out/"), Refusal)
      << "it could expand to any size";
}

TEST_F(Ctl, CardsAreHtmlOrCsv) {
  script("GET /v1/resources/c/seats", message<api::SeatsView>(R"(lab: "c"
      url: "https://a/ui/seat.html"
      seats { user: "ana" full_name: "Díaz, <Ana>" password: "p1"
              vms { instance: "c-vm-ana" role: "vm" address: "10.0.0.1" } }
      seats { user: "ben" password: "p2" })"));
  EXPECT_EQ(run({"lab", "cards", "--format", "csv", "c"}), exit_done) << err_;
  EXPECT_EQ(out_,
            "user,full_name,password,address,role,instance,url\n"
            "ana,\"Díaz, <Ana>\",p1,10.0.0.1,vm,c-vm-ana,https://a/ui/seat.html\n");
  EXPECT_EQ(run({"lab", "cards", "--url", "https://b/", "c", "ana"}), exit_done) << err_;
  for (const char* text :
       {"Díaz, &lt;Ana&gt;", "p1", "ssh ana@10.0.0.1", "https://b/ui/seat.html"}) {
    EXPECT_NE(out_.find(text), out_.npos) << text;
  }
  EXPECT_EQ(out_.find("p2"), out_.npos);
  EXPECT_EQ(run({"lab", "cards", "c", "carl"}), exit_not_found);
  EXPECT_NE(err_.find("its seats are: ana, ben"), err_.npos) << err_;
  EXPECT_EQ(run({"lab", "cards", "--out", "cards.pdf", "c"}), exit_failed);
}

TEST_F(Ctl, LabResetNeedsConfirmation) {
  script("POST /v1/resources/c/reimage", api::ApplyAnswer{});
  EXPECT_EQ(run({"lab", "reimage", "c", "ana"}), exit_not_confirmed);
  EXPECT_NE(err_.find("again with --yes"), err_.npos) << err_;
  EXPECT_EQ(last_request().body, R"({"seats":["ana"],"dry_run":true})");
  EXPECT_EQ(requests(), "POST /v1/resources/c/reimage\n");
}

}  // namespace
}  // namespace cierzo::ctl::lab_test
