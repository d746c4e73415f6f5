// Tests joining with a token, and the promotion of joined hosts to voters.
#include "agent/cluster/join_tokens.hpp"

#include "agent/cluster/zones.hpp"
#include "agent/config/host_keys.hpp"
#include "agent/proto/token.hpp"
#include "tests/agent/api/router_fixture.hpp"

namespace cierzo::join_tokens_test {
namespace {

using election::Member;
using election::Members;
using Step = JoinDecision::Step;

using namespace std::chrono_literals;

constexpr std::int64_t today = 1'800'000'000;

Members cluster(std::size_t hosts, std::size_t voters) {
  std::vector<Member> all;
  for (std::uint32_t id = 1; id <= hosts; ++id) {
    const std::string number = std::to_string(id);
    all.push_back({HostId{id}, "node" + number, id <= voters, false, "10.0.0." + number + ":7400",
                   std::string(key_characters - number.size(), 'a') + number});
  }
  return Members(all, {}, Stamp{});
}

// ---- Join requests

class Joining : public test::RouterTest {
 protected:
  Joining() {
    members_ = cluster(1, 1);
    wall_seconds_ = today;
    config_.networks = {{"guests", "10.77.0.0/16", "br0", "10.77.0.1", {}}};
  }

  void write(std::vector<election::CatalogChange> changes, WriteDone done) override {
    if (outcome_ == WriteOutcome::committed) apply(catalog_, {false, {}, {}, changes});
    executor_.post([done, outcome = outcome_] { done(outcome, "why"); });
  }

  void change_members(std::vector<Member> changed, HostId, WriteDone done) override {
    members_ = Members(std::move(changed), {}, Stamp{});
    ++changes_of_members_;
    executor_.post([done] { done(WriteOutcome::committed, ""); });
  }

  api::ApiResponse post(const std::string& target, const std::string& body) {
    std::optional<api::ApiResponse> answer;
    router_.handle({"POST", target, body}, [&answer](const api::ApiResponse& response) {
      if (!answer) answer = response;
    });
    executor_.run_until([&answer] { return answer.has_value(); }, 20s);
    return answer.value_or(api::ApiResponse{0, "no answer"});
  }

  // Creates an invitation and returns its public key.
  std::string invite(const std::string& name = "", std::uint32_t seconds = 3600) {
    const auto answer =
        post("/v1/cluster/invitations", test::json<api::InviteRequest>(name, seconds));
    EXPECT_EQ(answer.status, 200) << answer.body;
    const auto view = std::get<api::InviteView>(api::from_json<api::InviteView>(answer.body));
    std::string error;
    const std::string secret = decode_token(view.token(), error).value().secret_key();
    for (const auto& [key, value] : catalog_.entries)
      EXPECT_EQ((key + value).find(secret), std::string::npos);
    return public_key_of(secret);
  }

  api::ApiResponse join(const std::string& invitation, const std::string& name,
                        const std::string& key, const std::string& address = "10.0.0.9") {
    return post("/v1/cluster/join", test::json<api::JoinRequest>(invitation, name, address, key));
  }

  void expect_refused(const api::ApiResponse& answer, const std::string& why) {
    EXPECT_EQ(answer.status, 409);
    EXPECT_NE(answer.body.find(why), std::string::npos) << answer.body;
  }

  int changes_of_members_ = 0;
  WriteOutcome outcome_ = WriteOutcome::committed;

