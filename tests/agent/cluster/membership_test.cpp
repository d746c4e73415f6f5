// What an administrator may change about the members, and what is said where he may not.
#include "agent/cluster/membership.hpp"

#include <gtest/gtest.h>

#include <map>

#include "agent/config/host_keys.hpp"
#include "tests/support/api_messages.hpp"

namespace cierzo {
namespace {

using election::Member;
using election::Members;

class MembershipTest : public ::testing::Test {
 protected:
  MembershipTest() {
    std::vector<Member> all;
    for (std::uint32_t id = 1; id <= 3; ++id)
      all.push_back({HostId{id}, "node" + std::to_string(id), true, false,
                     "10.0.0." + std::to_string(id), generate_keys().public_key});
    members_ = Members(all, {}, Stamp{});
  }

  MemberChange judge(const api::HostChange& change) const {
    return validate_member_change(change, members_, [this](HostId host) {
      const auto found = ties_.find(host);
      return found == ties_.end() ? HostUsage{true, false, {}, true, true} : found->second;
    });
  }

  static api::HostChange add(const std::string& name, std::uint32_t id) {
    api::HostChange change;
    change.set_action("add");
    change.set_name(name);
    change.set_id(id);
    change.set_address("10.0.0.9");
    change.set_key(generate_keys().public_key);
    return change;
  }

  static api::HostChange on(const std::string& action, const std::string& name) {
    api::HostChange change;
    change.set_action(action);
    change.set_name(name);
    return change;
  }

