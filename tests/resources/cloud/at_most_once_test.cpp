// The races of rule 26 (cloud launches) that the scenarios cannot arrange.
#include <gtest/gtest.h>

#include "resources/cloud/lifecycle.hpp"

namespace cierzo::at_most_once_test {
namespace {

class LaunchAtMostOnce : public testing::Test {
 protected:
  LaunchAtMostOnce() {
    launch_.request.token = "token";
    progress_.mode = LaunchMode::at_most_once;
  }

  void store(LaunchPhase phase) {
    launch_.id = "server";
    launch_.phase = phase;
  }

  LaunchPhase list_at(Time began) {
    launch_ = apply_cloud_listing(launch_, listing_, progress_, began, 1).launch;
    return launch_.phase;
  }

  [[nodiscard]] std::size_t count_unused() const {
    return find_unused_attachments(listing_, "us", {{{"a"}, launch_}}).size();
  }

  CloudLaunch launch_;
  LaunchProgress progress_;
  CloudReply listing_;
};

TEST_F(LaunchAtMostOnce, OnlyACallWithoutAnEffectIsRepeated) {
  EXPECT_EQ(next_cloud_call(launch_, progress_), LaunchCall::none);  // It is another leader's.
  progress_.may_exist = false;
  (void)apply_launch_reply(launch_, {CloudError::throttled}, progress_, 1);
  EXPECT_EQ(next_cloud_call(launch_, progress_), LaunchCall::launch);
  (void)apply_launch_reply(launch_, {CloudError::unknown}, progress_, 1);
  EXPECT_EQ(next_cloud_call(launch_, progress_), LaunchCall::none);
}

TEST_F(LaunchAtMostOnce, AbsenceCountsFromTheEndOfTheCall) {
  EXPECT_EQ(list_at({}), LaunchPhase::requested);
  progress_.last_reply = absence_time;
  EXPECT_EQ(list_at(absence_time), LaunchPhase::requested);
  EXPECT_EQ(list_at(2 * absence_time), LaunchPhase::terminating);
}

TEST_F(LaunchAtMostOnce, AListingFromBeforeTheDeletionDoesNotConfirmIt) {
  store(LaunchPhase::terminating);
  progress_.termination_accepted = true;
  progress_.last_reply = absence_time;
  EXPECT_EQ(list_at({}), LaunchPhase::terminating);
  EXPECT_EQ(list_at(absence_time), LaunchPhase::terminated);
}

TEST_F(LaunchAtMostOnce, AnUnlistedServerThatHoldsItsPortIsKept) {
  store(LaunchPhase::launched);
  listing_.attachments = {{"port", "p", "us", "token", true}};
  EXPECT_EQ(list_at({}), LaunchPhase::launched);
  EXPECT_EQ(list_at(2 * absence_time), LaunchPhase::launched);
  EXPECT_EQ(count_unused(), 0U);
}

TEST_F(LaunchAtMostOnce, AnUnboundPortIsKeptUntilTheSameListingShowsItsServerRunning) {
  listing_.attachments = {{"port", "p", "us", "token"}, {"port", "q", "", "token"}};
  EXPECT_EQ(count_unused(), 0U);
  store(LaunchPhase::launched);
  launch_.endpoint = "192.0.2.1";
  listing_.instances = {{"server", CloudInstance::State::pending, "us", "token"}};
  EXPECT_EQ(count_unused(), 0U);
  listing_.instances = {{"server", CloudInstance::State::running, "us", "token", "", "192.0.2.1"}};
  EXPECT_EQ(count_unused(), 1U);
}

TEST_F(LaunchAtMostOnce, ALateDuplicateDoesNotReplaceTheEndpoint) {
  store(LaunchPhase::launched);
  launch_.endpoint = "192.0.2.1";
  listing_.instances = {{"copy", CloudInstance::State::running, "us", "token", "", "192.0.2.2"},
                        {"server", CloudInstance::State::running, "us", "token", "", "192.0.2.1"}};
  EXPECT_EQ(list_at({}), LaunchPhase::launched);
  EXPECT_EQ(launch_.endpoint, "192.0.2.1");
}

TEST_F(LaunchAtMostOnce, ADuplicateEndsABuildThatIsNotListedYet) {
  store(LaunchPhase::launched);
  listing_.instances = {{"copy", CloudInstance::State::pending, "us", "token"}};
  EXPECT_EQ(list_at({}), LaunchPhase::terminating);
}

TEST_F(LaunchAtMostOnce, APortIsDialedOnlyWhileItsServerHoldsIt) {
  const CloudInstance detached{"server", CloudInstance::State::running, "us", "token"},
      copy{"copy", CloudInstance::State::pending, "us", "token", "", "192.0.2.1"};
  const CloudAttachment unused{"port", "p", "us", "token"}, held{"port", "p", "us", "token", true};
  for (const CloudReply& listing :
       {CloudReply{.instances = {copy, detached}, .attachments = {held}},
        CloudReply{.instances = {copy}, .attachments = {held}},
        CloudReply{.instances = {detached}, .attachments = {unused}},
        CloudReply{.instances = {detached}}, CloudReply{.attachments = {unused}}}) {
    store(LaunchPhase::launched);
    launch_.endpoint = "192.0.2.1";
    listing_ = listing;
    EXPECT_EQ(list_at({}), LaunchPhase::terminating);
  }
}

}  // namespace
}  // namespace cierzo::at_most_once_test
