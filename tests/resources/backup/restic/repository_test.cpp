// Tests the repository with the real restic. Each of its runs takes half a second.
#include "resources/backup/restic/repository.hpp"

#include <gtest/gtest.h>

#include <filesystem>

#include "resources/os/files.hpp"
#include "resources/storage/local/volume_files.hpp"

namespace cierzo {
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
  Restic::Stored store(const std::string& script, std::uint64_t bytes) {
    return open().store_stream({"sh", "-c", script}, bytes, "disk.raw", {"a=b"}, [] {});
  }

  fs::path root_;
  TaskControl control_;
};

TEST_F(ResticRepository, ReturnsADiskAsASparseFileAndStoresNoTruncatedOne) {
  ASSERT_TRUE(open().open_or_create());
  EXPECT_FALSE(guarded([&] { store("head -c 3000000 /dev/zero; exit 1", 3000000); }).ok());
  EXPECT_FALSE(guarded([&] { store("head -c 3000000 /dev/zero", 3000001); }).ok());
  const auto stored = store("printf abc; head -c 8000000 /dev/zero", 8000003);
  const auto snapshots = open().snapshots();
  ASSERT_EQ(snapshots.size(), 1U);
  EXPECT_TRUE(snapshots[0].id.starts_with(stored.snapshot));
  EXPECT_EQ(open().fetch(stored.snapshot, "/disk.raw", root_ / "disk"), 8000003U);
  EXPECT_TRUE(file_text(root_ / "disk") == "abc" + std::string(8000000, '\0'));
  EXPECT_LT(allocated_size(root_ / "disk"), 1000000U);

  const Outcome wrong = guarded([&] { open("guess").open_or_create(); });
  EXPECT_NE(wrong.text.find("does not accept the password"), std::string::npos) << wrong.text;
}

// An empty mount point must not silently become a new repository.
TEST_F(ResticRepository, IsNeverCreatedByABackup) {
  const Outcome missing = guarded([&] { store("head -c 9000000 /dev/zero", 9000000); });
  EXPECT_EQ(missing.kind, FailureKind::not_found) << missing.text;
  EXPECT_FALSE(fs::exists(root_ / "nas"));
}

TEST_F(ResticRepository, SaysWhenItsServerIsUnreachable) {
  Restic remote({"far", "sftp://nobody@127.0.0.1:9//backups", "secret"}, root_, control_);
  const Outcome outcome = guarded([&] { remote.open_or_create(); });
  EXPECT_EQ(outcome.kind, FailureKind::unreachable) << outcome.text;
}

}  // namespace
}  // namespace cierzo