  Members members_;
  std::map<HostId, HostUsage> ties_;
};

TEST_F(MembershipTest, AHostIsAddedWithoutAVote) {
  const MemberChange judged = judge(add("node4", 4));
  EXPECT_TRUE(judged.errors.empty());
  ASSERT_EQ(judged.members.size(), 4U);
  EXPECT_FALSE(judged.members.back().voter);
  EXPECT_TRUE(judged.warnings.empty());
}

// Who votes must answer, and a host that is not let in yet cannot.
TEST_F(MembershipTest, AHostIsNotAddedWithAVote) {
  api::HostChange change = add("node4", 4);
  change.set_voter("yes");
  const MemberChange judged = judge(change);
  EXPECT_EQ(judged.errors.size(), 1U);
  EXPECT_NE(judged.next.find("host set node4 --voter yes"), std::string::npos);
}

TEST_F(MembershipTest, AHostBecomesAWitness) {
  api::HostChange change = on("set", "node3");
  change.set_witness(true);
  const MemberChange judged = judge(change);
  EXPECT_TRUE(judged.errors.empty());
  EXPECT_TRUE(judged.members.back().witness);
  EXPECT_TRUE(judged.members.back().voter);
}

// Nobody looks at what a witness has: its VMs would be started again elsewhere, and run twice.
TEST_F(MembershipTest, AHostWithVmsBecomesNoWitness) {
  api::HostChange change = on("set", "node3");
  change.set_witness(true);
  change.set_force(true);
  ties_[HostId{3}] = {true, false, {"web-server-1"}, true, true};
  MemberChange judged = judge(change);
  ASSERT_EQ(judged.errors, std::vector<std::string>{"node3 still has web-server-1"});
  EXPECT_NE(judged.next.find("agentctl drain node3"), std::string::npos);
  ties_[HostId{3}] = {false, true, {}, false, false};
  EXPECT_EQ(judge(change).errors.size(), 1U) << "it may come back with what it had";
  ties_[HostId{3}] = {true, false, {}, true, true};
  judged = judge(change);
  EXPECT_TRUE(judged.errors.empty());
  EXPECT_EQ(judged.leaving, HostId{3}) << "it gets nothing while that is stored";
}

TEST_F(MembershipTest, AWitnessWithoutAHypervisorNeedsAWord) {
  api::HostChange change = on("set", "node3");
  change.set_witness(true);
  ties_[HostId{3}] = {false, false, {}, true, true};  // It was booted without one: it has nothing.
  EXPECT_TRUE(judge(change).errors.empty());
  ties_[HostId{3}] = {false, false, {}, true, false};
  EXPECT_EQ(judge(change).errors.size(), 1U);
  change.set_force(true);
  EXPECT_TRUE(judge(change).errors.empty());
}

// Of an ordinary host that cannot say what it has, nobody knows that a VM does not run there.
TEST_F(MembershipTest, AWitnessWithoutAHypervisorStaysOneWithoutItsVote) {
  std::vector<Member> all = members_.all();
  all.back().witness = true;
  members_ = Members(all, {}, Stamp{});
  api::HostChange change = on("set", "node3");
  change.set_voter("no");
  EXPECT_FALSE(judge(change).members.back().witness) << "its hypervisor answers";
  ties_[HostId{3}] = {};
  const MemberChange judged = judge(change);
  EXPECT_TRUE(judged.errors.empty());
  EXPECT_FALSE(judged.members.back().voter);
  EXPECT_TRUE(judged.members.back().witness);
}

TEST_F(MembershipTest, WhatIsTakenIsRefusedAllAtOnce) {
  api::HostChange change = add("node1", 2);
  change.set_address("10.0.0.3");
  change.set_key(members_.key(HostId{3}));
  EXPECT_EQ(judge(change).errors.size(), 4U) << "id, address, key, name";
  change.set_key("short");
  EXPECT_FALSE(judge(change).errors.empty());
}

TEST_F(MembershipTest, TheLastVoterStays) {
  members_ = Members({{HostId{1}, "node1", true}, {HostId{2}, "node2", false}});
  api::HostChange change = on("set", "node1");
  change.set_voter("no");
  EXPECT_EQ(judge(change).errors,
            (std::vector<std::string>{"the cluster needs at least one voter"}));
}

TEST_F(MembershipTest, AHostThatRunsSomethingIsNotRemoved) {
  ties_[HostId{2}] = {true, false, {"web-server-1"}};
  const MemberChange judged = judge(on("remove", "node2"));
  ASSERT_EQ(judged.errors.size(), 1U);
  EXPECT_EQ(judged.errors[0], "node2 still has web-server-1");
  EXPECT_FALSE(judged.next.empty());
  api::HostChange forced = on("remove", "node2");
  forced.set_force(true);
  EXPECT_FALSE(judge(forced).errors.empty()) << "it is not off: it answers";
}

TEST_F(MembershipTest, ASilentHostIsRemovedWhenItIsLostOrSaidToBeOff) {
  ties_[HostId{2}] = {false, false, {}};
  EXPECT_FALSE(judge(on("remove", "node2")).errors.empty()) << "unknown is not down";
  api::HostChange forced = on("remove", "node2");
  forced.set_force(true);
  EXPECT_FALSE(judge(forced).errors.empty()) << "no word shortens the wait for its permit's end";
  // What is left runs on when isolated, or has a shared disk: being lost proves nothing of it.
  ties_[HostId{2}] = {false, true, {"web-server-1"}};
  EXPECT_FALSE(judge(on("remove", "node2")).errors.empty());
  EXPECT_TRUE(judge(forced).errors.empty());
  ties_[HostId{2}] = {false, true, {}};
  const MemberChange judged = judge(on("remove", "node2"));
  EXPECT_TRUE(judged.errors.empty());
  EXPECT_EQ(judged.leaving, HostId{2});
  EXPECT_EQ(judged.members.size(), 2U);
}

TEST_F(MembershipTest, AnotherMachineTakesTheNumberOfALostOne) {
  ties_[HostId{3}] = {false, true, {}};
  api::HostChange change = on("replace", "node3");
  change.set_key(members_.key(HostId{3}));
  EXPECT_FALSE(judge(change).errors.empty()) << "the same key";
  change.set_key(generate_keys().public_key);
  const MemberChange judged = judge(change);
  EXPECT_TRUE(judged.errors.empty());
  EXPECT_EQ(judged.members.back().key, change.key());
  EXPECT_TRUE(judged.members.back().voter);
}

TEST_F(MembershipTest, ARecoveryNamesHostsOfTheClusterAndNotItself) {
  auto request = test::make<api::RecoverRequest>(test::Texts{"node2", "node9", "node1"},
                                                 test::Texts{"node3=10.0.0.33", "x", "node8=a"});
  RecoveryMembers judged = validate_recovery(request, members_, "node1");
  EXPECT_EQ(judged.errors.size(), 4U);
  request = test::make<api::RecoverRequest>(test::Texts{"node2"}, test::Texts{"node3=10.0.0.2"});
  judged = validate_recovery(request, members_, "node1");
  ASSERT_EQ(judged.errors.size(), 1U) << "node2's";
  request =
      test::make<api::RecoverRequest>(test::Texts{"node2"}, test::Texts{"node3=10.0.0.33:7401"});
  judged = validate_recovery(request, members_, "node1");
  EXPECT_EQ(judged.errors, std::vector<std::string>{});
  EXPECT_EQ(judged.members[2].address, "10.0.0.33:7401");
  EXPECT_EQ(judged.lost, std::set<HostId>{HostId{2}});
  EXPECT_EQ(judged.lost_names, std::vector<std::string>{"node2"});
  EXPECT_EQ(judged.other_names, std::vector<std::string>{"node3"});
}

TEST_F(MembershipTest, OneChangeAtATime) {
  members_ = election::joint(members_, {members_.all()[0], members_.all()[1]}, Stamp{{1, {}}, 1});
  ASSERT_TRUE(members_.changing());
  EXPECT_FALSE(judge(add("node4", 4)).errors.empty());
}

TEST_F(MembershipTest, ANameThatIsNoneIsAnsweredByThoseThatAre) {
  EXPECT_EQ(judge(on("remove", "nodex")).next, "the cluster's hosts are: node1, node2, node3");
  EXPECT_TRUE(judge(on("set", "node1")).unchanged);
}

}  // namespace
}  // namespace cierzo
