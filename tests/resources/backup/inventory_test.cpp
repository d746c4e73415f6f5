// What counts as a backup, and what retention removes.
#include "resources/backup/inventory.hpp"

#include <gtest/gtest.h>

#include <ranges>

namespace cierzo::test::inventory_test {
namespace {

constexpr std::int64_t hour = 3600, day = 24 * hour;
constexpr std::int64_t monday = 1'767'571'200;  // 2026-01-05 00:00 UTC

class Inventory : public ::testing::Test {
 protected:
  // The backups are made in the order of their IDs.
  BackupLabel label(const std::string& id, std::int64_t time) const {
    return {id, "shop", cluster_, time, false, {}, id.front(), clock_epoch_, {}, only_};
  }
  void add_disk(const std::string& id, std::int64_t time, const std::string& disk) {
    snapshots_.push_back({disk + "0000", disk_tags(label(id, time), "db"), {}});
  }
  void add_part(const std::string& id, std::int64_t time, unsigned index = 0, unsigned count = 1) {
    const std::string disk = id + "-disk" + std::to_string(index);
    add_disk(id, time, disk);
    snapshots_.push_back(
        {id + "-part" + std::to_string(index),
         part_tags(label(id, time),
                   {index, count, only_.empty() ? member_ : only_, 1, true, {disk}, missing_}),
         {}});
  }
  void verify(const std::string& id, bool passed, std::int64_t at) {
    snapshots_.push_back({id + "-result", verification_tags(label(id, 0), passed, at), {}});
  }
  std::string complete() const {
    std::string ids;
    for (const StoredBackup& backup : find_backups(snapshots_))
      ids += backup.complete ? backup.id : "";
    return ids;
  }
  std::string expired(const KeepCounts& keep) const {
    std::string ids;
    for (const StoredBackup& backup : find_expired_backups(find_backups(snapshots_), keep))
      ids += backup.id;
    return ids;
  }

  std::string newest_for(const std::string& cluster) const {
    std::string ids;
    for (const StoredBackup& backup : find_newest_backups(find_backups(snapshots_), cluster))
      ids += backup.id;
    return ids;
  }