  const std::string host_key_ = generate_keys().public_key;
};

TEST_F(Joining, a_token_makes_a_host_a_non_voter_and_returns_the_settings) {
  const auto answer = join(invite(), "node2", host_key_);
  ASSERT_EQ(answer.status, 200) << answer.body;
  const auto view = std::get<api::JoinView>(api::from_json<api::JoinView>(answer.body));
  EXPECT_EQ(view.id(), 2U);
  ASSERT_EQ(view.members().size(), 2);
  EXPECT_EQ(view.members()[1].key(), host_key_);
  EXPECT_FALSE(view.members()[1].voter());
  EXPECT_EQ(view.networks().at(0).bridge(), "br0");
  EXPECT_EQ(catalog_.entries.at(vote_key(HostId{2})), host_key_) << "it waits for its vote";
}

TEST_F(Joining, a_wildcard_is_not_the_address_of_a_host) {
  const std::string invitation = invite();
  for (const char* wildcard : {"0.0.0.0", "[0::0]:7400"}) {
    expect_refused(post("/v1/cluster/join",
                        test::json<api::JoinRequest>(invitation, "node2", wildcard, host_key_)),
                   "is not a valid address");
  }
}

TEST_F(Joining, a_host_must_support_the_format_level_and_keeps_its_token) {
  catalog_.entries[election::format_level_key] = "2";
  auto request = std::get<api::JoinRequest>(api::from_json<api::JoinRequest>(
      test::json<api::JoinRequest>(invite(), "node2", "10.0.0.9", host_key_)));
  const auto join_with = [&](std::uint32_t lowest, std::uint32_t highest) {
    request.set_lowest_format_level(lowest);
    request.set_highest_format_level(highest);
    return post("/v1/cluster/join", api::to_json(request));
  };
  expect_refused(join_with(1, 1),
                 "format level 2, but this release of Cierzo supports only level 1");
  expect_refused(join_with(3, 4), "supports only levels 3 to 4");
  EXPECT_EQ(changes_of_members_, 0);
  EXPECT_EQ(join_with(1, 2).status, 200);
}

// The answer may be lost, so a repeated request must be idempotent.
TEST_F(Joining, a_repeated_request_gets_the_same_answer) {
  const std::string invitation = invite();
  const auto first = join(invitation, "node2", host_key_);
  const auto again = join(invitation, "node2", host_key_);
  EXPECT_EQ(again.status, 200);
  EXPECT_EQ(again.body, first.body);
  EXPECT_EQ(changes_of_members_, 1);
}

TEST_F(Joining, a_token_admits_only_one_host) {
  const std::string invitation = invite();
  ASSERT_EQ(join(invitation, "node2", host_key_).status, 200);
  expect_refused(join(invitation, "node3", generate_keys().public_key, "10.0.0.10"),
                 "used by another host");
  EXPECT_EQ(members_.all().size(), 2U);
}

// The first host has claimed the invitation but is not a member yet.
TEST_F(Joining, a_claimed_token_is_refused_to_other_hosts) {
  const std::string invitation = invite();
  catalog_.entries[invitation_key(invitation)] =
      encode_invitation({today + 60, "", host_key_, false});
  expect_refused(join(invitation, "node2", generate_keys().public_key), "used by another host");
  EXPECT_EQ(join(invitation, "node2", host_key_).status, 200)
      << "the first host can finish its join";
}

TEST_F(Joining, expired_and_unknown_tokens_are_refused) {
  const std::string invitation = invite("", 60);
  wall_seconds_ += 60;
  expect_refused(join(invitation, "node2", host_key_), "expired");
  expect_refused(join(generate_keys().public_key, "node2", host_key_), "is unknown");
  EXPECT_EQ(members_.all().size(), 1U);
}

TEST_F(Joining, unused_invitations_can_be_revoked) {
  const std::string used = invite(), named = invite("node7"), open = invite();
  ASSERT_EQ(join(used, "node2", host_key_).status, 200);
  const auto take_back = [this](const std::string& name) {
    const auto answer = ask("DELETE", "/v1/cluster/invitations?name=" + name).value();
    return std::get<api::InviteView>(api::from_json<api::InviteView>(answer.body)).revoked();
  };
  const auto of_node7 = take_back("node7");
  ASSERT_EQ(of_node7.size(), 1);
  EXPECT_TRUE(of_node7[0].starts_with("for node7, valid until ")) << of_node7[0];
  const std::string other = generate_keys().public_key;
  expect_refused(join(named, "node7", other, "10.0.0.7"), "is unknown");
  EXPECT_EQ(take_back("").size(), 1);
  expect_refused(join(open, "node8", other, "10.0.0.8"), "is unknown");
  EXPECT_EQ(join(used, "node2", host_key_).status, 200) << "a joined host may repeat its request";
}

TEST_F(Joining, unused_invitations_are_listed_and_revoked_one_by_one) {
  const auto listed = [this] {
    const std::string body = ask("GET", "/v1/cluster/invitations").value().body;
    return std::get<api::InvitationsView>(api::from_json<api::InvitationsView>(body)).invitations();
  };
  ASSERT_EQ(join(invite(), "node2", host_key_).status, 200);
  for (const std::uint32_t seconds : {3600U, 3600U, 60U}) invite("", seconds);
  wall_seconds_ += 60;
  const auto before = listed();
  ASSERT_EQ(before.size(), 2);
  const std::string revocation = "/v1/cluster/invitations?id=" + before[0].id();
  EXPECT_EQ(ask("DELETE", revocation).value().status, 200);
  EXPECT_EQ(ask("DELETE", revocation).value().status, 404);
  ASSERT_EQ(listed().size(), 1);
  EXPECT_EQ(listed()[0].id(), before[1].id());
}

TEST_F(Joining, a_duplicate_name_or_address_is_refused) {
  const std::string invitation = invite();
  expect_refused(join(invitation, "node1", host_key_), "a host named node1 already exists");
  expect_refused(join(invitation, "node2", host_key_, "10.0.0.1"), "address of node1");
  expect_refused(join(invitation, "node 2\nx", host_key_), "letters, digits");
  EXPECT_EQ(join(invitation, "node2", host_key_).status, 200)
      << "a refusal does not use up the token";
}

TEST_F(Joining, a_named_token_admits_no_other_name) {
  expect_refused(join(invite("node7"), "node2", host_key_), "for a host named node7");
}

TEST_F(Joining, a_removed_host_cannot_reuse_its_token) {
  const std::string invitation = invite();
  ASSERT_EQ(join(invitation, "node2", host_key_).status, 200);
  members_ = cluster(1, 1);
  expect_refused(join(invitation, "node2", host_key_), "removed from the cluster");
}

// A member that lost only its configuration gets it back.
TEST_F(Joining, a_member_may_ask_with_a_new_token_under_its_own_name) {
  ASSERT_EQ(join(invite(), "node2", host_key_).status, 200);
  EXPECT_EQ(join(invite(), "node2", host_key_).status, 200);
  expect_refused(join(invite(), "node3", host_key_), "already a cluster member, named node2");
  EXPECT_EQ(changes_of_members_, 1);
}

TEST_F(Joining, no_member_is_added_unless_the_claim_is_stored) {
  const std::string invitation = invite();
  outcome_ = WriteOutcome::unknown;
  EXPECT_EQ(join(invitation, "node2", host_key_).status, 504);
  EXPECT_EQ(changes_of_members_, 0);
}

TEST_F(Joining, invitations_are_limited_and_expired_ones_are_deleted) {
  for (std::size_t i = 0; i < invitations_max; ++i) invite("", 60);
  const auto request = test::make<api::InviteRequest>("", 60);
  expect_refused(post("/v1/cluster/invitations", api::to_json(request)),
                 "invitations are already open");
  wall_seconds_ += 61;
  invite();
  EXPECT_EQ(catalog_.entries.size(), 1U);
}

TEST_F(Joining, an_invalid_invitation_is_refused) {
  const auto request = test::make<api::InviteRequest>("node1", 0);
  const auto answer = post("/v1/cluster/invitations", api::to_json(request));
  EXPECT_EQ(answer.status, 400);
  for (const char* why : {"name: a host named node1 already", "seconds: the lifetime"})
    EXPECT_NE(answer.body.find(why), std::string::npos) << answer.body;
}

// ---- Votes

TEST(Votes, grow_with_the_cluster_and_stay_an_odd_number) {
  const std::size_t wanted[] = {0, 1, 1, 3, 3, 5, 5, 7, 7, 7};
  for (std::size_t hosts = 0; hosts < 10; ++hosts)
    EXPECT_EQ(recommended_voters(hosts), wanted[hosts]);
}

TEST(Votes, are_given_in_pairs) {
  const HostId two{2}, three{3}, four{4};
  EXPECT_EQ(next_vote(cluster(2, 1), {two}), std::nullopt)
      << "two voters are less available than one";
  EXPECT_EQ(next_vote(cluster(3, 1), {three}), std::nullopt) << "node2 does not answer";
  EXPECT_EQ(next_vote(cluster(3, 1), {two, three}), two);
  EXPECT_EQ(next_vote(cluster(3, 2), {three}), three);
  EXPECT_EQ(next_vote(cluster(4, 3), {four}), std::nullopt);
  EXPECT_EQ(next_vote(cluster(9, 7), {HostId{8}, HostId{9}}), std::nullopt) << "seven are enough";
}

// Each letter is the zone of one host, and '-' is none.
Members in_zones(const std::string& zones, std::size_t voters) {
  std::vector<Member> all = cluster(zones.size(), voters).all();
  for (std::size_t i = 0; i < all.size(); ++i)
    all[i].zone = zones[i] == '-' ? "" : zones.substr(i, 1);
  return Members(all);
}

TEST(Votes, go_to_the_zone_with_the_fewest) {
  EXPECT_EQ(next_vote(in_zones("aabc", 1), {HostId{2}, HostId{3}, HostId{4}}), HostId{3});
  EXPECT_EQ(next_vote(in_zones("abcab", 3), {HostId{4}, HostId{5}}), HostId{4});
  EXPECT_EQ(next_vote(in_zones("abcaa", 3), {HostId{4}, HostId{5}}), std::nullopt)
      << "zone a would have three of five";
  EXPECT_EQ(next_vote(in_zones("aaaaa", 3), {HostId{4}, HostId{5}}), HostId{4});
}

TEST(Votes, leave_a_zone_that_quorum_depends_on) {
  const HostId leader{2}, waiting{4};
  const auto moved = move_vote(in_zones("aabc", 3).all(), {waiting}, leader);
  ASSERT_TRUE(moved);
  EXPECT_EQ(Members(*moved).voters(), (std::vector{leader, HostId{3}, waiting}));
  EXPECT_TRUE(membership_change_errors(in_zones("aabc", 3), *moved).empty());
  for (const char* zones : {"aabb", "abcd", "aab-", "aaaa", "aaab", "---a"})
    EXPECT_FALSE(move_vote(in_zones(zones, 3).all(), {waiting}, leader)) << zones;
  EXPECT_FALSE(move_vote(in_zones("aaabb", 4).all(), {HostId{5}}, leader));
  EXPECT_TRUE(move_vote(in_zones("aaabc", 3).all(), {waiting, HostId{5}}, leader));
}

TEST(Votes, wait_while_the_voters_change) {
  const Members changing(cluster(3, 1).all(), {HostId{1}}, Stamp{});
  EXPECT_EQ(next_vote(changing, {HostId{2}, HostId{3}}), std::nullopt);
}

// ---- The token

api::JoinToken token() {
  return test::make<api::JoinToken>(
      generate_keys().secret_key, "node2",
      test::make<api::MemberRow>(0, "node1", "192.0.2.11:7400", generate_keys().public_key));
}

TEST(JoinToken, is_one_word_and_round_trips) {
  const api::JoinToken made = token();
  const std::string text = encode_token(made);
  EXPECT_EQ(
      text.find_first_not_of("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_"),
      std::string::npos);
  std::string error;
  const auto read = decode_token("  " + text + "\n", error);
  ASSERT_TRUE(read) << error;
  EXPECT_EQ(read->secret_key(), made.secret_key());
  EXPECT_EQ(read->name(), "node2");
  EXPECT_EQ(read->members().at(0).address(), "192.0.2.11:7400");
  EXPECT_EQ(read->members().at(0).key(), made.members().at(0).key());
}

TEST(JoinToken, a_damaged_token_is_refused_without_being_quoted) {
  const std::string text = encode_token(token());
  std::string error;
  for (std::size_t length = 0; length < text.size(); length += 7) {
    EXPECT_FALSE(decode_token(text.substr(0, length), error)) << length;
    EXPECT_EQ(error.find(text.substr(8, 12)), std::string::npos);
  }
  // The last character is skipped, because not all of its bits are significant.
  for (std::size_t at = text.find('_') + 1; at + 1 < text.size(); ++at) {
    std::string changed = text;
    changed[at] = changed[at] == 'A' ? 'B' : 'A';
    EXPECT_FALSE(decode_token(changed, error)) << at;
  }
  EXPECT_NE(error.find("copy all of it"), std::string::npos);
}

}  // namespace
}  // namespace cierzo::join_tokens_test
