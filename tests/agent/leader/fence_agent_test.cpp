// Tests the scheduling of fence agents in virtual time, and their protocol with real programs.
#include "agent/leader/controllers/fence_agent.hpp"

#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <sstream>

#include "tests/agent/api/api_server.hpp"
#include "tests/support/virtual_executor.hpp"

namespace cierzo::fence_agent_test {
namespace {

using namespace std::chrono_literals;

const HostId n2{2}, n3{3}, n4{4};

class FencerTest : public testing::Test, public FenceTargets {
 protected:
  FencerTest() {
    fencer_ = std::make_unique<Fencer>(executor_, *this, [this](const FenceDevice& device) {
      ran_.push_back(device.agent);
      return end_;
    });
  }

  const FenceDevice* device_of(HostId host) const override {
    const auto found = devices_.find(host);
    return found == devices_.end() ? nullptr : &found->second;
  }
  bool may_fence(HostId host) const override { return !forbidden_.contains(host); }
  void fencing_began(HostId) override {}
  void fencing_succeeded(HostId host) override { off_.push_back(host); }
  void fencing_failed(HostId, const std::string& message) override { failures_.push_back(message); }

  VirtualExecutor executor_;
  std::map<HostId, FenceDevice> devices_ = {
      {n2, {"fence_2", {}}}, {n3, {"fence_3", {}}}, {n4, {"fence_4", {}}}};
  std::set<HostId> forbidden_;
  FenceResult end_{true, {}};
  std::vector<std::string> ran_, failures_;
  std::vector<HostId> off_;
  std::unique_ptr<Fencer> fencer_;
};

TEST_F(FencerTest, RunsTheFenceAgentOnce) {
  fencer_->set_hosts_to_fence({n2});
  fencer_->set_hosts_to_fence({n2});
  EXPECT_EQ(fencer_->progress(n2), "fence_2 is powering the host off");
  executor_.run_for(1s);
  fencer_->set_hosts_to_fence({n2});  // The fencing record is being stored.
  executor_.run_for(1s);
  EXPECT_EQ(ran_, std::vector<std::string>{"fence_2"});
  EXPECT_EQ(off_, std::vector<HostId>{n2});
  fencer_->set_hosts_to_fence({});
  executor_.run_for(1min);
  EXPECT_EQ(ran_.size(), 1U);
}

TEST_F(FencerTest, SkipsHostsWithoutADeviceOrThatMayNotBeFenced) {
  devices_.erase(n3);
  forbidden_.insert(n2);  // The host has responded again.
  fencer_->set_hosts_to_fence({n2, n3});
  executor_.run_for(1min);
  EXPECT_TRUE(ran_.empty());
  EXPECT_TRUE(off_.empty());
}

TEST_F(FencerTest, RetriesWithBackoffAndReportsGivingUp) {
  end_ = {false, "no route to host"};
  const Time began = executor_.now();
  fencer_->set_hosts_to_fence({n2});
  executor_.run_for(4s);
  EXPECT_EQ(ran_.size(), 1U);
  EXPECT_EQ(fencer_->progress(n2), "fence_2 failed 1 time, next attempt in 2 s: no route to host");
  executor_.run_for(2s);
  EXPECT_EQ(ran_.size(), 2U);
  executor_.run_for(1h);
  EXPECT_EQ(ran_.size(), static_cast<std::size_t>(fence_tries_max));
  EXPECT_EQ(fencer_->progress(n2), "fence_2 failed 6 times, giving up: no route to host");
  EXPECT_EQ(failures_.back(), fencer_->progress(n2));
  EXPECT_TRUE(off_.empty());
  EXPECT_GT(executor_.now() - began, fence_retry_delay(1) + fence_retry_delay(2));
  EXPECT_EQ(fence_retry_delay(1), 5s);
  EXPECT_EQ(fence_retry_delay(3), 20s);
  EXPECT_EQ(fence_retry_delay(100), 5min);
  fencer_->set_hosts_to_fence(
      {});  // The host returns and is lost again, which resets the attempts.
  fencer_->set_hosts_to_fence({n2});
  executor_.run_for(1s);
  EXPECT_EQ(ran_.size(), static_cast<std::size_t>(fence_tries_max) + 1);
}

TEST_F(FencerTest, TimesOutAHangingFenceAgent) {
  executor_.hanging.insert("fence 2");
  fencer_->set_hosts_to_fence({n2});
  executor_.run_for(fence_deadline + 1s);
  EXPECT_EQ(failures_.size(), 1U);
  EXPECT_NE(failures_[0].find("timed out"), std::string::npos) << failures_[0];
  EXPECT_TRUE(off_.empty());
}

TEST_F(FencerTest, LimitsConcurrentFenceAgents) {
  executor_.call_takes = 10s;
  fencer_->set_hosts_to_fence({n2, n3, n4});
  executor_.run_for(9s);
  EXPECT_TRUE(fencer_->progress(n4).empty()) << "node4 waits for a free slot";
  executor_.run_for(15s);
  EXPECT_EQ(ran_.size(), 3U);
}

// The host returns while its fence agent runs, so the result is ignored.
TEST_F(FencerTest, IgnoresTheResultForAHostThatReturned) {
  executor_.call_takes = 10s;
  fencer_->set_hosts_to_fence({n2});
  executor_.run_for(5s);
  fencer_->set_hosts_to_fence({});
  executor_.run_for(1min);
  EXPECT_EQ(ran_.size(), 1U);
  EXPECT_TRUE(off_.empty());
}

TEST(FenceInput, HasTheActionTheOptionsAndThePassword) {
  const FenceDevice device{"fence_x",
                           {{"ip", "192.0.2.1"}, {"passwd_file", "/etc/secret"}, {"plug", "4"}}};
  EXPECT_EQ(fence_input(device, "off", {{"passwd", "s3cret"}}),
            "action=off\nip=192.0.2.1\nplug=4\npasswd=s3cret\n");
  EXPECT_EQ(fence_input(device, "status", {}), "action=status\nip=192.0.2.1\nplug=4\n");
}

// Runs scripts with the interface of the package fence-agents.
class RunFenceTest : public testing::Test {
 protected:
  FenceDevice device(const std::string& script) {
    const std::string path = directory_.path + "/fence_fake";
    std::ofstream(path) << "#!/bin/sh\ninput=$(cat)\necho \"$input\" >>" << directory_.path
                        << "/read\necho \"$# $*\" >>" << directory_.path << "/arguments\n"
                        << "case $input in *action=off*) action=off;; *) action=status;; esac\n"
                        << script << "\n";
    std::filesystem::permissions(path, std::filesystem::perms::owner_all);
    std::ofstream(directory_.path + "/secret") << "s3cret\n";
    return {path, {{"ip", "192.0.2.1"}, {"passwd_file", directory_.path + "/secret"}}};
  }
  std::string read(const std::string& name) {
    std::ostringstream text;
    text << std::ifstream(directory_.path + "/" + name).rdbuf();
    return text.str();
  }
  test::ScratchDirectory directory_;
};

TEST_F(RunFenceTest, SucceedsOnlyIfTheDeviceReportsOff) {
  const FenceResult off = run_fence(device("[ $action = off ] && exit 0; exit 2"));
  EXPECT_TRUE(off.off) << off.error;
  EXPECT_EQ(read("read"),
            "action=off\nip=192.0.2.1\npasswd=s3cret\naction=status\nip=192.0.2.1\n"
            "passwd=s3cret\n");
  EXPECT_EQ(read("arguments"), "0 \n0 \n") << "arguments would be visible to other users";
  const FenceResult on = run_fence(device("exit 0"));
  EXPECT_FALSE(on.off);
  EXPECT_NE(on.error.find("still on"), std::string::npos) << on.error;
  const FenceResult unsure = run_fence(device("[ $action = off ] && exit 0; echo timeout; exit 1"));
  EXPECT_FALSE(unsure.off);
  EXPECT_NE(unsure.error.find("action=status: timeout"), std::string::npos) << unsure.error;
}

TEST_F(RunFenceTest, PassesTheCommunityOfItsFileAndHidesIt) {
  FenceDevice pdu = device("echo 'no response for s3cret-of-snmp'; exit 1");
  pdu.options["community_file"] = directory_.path + "/community";
  std::ofstream(directory_.path + "/community") << "s3cret-of-snmp\r\n";
  const FenceResult end = run_fence(pdu);
  EXPECT_EQ(read("read"), "action=off\nip=192.0.2.1\ncommunity=s3cret-of-snmp\npasswd=s3cret\n");
  EXPECT_TRUE(end.error.ends_with("no response for ***")) << end.error;
}

TEST_F(RunFenceTest, ASecretMayBeMadeOfAsterisks) {
  const FenceDevice fake = device("echo 'login failed: *'; exit 1");
  std::ofstream(directory_.path + "/secret") << "*\n";
  const FenceResult end = run_fence(fake);
  EXPECT_NE(end.error.find("login failed: ***"), std::string::npos) << end.error;
}

TEST_F(RunFenceTest, ReportsTheErrorWithoutTheSecret) {
  const FenceResult failed = run_fence(device("echo login with s3cret failed; exit 1"));
  EXPECT_FALSE(failed.off);
  EXPECT_NE(failed.error.find("action=off: login with *** failed"), std::string::npos)
      << failed.error;
  EXPECT_FALSE(run_fence({"/no/such/fence_program", {}}).off);
  const FenceResult unread = run_fence({"fence_x", {{"passwd_file", "/no/such/file"}}});
  EXPECT_NE(unread.error.find("/no/such/file cannot be read"), std::string::npos) << unread.error;
  const FenceResult empty = run_fence({"fence_x", {{"passwd_file", "/dev/null"}}});
  EXPECT_EQ(empty.error, "/dev/null: its first line must be the password");
}

}  // namespace
}  // namespace cierzo::fence_agent_test