  std::string cluster_ = "cluster", only_, member_ = "db";
  std::vector<std::string> missing_;
  unsigned clock_epoch_ = 0;
  std::vector<StoredSnapshot> snapshots_{{"foreign", {"backup=z"}, {"/home"}}};
};

TEST_F(Inventory, NoBackupExpiresInFavorOfOneThatLacksMore) {
  add_part("a", day);
  add_part("b", 2 * day);
  missing_ = {"VM files"};
  add_part("c", 3 * day);
  add_part("d", 4 * day);
  missing_ = {"VM web", "disk /a,b"};
  add_disk("e", 5 * day, "unfinished");
  add_part("f", 6 * day);
  add_part("g", 7 * day);
  EXPECT_EQ(find_backups(snapshots_).back().missing,
            (std::vector<std::string>{"VM web", "disk /a;b"}));
  EXPECT_EQ(expired({1}), "acef");
  EXPECT_EQ(expired({2}), "e");
  missing_.clear();
  add_part("h", 8 * day);
  EXPECT_EQ(expired({1}), "abcdefg");
}

TEST_F(Inventory, APartialBackupDisplacesNoBackupOfAnotherInstance) {
  add_part("a", day);
  add_part("b", 2 * day);
  verify("a", true, 1);
  only_ = "cache";
  add_part("c", 3 * day);
  only_ = "db";
  add_part("d", 4 * day);
  add_part("e", 5 * day);
  verify("e", true, 2);
  EXPECT_EQ(expired({1}), "d");
  const auto newest = [this](const std::string& instance) {
    return find_newest_backups(backups_of(find_backups(snapshots_), instance), cluster_).at(0).id;
  };
  EXPECT_EQ(newest("") + newest("cache") + newest("db"), "bce");
  only_.clear();
  add_part("f", 6 * day);
  verify("f", true, 3);
  EXPECT_EQ(expired({1}), "abde") << "no other backup has the cache";
}

TEST_F(Inventory, APartialBackupDoesNotExpireInFavorOfABackupThatExpires) {
  only_ = "db";
  add_part("a", day);
  only_.clear();
  add_part("b", 2 * day);
  member_ = "successor";
  add_part("c", 3 * day);
  EXPECT_EQ(expired({1}), "b");
}

TEST_F(Inventory, BackupsFollowARenamedResource) {
  for (const char* id : {"a", "b", "c", "d"}) add_part(id, day);
  cluster_ = "another";
  add_part("A", 2 * day);
  std::string owners;
  const std::vector<BackupAlias> aliases{{"shop", "cluster", 'd', "second"},
                                         {"shop", "cluster", 'c', "first"}};
  for (const StoredBackup& backup : find_backups(snapshots_, aliases)) {
    EXPECT_EQ(backup.resource, "shop") << "a verification is stored with the original tags";
    owners += backup.id + ":" + backup.owner + " ";
  }
  EXPECT_EQ(owners, "a:first b:first c:second d:shop A:shop ");
}

TEST_F(Inventory, AnInterruptedBackupDoesNotCount) {
  add_disk("a", 1, "truncated");
  add_part("b", 2, 0, 2);
  add_part("b", 2, 0, 2);  // The task was repeated.
  add_part("c", 3, 1, 2);
  add_part("c", 3, 0, 2);
  EXPECT_EQ(complete(), "c");
}

TEST_F(Inventory, ABackupThatHasLostADiskDoesNotCount) {
  add_part("a", 1);
  std::erase_if(snapshots_,
                [](const StoredSnapshot& snapshot) { return snapshot.id == "a-disk00000"; });
  EXPECT_EQ(complete(), "");
}

TEST_F(Inventory, EachRuleKeepsTheNewestBackupOfItsPeriods) {
  add_part("a", monday - 8 * day);
  add_part("b", monday - 2 * day);
  add_part("c", monday - 1);
  add_part("d", monday + day);
  add_part("e", monday + day + hour);
  add_part("f", monday + day + hour + 1);
  EXPECT_EQ(expired({}), "");
  EXPECT_EQ(expired({2, 0, 0, 0, 0, 0}), "abcd");
  EXPECT_EQ(expired({0, 2, 0, 0, 0, 0}), "abce");
  EXPECT_EQ(expired({0, 0, 3, 0, 0, 0}), "ade");
  EXPECT_EQ(expired({0, 0, 0, 3, 0, 0}), "bde");
  EXPECT_EQ(expired({0, 2, 0, 0, 2, 0}), "bce");
  EXPECT_EQ(expired({0, 0, 0, 0, 0, 5}), "bcde");
}

TEST_F(Inventory, TheLastVerifiedBackupIsNeverRemoved) {
  for (const char* id : {"a", "b", "c", "d", "e"}) add_part(id, monday + *id);
  verify("a", true, 1);
  verify("b", true, 2);
  verify("d", false, 3);
  EXPECT_EQ(expired({1}), "acd");
  verify("b", false, 4);
  EXPECT_EQ(expired({1}), "cd") << "now a is the newest whose last verification passed";
}

TEST_F(Inventory, AScheduleLeavesManualForeignAndEarlierBackupsAlone) {
  const auto stored = [](const BackupLabel& label) {
    return find_backups({{"id", part_tags(label, {}), {}}}).at(0);
  };
  const PruneScope schedule{"ours", "now", true}, by_hand{"ours", "now"};
  const StoredBackup manual = stored({"a", "shop", "ours", 1, true, "now"});
  const StoredBackup earlier = stored({"a", "shop", "ours", 1, false, "before"});
  const StoredBackup foreign = stored({"a", "shop", "theirs", 1, false, "now"});
  EXPECT_TRUE(is_in_scope(stored({"a", "shop", "ours", 1, false, "now"}), schedule));
  for (const StoredBackup& backup : {manual, earlier, foreign})
    EXPECT_FALSE(is_in_scope(backup, schedule));
  EXPECT_TRUE(is_in_scope(manual, by_hand) && is_in_scope(earlier, by_hand));
  EXPECT_FALSE(is_in_scope(foreign, by_hand));
}

TEST_F(Inventory, AScheduleKeepsTheLastBackupOfARemovedVm) {
  member_ = "shop-db-2";
  add_part("a", 1);
  add_part("b", 2);
  member_ = "shop-db-1";
  add_part("c", 3);
  add_part("d", 4);
  const std::vector<StoredBackup> all = find_backups(snapshots_);
  std::vector<StoredBackup> removed = find_expired_backups(all, {1});
  spare_last_backups(all, removed);
  EXPECT_EQ(removed | std::views::transform(&StoredBackup::id) | std::ranges::to<std::vector>(),
            (std::vector<std::string>{"a", "c"}));
}

TEST_F(Inventory, InterruptedBackupsDisplaceNothingAndGoOnceANewerOneIsComplete) {
  add_part("a", 1);
  add_disk("b", 2, "b-disk");
  EXPECT_EQ(expired({1}), "");
  add_part("c", 3);
  EXPECT_EQ(expired({2}), "b");
}

TEST_F(Inventory, BackupsDatedInTheFutureDoNotDisplaceNewOnes) {
  add_part("a", monday + 365 * day);
  add_part("b", monday + 365 * day + hour);
  add_part("c", monday);
  EXPECT_EQ(complete(), "abc");
  EXPECT_EQ(newest_for("cluster"), "c");
  EXPECT_EQ(expired({2}), "a");
}

TEST_F(Inventory, AJumpOfTheClockUsesUpNoPeriod) {
  add_part("a", monday - 3 * day);
  add_part("b", monday - 2 * day);
  add_part("c", monday - day);
  add_part("d", monday);
  const KeepCounts three_days{0, 0, 3};
  EXPECT_EQ(expired(three_days), "a");
  ++clock_epoch_;
  add_part("e", monday + 365 * day);
  EXPECT_EQ(expired(three_days), "a");
  add_part("f", monday + hour);  // No leader has seen the clock go back.
  EXPECT_EQ(expired(three_days), "a");
  add_part("g", monday + day);
  EXPECT_EQ(expired(three_days), "ab");
}

TEST_F(Inventory, EachOtherClusterOffersItsNewestBackupUnlessThisOneHasAny) {
  cluster_ = "production";
  add_part("a", 1);
  add_part("b", 2);
  EXPECT_EQ(newest_for("new"), "b");
  cluster_ = "staging";
  add_part("c", 3);
  add_disk("d", 4, "interrupted");
  EXPECT_EQ(newest_for("new"), "cb");
  EXPECT_EQ(newest_for("production"), "b");
}

}  // namespace
}  // namespace cierzo::test::inventory_test
