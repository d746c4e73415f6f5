// The decisions of a scrub, against copies in memory that a scripted guest writes to.
#include "resources/storage/scrubber.hpp"

#include <gtest/gtest.h>

#include <map>
#include <utility>

namespace cierzo::scrubber_test {
namespace {

using namespace std::chrono_literals;

// Each letter of a content fills one sector.
std::optional<std::string> sectors_of(const std::string& letters) {
  if (letters == "??") return std::nullopt;
  return std::string(512, letters[0]) + std::string(512, letters[1]);
}

class ScrubberTest : public testing::Test, protected DiskCopies {
 protected:
  // Gives a block these contents. "??" cannot be read.
  void set_block(std::uint64_t offset, const std::vector<std::string>& copies) {
    order_.copies.resize(copies.size());
    blocks_[offset].clear();
    for (std::size_t i = 0; i < copies.size(); ++i) {
      order_.copies[i].host = "node" + std::to_string(i + 1);
      blocks_[offset].push_back(sectors_of(copies[i]));
    }
  }
  std::string scrub() {
    Scrubber scrubber(order_, *this);
    for (const auto& entry : blocks_) {
      if (!scrubber.check({"", entry.first, 1024})) break;
    }
    findings_ = scrubber.finish();
    return describe_scrub(order_, findings_);
  }
  bool all_have(const std::string& letters) const {
    return blocks_.at(0) == BlockContents(order_.copies.size(), sectors_of(letters));
  }

  std::optional<std::string> read(std::size_t copy, const DiskBlock& block) override {
    const std::optional<std::string>& content = blocks_.at(block.offset).at(copy);
    EXPECT_TRUE(content || !is_held_) << "the guest waits for a failing read";
    return content;
  }
  void flush() override {}
  void wait(Duration duration) override {
    waited_ += duration;
    if (while_waiting_) while_waiting_();
  }
  void with_writes_held(const std::function<void()>& work) override {
    if (before_pause_) before_pause_();
    ++pauses_;
    is_held_ = true;
    work();
    is_held_ = false;
  }
  std::string save(const std::vector<BlockRepair>& repairs) override {
    if (save_error_.empty()) saved_.insert(saved_.end(), repairs.begin(), repairs.end());
    return save_error_;
  }
  void write(const std::vector<BlockRepair>& repairs) override {
    EXPECT_TRUE(is_held_);
    EXPECT_GE(saved_.size(), repairs.size());
    for (const BlockRepair& repair : repairs) {
      if (!loses_writes_)
        blocks_[repair.block.offset].assign(repair.contents.size(), repair.contents[repair.right]);
    }
  }

