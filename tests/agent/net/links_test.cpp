// Tests the decisions about redundant links: which messages are copied, and whose link has failed.
#include <gtest/gtest.h>

#include "agent/config/address.hpp"
#include "agent/links/link_state.hpp"
#include "agent/links/redundancy.hpp"
#include "agent/links/topology.hpp"

namespace cierzo::links_test {
namespace {

const PeerMessage heartbeat = election::Message{"cluster", election::Heartbeat{}};
const PeerMessage acknowledgment = election::Message{"cluster", election::HeartbeatAck{}};

TEST(LinkRedundancy, heartbeats_are_copied_only_after_one_is_unanswered) {
  LinkRedundancy leader(1), follower(2);
  // Returns whether the heartbeat was copied. Its acknowledgment must be treated alike.
  const auto exchange = [&] {
    const std::uint64_t id = leader.on_send(heartbeat);
    EXPECT_TRUE(follower.on_receive(heartbeat, id));
    const std::uint64_t answer = follower.on_send(acknowledgment);
    EXPECT_TRUE(leader.on_receive(acknowledgment, answer));
    EXPECT_EQ(answer != 0, id != 0);
    return id != 0;
  };
  for (int i = 0; i < 3; ++i) EXPECT_FALSE(exchange());
  EXPECT_EQ(leader.on_send(heartbeat), 0U);  // This one is lost.
  for (int i = 0; i < LinkRedundancy::copied_heartbeats; ++i) EXPECT_TRUE(exchange());
  EXPECT_FALSE(exchange());
}

TEST(LinkRedundancy, a_late_acknowledgment_does_not_hide_a_lost_heartbeat) {
  LinkRedundancy leader(1);
  election::Heartbeat newer;
  newer.seq = 1;
  EXPECT_EQ(leader.on_send(election::Message{"cluster", newer}), 0U);
  EXPECT_TRUE(leader.on_receive(acknowledgment, 0));
  EXPECT_NE(leader.on_send(heartbeat), 0U);
}

TEST(LinkRedundancy, other_messages_are_copied_and_delivered_once_in_any_order) {
  LinkRedundancy sender(0), receiver(0);
  const PeerMessage message = CommandResult{};
  for (std::size_t i = 0; i < LinkRedundancy::remembered_max; ++i) {
    const std::uint64_t early = sender.on_send(message), late = sender.on_send(message);
    EXPECT_TRUE(receiver.on_receive(message, late));
    EXPECT_TRUE(receiver.on_receive(message, early));
    EXPECT_FALSE(receiver.on_receive(message, late));
    EXPECT_FALSE(receiver.on_receive(message, early));
  }
}

// Hosts 1 to 4 have two links, and host 5 has one.
election::Members five_hosts(std::uint32_t voters = 5) {
  std::vector<election::Member> all;
  for (std::uint32_t id = 1; id <= 5; ++id) {
    const std::string number = std::to_string(id);
    all.push_back({HostId{id}, "node" + number, id <= voters, false, "10.0.0." + number, number});
    if (id < 5) all.back().more_addresses = {"10.1.0." + number};
  }
  return election::Members(all);
}

// Describes link 1 of each online host. Each pair is a reporting host and the peer that it misses.
std::string link_one(const std::vector<std::pair<std::uint32_t, std::uint32_t>>& pairs,
                     std::uint32_t online = 5, std::uint32_t voters = 5) {
  std::map<HostId, LinkReport> reports;
  for (const auto& [from, to] : pairs) reports[HostId{from}].failed.push_back({HostId{to}, 1});
  std::set<HostId> observed;
  for (std::uint32_t id = 1; id <= online; ++id) observed.insert(HostId{id});
  std::string text;
  for (const auto& [host, links] : find_link_states(five_hosts(voters), observed, reports)) {
    if (links[1].state == LinkState::unknown) continue;
    EXPECT_EQ(links[0].state, LinkState::up);
    text +=
        links[1].state == LinkState::unused ? "is unused" : describe_link(links[1], five_hosts());
    text += ". ";
  }
  return text;
}

TEST(LinkStates, a_failure_is_attributed_to_the_host_that_reaches_no_other) {
  EXPECT_EQ(link_one({}), "is up. is up. is up. is up. ");
  EXPECT_EQ(link_one({{1, 3}, {2, 3}, {3, 4}}), "is up. is up. is down. is up. ");
  EXPECT_EQ(link_one({{1, 2}, {1, 3}, {2, 3}}, 3), "is down. is down. is down. ");
  EXPECT_EQ(link_one({{2, 4}}), "is up. does not reach node4. is up. does not reach node2. ");
  EXPECT_EQ(link_one({{3, 1}, {1, 4}, {1, 9}}, 2), "is up. is up. ") << "only online hosts count";
  EXPECT_EQ(link_one({}, 1), "is unused. ");
}

TEST(LinkStates, a_link_of_a_non_voter_is_down_if_it_reaches_no_voter) {
  EXPECT_EQ(link_one({{3, 1}, {3, 2}}, 5, 2), "is up. is up. is down. is up. ");
  EXPECT_EQ(link_one({{1, 2}, {1, 3}, {1, 4}}, 5, 2), "is down. is up. is up. is up. ");
  EXPECT_EQ(link_one({{3, 1}}, 5, 2), "does not reach node3. is up. does not reach node1. is up. ");
}

TEST(LinkStates, a_fault_between_two_non_voters_is_shown_on_both) {
  EXPECT_EQ(link_one({{3, 4}}, 5, 2), "is up. is up. does not reach node4. does not reach node3. ");
}

TEST(LinkStates, a_link_that_no_voter_has_is_judged_by_the_non_voters) {
  std::vector<election::Member> all = five_hosts(1).all();
  all[0].more_addresses.clear();
  LinkReport report;
  report.failed = {{HostId{2}, 1}, {HostId{3}, 1}};
  const HostLinks links =
      find_link_states(election::Members(all), {{1}, {2}, {3}, {4}}, {{HostId{4}, report}});
  EXPECT_EQ(links.at({3})[1].state, LinkState::up);
  EXPECT_EQ(links.at({4})[1].state, LinkState::down);
}

TEST(Topology, non_voters_stay_connected_only_during_a_change_of_a_vote_or_a_key) {
  std::vector<election::Member> all = five_hosts(2).all();
  EXPECT_TRUE(stay_connected(election::Members(all), {4}, {2}));
  EXPECT_FALSE(stay_connected(election::Members(all), {4}, {3}));
  EXPECT_TRUE(stay_connected(election::Members(all, {{1}, {2}, {3}}), {4}, {3}));
  all[3].next_key = "next";
  EXPECT_TRUE(stay_connected(election::Members(all), {4}, {3}));
}

// Agents without redundant links read and write only the text of the members.
TEST(LinkAddresses, are_stored_beside_the_members) {
  const election::Members members = five_hosts();
  election::Configuration stored{{}, {}, encode(members), encode_links(members)};
  EXPECT_EQ(members_of(stored)->all(), members.all());
  EXPECT_EQ(stored.text.find("10.1."), std::string::npos);

  std::vector<election::Member> moved = election::decode_members(stored.text)->all();
  moved[1].address = "10.0.0.22";
  stored.text = encode(election::Members(moved));
  stored.links += "nonsense\n\n3\n";
  EXPECT_EQ(members_of(stored)->all()[0], members.all()[0]);
  EXPECT_EQ(members_of(stored)->all()[1], moved[1]);
}

TEST(LinkAddresses, must_be_distinct_and_few) {
  const auto error = [](const char* list) {
    return links_error(split_addresses(list)).value_or("");
  };
  EXPECT_EQ(error("node1"), "");
  EXPECT_EQ(error("10.0.0.1:7401, [fd00::1]:7400"), "");
  EXPECT_EQ(error("10.0.0.1,10.0.0.1:7401"), "10.0.0.1 is given for two links");
  EXPECT_EQ(error("::1,::2,::3,::4,::5,::6,::7,::8,::9"), "a host can have at most 8 addresses");
}

}  // namespace
}  // namespace cierzo::links_test
