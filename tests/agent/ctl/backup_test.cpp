// Tests `agentctl backup` against scripted responses.
#include <filesystem>

#include "resources/os/files.hpp"
#include "tests/agent/ctl/fixture.hpp"

namespace cierzo::ctl::backup_test {
namespace {

TEST_F(Ctl, JobCancelFailsIfTheJobHasTakenEffect) {
  script("POST /v1/jobs/a/cancel", message<api::JobRow>("id: 'a' state: running"));
  script("GET /v1/jobs/a", message<api::JobRow>("id: 'a' state: failed"));
  EXPECT_EQ(run({"job", "cancel", "a"}), exit_done);
  script("GET /v1/jobs/a", message<api::JobRow>("id: 'a' state: succeeded"));
  EXPECT_EQ(run({"job", "cancel", "a"}), exit_failed);
}

TEST_F(Ctl, JobShowFailsWithTheJobOnlyIfItWaits) {
  script("GET /v1/jobs/a", message<api::JobRow>("id: 'a' state: failed"));
  EXPECT_EQ(run({"job", "show", "a"}), exit_done);
  EXPECT_EQ(run({"job", "show", "--wait", "a"}), exit_failed);
}

TEST_F(Ctl, BackupDeleteNeverPrunesWithoutAnId) {
  EXPECT_EQ(run({"backup", "delete", "db", "--yes"}), exit_usage);
  EXPECT_EQ(run({"backup", "delete", "db", "", "--yes"}), exit_usage);
  EXPECT_EQ(requests(), "");
}

TEST_F(Ctl, BackupListNamesEachOtherCluster) {
  script("GET /v1/backups",
         message<api::BackupAnswer>(
             "backups { other_cluster: true cluster: '3fa9c1d2ffff' origin: 'stage1' }"));
  EXPECT_EQ(run({"backup", "list"}), exit_done);
  EXPECT_NE(out_.find("other cluster 3fa9c1d2 (host stage1)"), std::string::npos) << out_;
}

TEST_F(Ctl, AFailedBackupJobIsNotFoundOnlyIfAListingLacksItsBackup) {
  const auto answer = message<api::BackupAnswer>("job {id: 'j' state: running}");
  script("GET /v1/host", message<api::LocalHostView>("name: 'node1'"));
  script("POST /v1/backups/verify", answer);
  script("POST /v1/backups/extract", answer);
  script("DELETE /v1/backups/ffffffff", answer);
  script("GET /v1/jobs/j", message<api::JobRow>("id: 'j' state: failed message: 'the cause'"));
  const std::vector<std::vector<std::string>> commands{
      {"backup", "verify", "db", "--id", "ffffffff"},
      {"backup", "extract", "db", "/etc", directory_.path + "/etc", "--id", "ffffffff"},
      {"backup", "delete", "db", "ffffffff", "--yes"}};
  for (const auto& command : commands) {
    SCOPED_TRACE(command[1]);
    script("GET /v1/backups", message<api::BackupAnswer>("backups {id: '05016a91'}"));
    EXPECT_EQ(run(command), exit_not_found);
    EXPECT_NE(err_.find("the cause"), std::string::npos) << err_;
    script("GET /v1/backups", message<api::BackupAnswer>("backups {id: 'ffffffff'}"));
    EXPECT_EQ(run(command), exit_failed);
    script("GET /v1/backups", message<api::BackupAnswer>("warnings: 'a snapshot is damaged'"));
    EXPECT_EQ(run(command), exit_failed);
    script("GET /v1/backups", {api::no_leader("no quorum")});
    EXPECT_EQ(run(command), exit_failed);
  }
  script("GET /v1/backups", api::BackupAnswer{});
  EXPECT_EQ(run({"backup", "verify", "db"}), exit_not_found) << "it has no backup at all";
  script("POST /v1/backups", answer);
  EXPECT_EQ(run({"backup", "create", "db"}), exit_failed);
}

class BackupExtract : public Ctl {
 protected:
  // Extracts /etc into the test's directory, from a job that sends this one piece.
  int extract(const std::string& piece, const std::string& end = "succeeded") {
    script("GET /v1/host", message<api::LocalHostView>("name: 'node1'"));
    script("POST /v1/backups/extract", message<api::BackupAnswer>("job {id: 'j' state: running}"));
    script("GET /v1/jobs/j", message<api::JobRow>("id: 'j' state: " + end));
    script("GET /v1/jobs/j/files?after=0", message<api::FilePiece>(piece));
    script("GET /v1/jobs/j/files?after=1", message<api::FilePiece>("pending: true"));
    return run({"backup", "extract", "db", "db-vm-1:/etc/", into_ + "/"});
  }

  const std::string into_ = directory_.path + "/into";
  const std::string directory_part_ = "last: true parts {directory: true} ";
};

TEST_F(BackupExtract, WritesPlainFilesAndOverwritesNothing) {
  const std::string piece = directory_part_ +
                            "parts {path: 'su' mode: 04777 data: 'a' zero_bytes: 2} "
                            "parts {continued: true data: 'b' zero_bytes: 1}";
  EXPECT_EQ(extract(piece), exit_done) << err_;
  EXPECT_EQ(file_text(into_ + "/etc/su"), std::string("a\0\0b\0", 5));
  namespace fs = std::filesystem;
  EXPECT_EQ(fs::status(into_ + "/etc/su").permissions() & ~fs::perms(0755), fs::perms::none);
  EXPECT_EQ(extract(piece), exit_failed);
  EXPECT_NE(err_.find("/into/etc already exists"), std::string::npos) << err_;
}

TEST_F(BackupExtract, LeavesNothingAfterAHostileNameOrAFailedJob) {
  for (const std::string name : {"../../escaped", "/tmp/escaped", "a/../..", "..", "a\\0b"}) {
    EXPECT_EQ(extract(directory_part_ + "parts {path: '" + name + "'}"), exit_failed) << name;
    EXPECT_NE(err_.find("invalid name"), std::string::npos) << err_;
  }
  EXPECT_EQ(extract(directory_part_, "failed"), exit_failed);
  EXPECT_EQ(extract("parts {directory: true}"), exit_failed) << "the last piece is missing";
  EXPECT_TRUE(std::filesystem::is_empty(into_));
}

}  // namespace
}  // namespace cierzo::ctl::backup_test