  ScrubOrder order_{{"db-main-1"}};
  std::map<std::uint64_t, BlockContents> blocks_;
  std::function<void()> while_waiting_, before_pause_;
  std::vector<BlockRepair> saved_;
  std::string save_error_;
  ScrubFindings findings_;
  Duration waited_{};
  int pauses_ = 0;
  bool is_held_ = false, loses_writes_ = false;
};

TEST_F(ScrubberTest, EqualBlocksCostNeitherAWaitNorAPause) {
  set_block(0, {"ab", "ab"});
  EXPECT_EQ(scrub(), "the copies on node1 and node2 are identical");
  EXPECT_EQ(waited_, 0s);
  EXPECT_EQ(pauses_, 0);
}

TEST_F(ScrubberTest, TheMajorityOverwritesThePrimaryAfterSavingItsBlock) {
  set_block(0, {"xb", "ab", "ab"});
  EXPECT_EQ(scrub(), "repaired 1 block on node1");
  EXPECT_TRUE(all_have("ab"));
  EXPECT_EQ(saved_.at(0).contents[0], sectors_of("xb"));
}

TEST_F(ScrubberTest, TwoCopiesAreOnlyReportedUntilAHostIsNamed) {
  set_block(0, {"xb", "ab"});
  EXPECT_EQ(scrub(),
            "the copies on node1 and node2 differ in 1 block, and it is not known which is right");
  EXPECT_EQ(blocks_[0], (BlockContents{sectors_of("xb"), sectors_of("ab")}));
  order_.keep = "node2";
  EXPECT_EQ(scrub(), "repaired 1 block on node1");
  EXPECT_TRUE(all_have("ab"));
}

TEST_F(ScrubberTest, ANamedHostDoesNotOutvoteAMajority) {
  set_block(0, {"ab", "ab", "xb"});
  order_.keep = "node3";
  EXPECT_EQ(scrub(), "repaired 1 block on node3");
}

TEST_F(ScrubberTest, ACopyOfOneSideDoesNotDecideAKnownDifference) {
  set_block(0, {"xb", "ab", "xb"});
  order_.disputed = 4;
  order_.copies[2].generation = 5;
  EXPECT_TRUE(scrub().ends_with("it is not known which is right"));
  order_.keep = "node2";
  EXPECT_EQ(scrub(), "repaired 1 block on node1 and node3");
}

TEST_F(ScrubberTest, AnUnreadableCopyIsWrong) {
  set_block(0, {"??", "ab"});
  set_block(1024, {"??", "??"});
  (void)scrub();
  EXPECT_TRUE(all_have("ab"));
  EXPECT_EQ(findings_.unresolved_blocks, 1U);
  EXPECT_EQ(findings_.details.back(),
            "root disk, block at byte 0: node1 cannot read it; repaired from node2");
}

TEST_F(ScrubberTest, AnUnverifiedReplicaCountsLikeAnyOtherCopy) {
  set_block(0, {"xb", "ab"});
  order_.copies[1].unverified = true;
  EXPECT_TRUE(scrub().ends_with("it is not known which is right"));
  EXPECT_EQ(blocks_[0], (BlockContents{sectors_of("xb"), sectors_of("ab")}));
  set_block(0, {"??", "ab"});
  EXPECT_EQ(scrub(), "repaired 1 block on node1");
  set_block(0, {"xb", "ab", "ab"});
  order_.copies[2].unverified = true;
  EXPECT_EQ(scrub(), "repaired 1 block on node1");
  EXPECT_TRUE(all_have("ab"));
}

TEST_F(ScrubberTest, ABlockThatTheGuestRewritesIsNoFinding) {
  for (std::function<void()>* moment : {&while_waiting_, &before_pause_}) {
    for (const char* second : {"cb", "db"}) {
      set_block(0, {"ab", "xb"});
      *moment = [&] { set_block(0, {"cb", second}); };
      EXPECT_EQ(scrub(), "the copies on node1 and node2 are identical");
      *moment = nullptr;
    }
  }
}

TEST_F(ScrubberTest, ABusySectorHidesNoDamageBesideItAndKeepsItsLastWrite) {
  set_block(0, {"ab", "xb", "ab"});
  while_waiting_ = [&] { set_block(0, {"ac", "xc", "ac"}); };
  before_pause_ = [&] { set_block(0, {"ad", "xd", "ad"}); };
  EXPECT_EQ(scrub(), "repaired 1 block on node2");
  EXPECT_TRUE(all_have("ad"));
}

TEST_F(ScrubberTest, NothingIsOverwrittenThatCannotBeSaved) {
  set_block(0, {"ab", "xb", "ab"});
  save_error_ = "no space";
  EXPECT_TRUE(scrub().ends_with("differ in 1 block, and the repair failed: no space"));
  EXPECT_EQ(blocks_[0][1], sectors_of("xb"));
}

TEST_F(ScrubberTest, ARepairCountsOnlyIfItHasTakenEffect) {
  set_block(0, {"ab", "xb", "ab"});
  loses_writes_ = true;
  (void)scrub();
  EXPECT_EQ(findings_.repaired_blocks, 0U);
  EXPECT_EQ(findings_.unresolved_blocks, 1U);
}

TEST_F(ScrubberTest, ACopyThatDiffersEverywhereEndsTheScrubEarly) {
  for (std::uint64_t i = 0; i < Scrubber::suspects_max + 100; ++i)
    set_block(i * 1024, {"ab", "xb"});
  EXPECT_NE(scrub().find("differ in at least 16384 blocks"), std::string::npos);
  EXPECT_EQ(pauses_, 512);
}

TEST(ScrubSchedule, FollowsTheIntervalAndBacksOffAfterAFailure) {
  constexpr std::int64_t day = 86400, now = 1000 * day;
  const std::vector<ScrubbedCopy> copies{{"a"}, {"b", 4}};
  const auto is_due = [&](const ScrubRecord& last, Duration stable_for = 1h) {
    return is_scrub_due(last, copies, 30 * 24h, stable_for, now);
  };
  EXPECT_TRUE(is_due({}));
  EXPECT_FALSE(is_due({}, 9min));
  EXPECT_FALSE(is_due({.finished_at = now - 29 * day}));
  EXPECT_TRUE(is_due({.finished_at = now - 30 * day}));
  EXPECT_TRUE(is_due({.finished_at = now + 400 * day}));
  EXPECT_FALSE(is_due({.attempted_at = now - 3600, .error = "canceled"}));
  EXPECT_TRUE(is_due({.attempted_at = now - day, .error = "canceled"}));
  EXPECT_FALSE(is_scrub_due({}, copies, 0s, 1h, now));
}

TEST(ScrubSchedule, AnUnverifiedReplicaIsScrubbedSoonAndOnce) {
  const std::vector<ScrubbedCopy> copies{{"a"}, {"b", 4, true}};
  EXPECT_TRUE(is_scrub_due({.finished_at = 990, .generation = 2}, copies, 0s, 1min, 1000));
  EXPECT_FALSE(is_scrub_due({.finished_at = 990, .generation = 4}, copies, 24h, 1h, 1000));
}

}  // namespace
}  // namespace cierzo::scrubber_test
