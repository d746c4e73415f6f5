#include "resources/storage/replica/saved_blocks.hpp"

#include <gtest/gtest.h>

#include "resources/os/files.hpp"
#include "resources/storage/replica/audit_files.hpp"

namespace cierzo::saved_blocks_test {
namespace {

class SavedBlocksTest : public testing::Test {
 protected:
  void SetUp() override {
    state_ = std::filesystem::temp_directory_path() / "cierzo-scrubbed-XXXXXX";
    ASSERT_NE(mkdtemp(state_.data()), nullptr);
    make_private_directory(state_ + "/disks");
  }
  void TearDown() override { remove_tree(state_); }
  std::string save(std::uint64_t disk_bytes = 1 << 20) const {
    return save_blocks(state_ + "/disks", order_, disk_bytes,
                       {{{"data", 131072, 5}, {"wrong", "right", std::nullopt}, 1}});
  }

  std::string state_;
  ScrubOrder order_{{"db-main-1"}, "1234", {{"node1"}, {"node2"}, {"node3"}}};
};

TEST_F(SavedBlocksTest, TheIndexLeadsToEachBlockEvenAfterATornWrite) {
  const std::string directory = save();
  EXPECT_EQ(directory, state_ + "/disks/scrubbed/db-main-1.1234");
  std::filesystem::resize_file(directory + "/blocks", 65536 + 100);
  (void)save();
  EXPECT_EQ(file_text(directory + "/index"),
            "node1 volume-data 131072 0\nnode3 volume-data 131072 unreadable\n"
            "node1 volume-data 131072 2\nnode3 volume-data 131072 unreadable\n");
  EXPECT_EQ(file_text(directory + "/blocks").substr(2 * 65536, 5), "wrong");
}

TEST_F(SavedBlocksTest, OnlyAnAdministratorExceedsTheShareOfAnInstance) {
  std::filesystem::resize_file(save() + "/blocks", 256 << 20);
  order_.job = "5678";
  EXPECT_THROW(save(), Refused);
  EXPECT_NO_THROW(save(10ULL << 30));
  order_.keep = "node2";
  EXPECT_NO_THROW(save());
}

TEST_F(SavedBlocksTest, AnAuditOutlastsHarmlessOnesAndNoticesItsOwnDamage) {
  const AuditFiles files{state_ + "/disks/scrubbed", order_.instance, "db-main-1-0123"};
  ResyncAudit audit{.compared = {{2, ""}}};
  audit.add(2, LostWrites::none, {"", 65536, 4}, "\n ab", " \ncd");
  files.store(3, audit);
  for (std::uint64_t id = 4; id < 14; ++id) files.store(id, {});
  EXPECT_EQ(list_directory(files.root).size(), 8U);
  EXPECT_EQ(files.newest(), (ResyncFindings{3, 1, 1}));
  const ResyncAudit read = files.load(3).value();
  EXPECT_EQ(read.compared, audit.compared);
  EXPECT_EQ(read.blocks.at(0).own + read.blocks.at(0).other, "\n ab \ncd");
  EXPECT_EQ((AuditFiles{files.root, order_.instance, "db-main-1-4567"}.newest().id), 0U);
  const std::string path = files.root + "/db-main-1.resync-3/audit";
  write_whole_file(path, file_text(path) + "x");
  EXPECT_FALSE(files.load(3));
}

TEST_F(SavedBlocksTest, TheOldestOpenAuditsOutlastSettledAndNewerOnes) {
  const AuditFiles files{state_ + "/disks/scrubbed", order_.instance, "db-main-1-0123"};
  ResyncAudit suspect;
  suspect.add(2, LostWrites::none, {"", 65536, 4}, "abcd", "efgh");
  for (std::uint64_t id = 1; id <= 10; ++id)
    files.store(id, suspect);  // The first 9 are dismissed.
  for (std::uint64_t id = 11; id <= 30; ++id) files.store(id, suspect, 10);
  EXPECT_EQ(list_directory(files.root).size(), 8U);
  for (std::uint64_t id = 10; id <= 16; ++id) EXPECT_TRUE(files.load(id)) << id;
  EXPECT_TRUE(files.load(30));
}

TEST_F(SavedBlocksTest, OnlyASuspectAuditDisplacesAnOpenOne) {
  const AuditFiles files{state_ + "/disks/scrubbed", order_.instance, "db-main-1-0123"};
  ResyncAudit suspect;
  suspect.add(2, LostWrites::none, {"", 65536, 4}, "abcd", "efgh");
  for (std::uint64_t id = 1; id <= 8; ++id) files.store(id, suspect, 1);
  for (std::uint64_t id = 9; id <= 12; ++id) files.store(id, {}, 1);
  for (std::uint64_t id = 1; id <= 8; ++id) EXPECT_TRUE(files.load(id)) << id;
  EXPECT_EQ(list_directory(files.root).size(), 9U);

  files.store(12, suspect, 1);  // The second replica has raised a suspicion.
  EXPECT_EQ(list_directory(files.root).size(), 8U);
  EXPECT_FALSE(files.load(8));
  EXPECT_TRUE(files.load(12));
}

TEST_F(SavedBlocksTest, TheyExpire) {
  const std::string directory = save();
  const auto now = std::filesystem::file_time_type::clock::now();
  expire_saved_blocks(state_ + "/disks", now + std::chrono::days(29));
  EXPECT_TRUE(path_exists(directory));
  expire_saved_blocks(state_ + "/disks", now + std::chrono::days(31));
  EXPECT_FALSE(path_exists(directory));
}

}  // namespace
}  // namespace cierzo::saved_blocks_test
