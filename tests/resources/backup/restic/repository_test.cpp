// Tests the repository with the real restic. Each of its runs takes half a second.
#include "resources/backup/restic/repository.hpp"

#include <gtest/gtest.h>

#include <filesystem>

#include "resources/os/files.hpp"
#include "resources/storage/local/volume_files.hpp"
#include "tests/support/fake_programs.hpp"

namespace cierzo::repository_test {
namespace {

namespace fs = std::filesystem;

class ResticRepository : public ::testing::Test {
 protected:
  void SetUp() override {
    std::string name = (fs::temp_directory_path() / "cierzo-restic-XXXXXX").string();
    root_ = mkdtemp(name.data());
  }
  void TearDown() override { fs::remove_all(root_); }

  Restic open(const std::string& password = "secret") {
    return Restic({"nas", root_ / "nas", password}, root_, control_);
  }
  static Restic::Source source_of(const std::string& content, std::uint64_t bytes) {
    return {{"disk.raw", bytes, 1000},
            [content](const Restic::Consumer& write) { write(content); },
            [] {}};
  }
  Restic::Stored store(const std::string& content, std::uint64_t bytes) {
    return open().store_stream(source_of(content, bytes), {"a=b"});
  }

  fs::path root_;
  TaskControl control_;
};

TEST_F(ResticRepository, ReturnsADiskAsASparseFileAndStoresNoTruncatedOne) {
  ASSERT_TRUE(open().open_or_create());
  Restic::Source failing = source_of(std::string(3000000, '\0'), 3000000);
  failing.produce = [whole = failing.produce](const Restic::Consumer& write) {
    whole(write);
    refuse("the disk has failed");
  };
  EXPECT_FALSE(guarded([&] { open().store_stream(failing, {}); }).ok());
  EXPECT_FALSE(guarded([&] { store(std::string(3000000, '\0'), 3000001); }).ok());
  const auto stored = store("abc" + std::string(8000000, '\0'), 8000003);
  std::string damage;
  const auto snapshots = open().snapshots(damage);
  ASSERT_EQ(snapshots.size(), 1U);
  EXPECT_TRUE(snapshots[0].id.starts_with(stored.snapshot));
  EXPECT_EQ(open().fetch(stored.snapshot, "/disk.raw", root_ / "disk"), 8000003U);
  EXPECT_TRUE(file_text(root_ / "disk") == "abc" + std::string(8000000, '\0'));
  EXPECT_LT(allocated_size(root_ / "disk"), 1000000U);

  EXPECT_EQ(damage, "");
  write_whole_file(root_ / "nas/snapshots" / snapshots[0].id, std::string(300, 'x'));
  fs::remove_all(root_ / "cache");
  EXPECT_TRUE(open().snapshots(damage).empty());
  EXPECT_NE(damage.find("is damaged"), std::string::npos) << damage;

  const Outcome wrong = guarded([&] { open("guess").open_or_create(); });
  EXPECT_NE(wrong.text.find("does not accept the password"), std::string::npos) << wrong.text;
}

TEST_F(ResticRepository, TakesNoOptionFromABackup) {
  ASSERT_TRUE(open().open_or_create());
  const std::string option = "--password-command=touch " + (root_ / "was-root").string();
  EXPECT_FALSE(guarded([&] { (void)open().read(option, "/a"); }).ok());
  const Outcome fetched = guarded([&] { open().fetch("latest", "--help", root_ / "a"); });
  EXPECT_FALSE(fetched.ok());
  EXPECT_FALSE(fs::exists(root_ / "was-root"));
}

// An empty mount point must not silently become a new repository.
TEST_F(ResticRepository, IsNeverCreatedByABackup) {
  const Outcome missing = guarded([&] { store(std::string(9000000, '\0'), 9000000); });
  EXPECT_EQ(missing.kind, FailureKind::not_found) << missing.text;
  EXPECT_FALSE(fs::exists(root_ / "nas"));
}

// A script takes the place of ssh, and runs OpenSSH's server directly.
TEST_F(ResticRepository, WorksOverSftp) {
  write_whole_file(root_ / "ssh", "#!/bin/sh\nexec /usr/lib/openssh/sftp-server\n");
  fs::permissions(root_ / "ssh", fs::perms::owner_all);
  const std::string path = std::getenv("PATH");
  setenv("PATH", (root_.string() + ":" + path).c_str(), 1);
  Restic remote({"far", "sftp:user@far:" + root_.string() + "/far", "secret"}, root_, control_);
  const Outcome outcome = guarded([&] {
    remote.open_or_create();
    const auto stored = remote.store_stream(source_of("abc", 3), {});
    EXPECT_EQ(remote.read(stored.snapshot, "/disk.raw"), "abc");
  });
  setenv("PATH", path.c_str(), 1);
  EXPECT_TRUE(outcome.ok()) << outcome.text;
}

// These are the errors of restic 0.18, which Debian 13 has.
TEST_F(ResticRepository, ShowsTheTextOfJsonErrorsAndRecognizesATruncatedPack) {
  const test::FakePrograms programs;
  const auto failure_with = [&](const std::string& errors) {
    programs.add("restic", errors, 1, 2);
    std::string damage;
    return guarded([&] { (void)open().snapshots(damage); });
  };
  const std::string missing =
      failure_with(R"({"message_type":"exit_error","code":10,"message":"Fatal: unable to open )"
                   R"(config file: \u003cconfig/\u003e\nIs there a repository?"})")
          .text;
  EXPECT_TRUE(missing.contains("is missing: unable to open config file: <config/>; ")) << missing;
  const std::string other =
      failure_with(R"({"message_type":"error","error":{"message":"odd"},"item":"/a"})").text;
  EXPECT_TRUE(other.ends_with("failed: odd")) << other;
  EXPECT_EQ(failure_with("Load(<data/1f>, 90, 0) failed: file is too short").kind,
            FailureKind::damaged);
}

TEST_F(ResticRepository, SaysWhenItsServerIsUnreachable) {
  Restic remote({"far", "sftp://nobody@127.0.0.1:9//backups", "secret"}, root_, control_);
  const Outcome outcome = guarded([&] { remote.open_or_create(); });
  EXPECT_EQ(outcome.kind, FailureKind::unreachable) << outcome.text;
}

}  // namespace
}  // namespace cierzo::repository_test
