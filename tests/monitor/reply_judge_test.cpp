// Which results of checks from the host count against a guest.
#include "monitor/health/reply_judge.hpp"

#include <gtest/gtest.h>

namespace cierzo::reply_judge_test {
namespace {

using namespace std::chrono_literals;

class ReplyJudgeTest : public ::testing::Test {
 protected:
  using Reply = CheckReply::Kind;
  using Verdict = Checks::Result::Kind;

  Verdict judge(const std::string& vm, Reply reply, const std::string& network = "10.0.0.0/24") {
    now_ += 1s;
    ReplyJudge::Circumstances circumstances = circumstances_;
    circumstances.sent = now_;
    circumstances.network = network;
    const RoleCheck check{{"app"}, {}, {}, 5s, 3s};
    return judge_.judge({vm}, check, {reply, "text"}, circumstances, now_).kind;
  }

  ReplyJudge judge_;
  ReplyJudge::Circumstances circumstances_;
  Time now_ = 1h;
};

TEST_F(ReplyJudgeTest, AGuestThatFallsSilentAloneFails) {
  EXPECT_EQ(judge("a", Reply::passed), Verdict::passed);
  EXPECT_EQ(judge("other", Reply::passed, "10.1.0.0/24"), Verdict::passed);
  EXPECT_EQ(judge("a", Reply::no_reply), Verdict::failed);
}

TEST_F(ReplyJudgeTest, AGuestThatHangsDuringACheckHasShownNoSignOfLife) {
  circumstances_.disk_requests = 7;
  judge("a", Reply::passed);
  const RoleCheck check{{"app"}, {}, {}, 5s, 3s};
  circumstances_.sent = now_;
  now_ += check.timeout;
  EXPECT_EQ(judge_.judge({"a"}, check, {Reply::failed, "no response"}, circumstances_, now_).kind,
            Verdict::failed);
  EXPECT_EQ(judge("a", Reply::no_reply), Verdict::failed);
  EXPECT_FALSE(judge_.should_try_reboot_before_reset({"a"}, now_));
  judge("a", Reply::failed);
  EXPECT_TRUE(judge_.should_try_reboot_before_reset({"a"}, now_));
}

TEST_F(ReplyJudgeTest, AnArpReplyIsASignOfLifeOnlyIfItFollowsTheFirstFailure) {
  circumstances_ = {.address_answers = true, .address_probed = now_, .disk_requests = 7};
  judge("a", Reply::passed);
  judge("a", Reply::no_reply);
  judge("a", Reply::no_reply);
  EXPECT_FALSE(judge_.should_try_reboot_before_reset({"a"}, now_));
  circumstances_.address_probed = now_;
  EXPECT_EQ(judge("a", Reply::no_reply), Verdict::failed);
  EXPECT_TRUE(judge_.should_try_reboot_before_reset({"a"}, now_));
}

TEST_F(ReplyJudgeTest, AFastCheckDoesNotOutrunTheArpProbe) {
  circumstances_ = {.address_answers = true, .address_probed = now_, .disk_requests = 7};
  judge("a", Reply::passed);
  EXPECT_EQ(judge("a", Reply::no_reply), Verdict::failed);  // This causes the probe.
  EXPECT_EQ(judge("a", Reply::no_reply), Verdict::excused);
  EXPECT_EQ(judge("a", Reply::no_reply), Verdict::excused);
  circumstances_ = {.address_answers = false, .address_probed = now_, .disk_requests = 7};
  EXPECT_EQ(judge("a", Reply::no_reply), Verdict::failed);
  EXPECT_FALSE(judge_.should_try_reboot_before_reset({"a"}, now_));
}

TEST_F(ReplyJudgeTest, AProbeThatNeverEndsExcusesAGuestOnlyBriefly) {
  circumstances_ = {.address_answers = true, .address_probed = now_, .disk_requests = 7};
  judge("a", Reply::passed);
  for (int second = 0; second < 10; ++second) judge("a", Reply::no_reply);
  EXPECT_EQ(judge("a", Reply::no_reply), Verdict::failed);
}

TEST_F(ReplyJudgeTest, SilenceCountsOnlyOnceAnotherGuestHasReplied) {
  judge("a", Reply::passed);
  judge("b", Reply::passed);
  circumstances_.address_answers = true;
  for (int i = 0; i < 100; ++i) {
    ASSERT_EQ(judge("a", Reply::no_reply), Verdict::excused);
    ASSERT_EQ(judge("b", Reply::no_reply), Verdict::excused);
  }
  EXPECT_EQ(judge("b", Reply::failed), Verdict::failed);
  EXPECT_EQ(judge("a", Reply::no_reply), Verdict::failed);
}

TEST_F(ReplyJudgeTest, OfGuestsThatMayAllHangOneIsTriedFirst) {
  judge("a", Reply::passed);
  judge("b", Reply::passed);
  for (int i = 0; i < 100; ++i) {
    ASSERT_EQ(judge("a", Reply::no_reply), i < 60 ? Verdict::excused : Verdict::failed);
    ASSERT_EQ(judge("b", Reply::no_reply), Verdict::excused);
  }
  judge("a", Reply::passed);
  EXPECT_EQ(judge("b", Reply::no_reply), Verdict::failed);
}

TEST_F(ReplyJudgeTest, NeitherAGuestThatHasLeftNorALongDeadOneIsAnExcuse) {
  judge("gone", Reply::passed);
  judge("dead", Reply::passed);
  for (int i = 0; i < 60; ++i) {
    judge("a", Reply::passed);
    judge("dead", Reply::no_reply);
  }
  EXPECT_EQ(judge("a", Reply::no_reply), Verdict::failed);
}

TEST_F(ReplyJudgeTest, ASuspectNetworkExcusesSilenceButNoRefusal) {
  circumstances_.network_is_suspect = true;
  EXPECT_EQ(judge("a", Reply::no_reply), Verdict::excused);
  EXPECT_EQ(judge("a", Reply::failed), Verdict::failed);
}

TEST_F(ReplyJudgeTest, ACheckThatNeverLeavesTheHostCountsOnlyIfTheGuestAnswersNoArp) {
  circumstances_.loss = CheckLoss::request;
  EXPECT_EQ(judge("a", Reply::no_reply), Verdict::failed);
  EXPECT_EQ(judge("a", Reply::failed), Verdict::excused);
  circumstances_.address_answers = true;
  EXPECT_EQ(judge("a", Reply::no_reply), Verdict::excused);
}

TEST_F(ReplyJudgeTest, AnInterruptionOrAnAddressConflictExcusesAnyFailure) {
  circumstances_.interruption = "the VM is being migrated";
  EXPECT_EQ(judge("a", Reply::failed), Verdict::excused);
  EXPECT_EQ(judge("a", Reply::passed), Verdict::passed);
  circumstances_ = {.address_is_contested = true};
  EXPECT_EQ(judge("a", Reply::failed), Verdict::excused);
}

}  // namespace
}  // namespace cierzo::reply_judge_test
