// Tests the encoding of members, the joint quorum, and the validation of changes.
// (rule 23: membership changes)
#include "election/membership/members.hpp"

#include <gtest/gtest.h>

#include <set>

namespace cierzo::election::members_test {
namespace {

using namespace std::chrono_literals;

constexpr HostId n1{1}, n2{2}, n3{3}, n4{4};
const Stamp version{{7, n1}, 3};

std::vector<Member> voters(const std::set<std::uint32_t>& ids) {
  std::vector<Member> members;
  for (const std::uint32_t id : ids)
    members.push_back({HostId{id}, "node" + std::to_string(id), true, false,
                       "10.0.0." + std::to_string(id), "key" + std::to_string(id)});
  return members;
}

bool has_quorum(const Members& members, const std::set<HostId>& has) {
  return members.has_quorum([&](HostId id) { return has.count(id) > 0; });
}

TEST(MembersTextTest, RoundTrips) {
  std::vector<Member> all = voters({1, 2, 3});
  all[1].witness = true;
  all.push_back({n4, "node4", false, false, "", ""});
  // Waits for its vote. (rule 22: bootstrap and recovery)
  all.push_back({HostId{5}, "node5", false, true, "", "key5"});
  const Members members = members_during_change(Members(voters({1, 2})), all, version);
  const auto back = decode_members(encode(members));
  ASSERT_TRUE(back);
  EXPECT_EQ(back->all(), members.all());
  EXPECT_EQ(back->former_voters(), members.former_voters());
  EXPECT_EQ(back->version(), version);
}

TEST(MembersTextTest, RejectsMalformedText) {
  const std::string text = encode(Members(voters({1, 2}), {}, version));
  EXPECT_TRUE(decode_members(text));
  EXPECT_FALSE(decode_members(""));
  EXPECT_FALSE(decode_members(text + "more\n"));
  EXPECT_FALSE(decode_members(text + "host 2 voter other - -\n")) << "duplicate ID";
  EXPECT_FALSE(decode_members(text + "host 3 king other - -\n"));
  EXPECT_FALSE(decode_members(text + "host 3 voter other - - -\n"));
  EXPECT_FALSE(decode_members("before x\n" + text));
}

// The quorum is two of the three former voters and two of the three present ones.
TEST(MembersChangeTest, NeedsBothQuorumsUntilFinished) {
  const Members before(voters({1, 2, 3}));
  std::vector<Member> to = voters({1, 2, 4});
  to.push_back(before.all()[2]);
  to.back().voter = false;
  const Members both = members_during_change(before, to, version);
  EXPECT_TRUE(both.is_changing_voters());
  EXPECT_FALSE(has_quorum(both, {n1, n4})) << "only one former voter";
  EXPECT_FALSE(has_quorum(both, {n1, n3})) << "only one present voter";
  EXPECT_TRUE(has_quorum(both, {n1, n2}));
  EXPECT_TRUE(has_quorum(both, {n1, n3, n4}));
  EXPECT_EQ(both.quorum_expiry([](HostId id) { return id == n4 ? 9s : id == n1 ? 8s : 1s; }), 1s);
  const Members after = members_after_change(both, version);
  EXPECT_TRUE(has_quorum(after, {n1, n4}));
  EXPECT_TRUE(after.is_member(n3)) << "node 3 only lost its vote";
}

TEST(MembersChangeTest, RemovedVoterVotesUntilFinished) {
  const Members both = members_during_change(Members(voters({1, 2, 3})), voters({1, 2}), version);
  EXPECT_TRUE(both.is_voter(n3));
  EXPECT_FALSE(both.stays_voter(n3));
  EXPECT_FALSE(members_after_change(both, version).is_member(n3));
}

TEST(MembersChangeTest, NewMachineDoesNotVoteForTheReplacedOne) {
  std::vector<Member> to = voters({1, 2, 3});
  to[2].key = "other";
  const Members both = members_during_change(Members(voters({1, 2, 3})), to, version);
  EXPECT_FALSE(has_quorum(both, {n1, n3}));
  EXPECT_TRUE(has_quorum(both, {n1, n2}));
}

TEST(MembersChangeTest, OneVoterChangesAtATime) {
  const Members three(voters({1, 2, 3}));
  EXPECT_TRUE(membership_change_errors(three, voters({1, 2, 3, 4})).empty());
  EXPECT_TRUE(membership_change_errors(three, voters({1, 2})).empty());
  EXPECT_TRUE(membership_change_errors(three, voters({1, 2, 4})).empty())
      << "one voter replaces another";
  EXPECT_FALSE(membership_change_errors(three, voters({1, 2, 3, 4, 5})).empty());
  EXPECT_FALSE(membership_change_errors(three, voters({1, 4, 5})).empty());
  EXPECT_FALSE(membership_change_errors(Members(voters({1})), {}).empty())
      << "the last voter cannot be removed";
}

TEST(MembersChangeTest, NonVotersChangeInOneWrite) {
  std::vector<Member> to = voters({1, 2, 3});
  to.push_back({n4, "node4", false});
  const Members more = members_during_change(Members(voters({1, 2, 3})), to, version);
  EXPECT_FALSE(more.is_changing_voters());
  EXPECT_FALSE(members_during_change(more, voters({1, 2, 3}), version).is_member(n4));
}

}  // namespace
}  // namespace cierzo::election::members_test
