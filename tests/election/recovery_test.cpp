// Tests cluster recovery on single nodes: refusals, catalog entries, and hosts that are called to
// join (rule 22: bootstrap and recovery). tests/simulation/cluster/directed.cpp tests whole
// clusters.
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <memory>
#include <set>

#include "election/node.hpp"

namespace cierzo::election::recovery_test {
namespace {

using namespace std::chrono_literals;

constexpr HostId n1{1}, n2{2}, n3{3}, n4{4};
constexpr Time started = 100s, later = 105s;

std::vector<Member> voters(const std::set<std::uint32_t>& ids) {
  std::vector<Member> members;
  for (const std::uint32_t id : ids)
    members.push_back({HostId{id}, "node" + std::to_string(id), true, false,
                       "10.0.0." + std::to_string(id), "key" + std::to_string(id)});
  return members;
}

// Returns a voter of the cluster "former" that has its state.
std::unique_ptr<Node> node(HostId self, const Members& members,
                           const std::map<std::string, std::string>& entries = {}) {
  Config config;
  config.self = self;
  config.members = members.all();
  config.key = "key" + std::to_string(self.value);
  config.timing = default_timing();
  config.boot = "boot";
  config.run = "run";
  Durable durable;
  durable.record.cluster = "former";
  durable.record.votes = true;
  durable.record.state_id = "state";
  durable.record.promised = {7, n1};
  durable.catalog.stamp = {{7, n1}, 3};
  durable.catalog.entries = entries;
  durable.catalog.entries[members_key] = encode(members);
  return std::make_unique<Node>(std::move(config), std::move(durable), started);
}

std::optional<RecoveryRefusal> refused(const Members& members, const std::set<HostId>& lost) {
  return node(n1, members)->recovery_refusal(later, lost);
}

// Returns a voter without state.
std::unique_ptr<Node> blank_node(HostId self, const std::set<std::uint32_t>& ids,
                                 std::optional<FormerCluster> former) {
  Config config{
      self,    voters(ids), "key" + std::to_string(self.value), default_timing(), "boot", "founded",
      "state", "run"};
  config.former_cluster = std::move(former);
  return std::make_unique<Node>(std::move(config), Durable{}, started);
}

// Delivers the messages of host 1 to host 2, and the answers.
void ask_second(Node& first, Node& second) {
  for (const Send& query : first.tick(later).messages) {
    if (query.to != n2) continue;
    for (const Send& answer : second.step(later, n1, query.message).messages) {
      if (answer.to == n1) (void)first.step(later, n2, answer.message);
    }
  }
}

TEST(LostState, NoClusterIsFoundedIfAnyVoterHasBeenAMember) {
  const auto founded = [](std::optional<FormerCluster> of_first,
                          std::optional<FormerCluster> of_second) {
    const auto first = blank_node(n1, {1, 2}, std::move(of_first));
    ask_second(*first, *blank_node(n2, {1, 2}, std::move(of_second)));
    return first->record().cluster;
  };
  EXPECT_EQ(founded({}, {}), "founded");
  EXPECT_EQ(founded(FormerCluster{}, {}), "");
  EXPECT_EQ(founded({}, FormerCluster{}), "");
}

TEST(LostState, AnEmptyCatalogNeverReplacesOneThatAVoterHas) {
  const auto first = blank_node(n1, {1, 2, 3}, FormerCluster{"former"});
  ask_second(*first, *node(n2, Members(voters({1, 2, 3}))));
  EXPECT_EQ(first->recovery_refusal(later, {n2, n3}), RecoveryRefusal::no_vote);
}

TEST(LostState, ARecoveryWithoutAnyCatalogContinuesTheFormerTerms) {
  const auto first = blank_node(n1, {1, 2, 3}, FormerCluster{"former", 2 * terms_skipped});
  ask_second(*first, *blank_node(n2, {1, 2, 3}, FormerCluster{"former"}));
  EXPECT_EQ(first->recovery_refusal(later, {}), RecoveryRefusal::no_vote);
  ASSERT_EQ(first->recovery_refusal(later, {n3}), std::nullopt);
  (void)first->recover(later, {"new", voters({1, 2, 3}), {n3}});
  EXPECT_TRUE(first->record().votes);
  EXPECT_GT(first->record().promised.counter, 3 * terms_skipped);
}

TEST(LostState, AMemberWithAnUnrelatedClusterIdIsARival) {
  const auto first = node(n1, Members(voters({1, 2, 3})), {{former_clusters_key, "older"}});
  (void)first->step(later, n2, {"another", StateQuery{}});
  (void)first->step(later, n3, {"older", StateQuery{}});
  EXPECT_TRUE(first->is_rival(n2, later));
  EXPECT_FALSE(first->is_rival(n3, later));
}

TEST(RecoveryTest, IsRefusedIfTheOthersHaveQuorum) {
  const Members members(voters({1, 2, 3}));
  EXPECT_EQ(refused(members, {}), RecoveryRefusal::others_have_quorum);
  EXPECT_EQ(refused(members, {n3}), std::nullopt);
  EXPECT_EQ(node(n1, members)->recovery_refusal(started + 1s, {n2, n3}),
            RecoveryRefusal::had_leader_recently);
}

// Host 4 is replacing host 3 as a voter, and the other hosts may or may not know that.
TEST(RecoveryTest, IsRefusedIfEitherSetOfVotersHasQuorum) {
  std::vector<Member> to = voters({1, 2, 4});
  to.push_back(voters({3}).front());
  to.back().voter = false;
  const Members both = members_during_change(Members(voters({1, 2, 3})), to, Stamp{{7, n1}, 2});
  ASSERT_TRUE(both.is_changing_voters());
  EXPECT_EQ(refused(both, {}), RecoveryRefusal::others_have_quorum);
  EXPECT_EQ(refused(both, {n3}), RecoveryRefusal::others_have_quorum)
      << "2 and 4 are a quorum of the present voters";
  EXPECT_EQ(refused(both, {n4}), RecoveryRefusal::others_have_quorum)
      << "2 and 3 are a quorum of the former voters";
  EXPECT_EQ(refused(both, {n2}), std::nullopt);
}

TEST(RecoveryTest, KeepsWitnessesAndClearsSettledRecords) {
  std::vector<Member> members = voters({1, 2, 3});
  members[2].witness = true;
  const auto survivor =
      node(n1, Members(members), {{reapplied_key("shop"), ""}, {stopped_key(n2), "run"}});
  ASSERT_EQ(survivor->recovery_refusal(later, {n2}), std::nullopt);
  (void)survivor->recover(later, Recovery{"new", members, {n2}});
  EXPECT_TRUE(survivor->has_leader_lease(later)) << "it is the only voter";
  const Members now = survivor->members();
  EXPECT_EQ(now.voters(), std::vector<HostId>{n1});
  ASSERT_NE(now.find(n3), nullptr);
  EXPECT_TRUE(now.find(n3)->witness) << "it must not get VMs";
  const auto& entries = survivor->local_view().entries;
  EXPECT_EQ(entries.count(reapplied_key("shop")), 0U);
  EXPECT_EQ(entries.count(stopped_key(n2)), 0U);
  EXPECT_EQ(entries.count(fencing_record_key(n2)), 1U);
  EXPECT_EQ(entries.count(unjoined_key(n3)), 1U);
  ASSERT_TRUE(first_term(survivor->local_view()));
  EXPECT_GT(first_term(survivor->local_view())->counter, 1'000'000U);
  EXPECT_LE(*first_term(survivor->local_view()), survivor->term());
}

// A host that is added after a recovery may have belonged to the former cluster and may run any VM.
// In other clusters, a new host is known to be empty.
// (rule 14: lost and stopped hosts; rule 22: bootstrap and recovery)
TEST(RecoveryTest, AddedHostIsUnjoinedOnlyAfterARecovery) {
  const auto records_of_added = [](Node& leads, Time now, std::vector<Member> members) {
    members.push_back(voters({4}).front());
    members.back().voter = false;
    (void)leads.change_members(now, WriteId{1}, members);
    for (int i = 0; i < 100; ++i) (void)leads.tick(now += 10ms);
    EXPECT_TRUE(leads.committed().entries.contains(members_key));
    EXPECT_TRUE(leads.members().is_member(n4));
    const auto& entries = leads.committed().entries;
    return std::pair{entries.contains(unjoined_key(n4)), entries.contains(fencing_record_key(n4))};
  };
  const std::vector<Member> members = voters({1, 2});
  const auto recovered = node(n1, Members(members));
  (void)recovered->recover(later, Recovery{"new", members, {n2}});
  Time now = later;
  for (int i = 0; i < 100 && !recovered->is_ready_to_lead(now); ++i)
    (void)recovered->tick(now += 10ms);
  ASSERT_TRUE(recovered->is_ready_to_lead(now));
  const std::vector<Member> alone = recovered->members().all();
  EXPECT_EQ(records_of_added(*recovered, now, alone), (std::pair{true, false}));

  const auto never = node(n1, Members(voters({1})));
  now = later;
  for (int i = 0; i < 100 && !never->is_ready_to_lead(now); ++i) (void)never->tick(now += 100ms);
  ASSERT_TRUE(never->is_ready_to_lead(now));
  EXPECT_EQ(records_of_added(*never, now, voters({1})), (std::pair{false, true}));
}

// A restarted voter must receive a call within its wait of one lease. It also needs the membership,
// because it may have a wrong address for this host.
TEST(RecoveryTest, CallsAreFrequentAndCarryTheMembership) {
  const std::vector<Member> members = voters({1, 2, 3});
  const auto survivor = node(n1, Members(members));
  ASSERT_EQ(survivor->recovery_refusal(later, {n2}), std::nullopt);
  int calls = 0, texts = 0;
  const auto count = [&](const Output& output) {
    for (const Send& sent : output.messages) {
      const auto* news = std::get_if<MembersNews>(&sent.message.body);
      if (sent.to != n3 || news == nullptr) continue;
      EXPECT_EQ(news->former, std::vector<std::string>{"former"});
      ++calls;
      texts += news->members.text.empty() ? 0 : 1;
    }
  };
  count(survivor->recover(later, Recovery{"new", members, {n2}}));
  Time now = later;
  for (; now < later + default_timing().leader_lease; now += 10ms) count(survivor->tick(now));
  EXPECT_GE(calls, 2);
  for (; now < later + 4s; now += 10ms) count(survivor->tick(now));
  EXPECT_GE(texts, 2);
}

// Host 2 is the only voter of the former cluster, in which host 1 was a non-voter.
TEST(RecoveryTest, CalledHostStopsVotingAndKeepsItsTerms) {
  std::vector<Member> members = voters({2});
  members.push_back(voters({1}).front());
  members.back().voter = false;
  const auto called = node(n2, Members(members));
  const MembersNews call{{1'000'003, n1}, {}, {"former"}};
  (void)called->tick(started);
  Time now = started;
  for (; now < started + 1900ms; now += 100ms) {
    (void)called->step(now, n1, {"new", call});
    (void)called->tick(now);
    EXPECT_FALSE(called->leader_term()) << "a called host must not stand";
  }
  for (; now < started + 6s; now += 10ms) (void)called->tick(now);
  ASSERT_TRUE(called->leader_term()) << "the calls have ended";
  EXPECT_LT(called->leader_term()->counter, 1'000'000U);
  (void)called->step(now, n1, {"new", call});
  EXPECT_EQ(called->record().cluster, "former") << "a leader ignores calls";
  EXPECT_TRUE(called->leader_term());
}

TEST(RecoveryTest, CalledHostJoinsAfterAHostLeaseWithoutALeader) {
  const auto called = node(n2, Members(voters({1, 2, 3})));
  const MembersNews call{{1'000'003, n1}, {}, {"older", "former"}};
  (void)called->step(started + 1s, n1, {"new", call});
  EXPECT_EQ(called->record().cluster, "former");
  (void)called->step(started + 3s, n1, {"other", MembersNews{{1'000'003, n1}, {}, {"others"}}});
  EXPECT_EQ(called->record().cluster, "former") << "that cluster was not recovered from this one";
  (void)called->step(started + 3s, n1, {"new", call});
  EXPECT_EQ(called->record().cluster, "new");
  EXPECT_FALSE(called->record().votes);
}

// Rule 10 (leader lease check): a leader's heartbeat bounds the age of a forwarded request.
TEST(HeartbeatStampTest, FollowerKeepsTheNewestAndOnlyTheLeaderKnowsItsAge) {
  const Members members(voters({1, 2, 3}));
  auto led = node(n2, members);
  const Term term{9, n1};
  EXPECT_FALSE(led->last_heartbeat());
  (void)led->step(later, n1, {"former", Coordinator{term, default_timing(), {}}});
  const auto receive = [&](std::uint64_t seq, Time at) {
    (void)led->step(later, n1, {"former", Heartbeat{term, seq, {}, {}, default_timing(), at}});
    return led->last_heartbeat()->at;
  };
  EXPECT_EQ(receive(2, 7s), Time(7s)) << "the time is on the leader's clock";
  EXPECT_EQ(receive(1, 6s), Time(7s)) << "an older heartbeat is ignored";
  EXPECT_EQ(led->last_heartbeat()->term, term);
  EXPECT_FALSE(led->age_of(*led->last_heartbeat(), later)) << "only the leader knows the age";
  (void)led->tick(later + 1min);
  EXPECT_FALSE(led->last_heartbeat()) << "the leader has expired";

  auto leads = node(n1, Members(voters({1})));
  Time now = later;
  for (int i = 0; i < 100 && !leads->has_leader_lease(now); ++i) (void)leads->tick(now += 100ms);
  ASSERT_TRUE(leads->has_leader_lease(now));
  const Term own = *leads->leader_term();
  EXPECT_FALSE(leads->last_heartbeat());
  EXPECT_EQ(leads->age_of({own, now - 3s}, now), Duration(3s));
  EXPECT_FALSE(leads->age_of({own, now + 1ns}, now)) << "never sent";
  EXPECT_FALSE(leads->age_of({own, Time{}}, now)) << "no heartbeat is named";
  EXPECT_FALSE(leads->age_of({{own.counter - 1, n1}, now - 3s}, now)) << "the term is older";
}

// Node 1 is dead. Its last heartbeat arrives just before the recovered cluster calls.
TEST(RecoveryTest, DelayedHeartbeatDoesNotPreventJoining) {
  const MembersNews call{{1'000'003, n3}, {}, {"former"}};
  const auto called_after = [&](Duration age, bool guarded) {
    const auto host = node(n2, Members(voters({1, 2, 3})));
    host->set_guarded(guarded);
    (void)host->step(later, n1, {"former", Coordinator{{9, n1}, default_timing(), {}}});
    const std::optional<BootTime> echo =
        guarded ? std::optional(BootTime{"boot", later - age}) : std::nullopt;
    (void)host->step(later, n1, {"former", Heartbeat{{9, n1}, 1, echo, {}, default_timing()}});
    for (Time now = later; now < later + 5s; now += 100ms) {
      (void)host->step(now, n3, {"new", call});
      (void)host->tick(now);
    }
    return host->record().cluster;
  };
  EXPECT_EQ(called_after(3s, true), "new") << "the echo is older than a host lease";
  EXPECT_EQ(called_after(1s, true), "former") << "the leader may be alive";
  EXPECT_EQ(called_after(3s, false), "former") << "without a guard, any heartbeat counts";
}

// Both the host and its leader have restarted when the rival cluster calls again.
TEST(RecoveryTest, HostWithALeaderIgnoresTheRivalClusterForGood) {
  const Members members(voters({1, 2, 3}));
  auto led = node(n2, members);
  Time now = later;
  (void)led->step(now, n1, {"former", Coordinator{{9, n1}, default_timing(), {}}});
  const BootTime recent{"boot", now - 50ms};
  (void)led->step(now, n1, {"former", Heartbeat{{9, n1}, 1, recent, {}, default_timing()}});
  ASSERT_TRUE(led->leader_term());
  const MembersNews call{{1'000'003, n3}, {}, {"former"}};
  const Output result = led->step(now, n3, {"new", call});
  ASSERT_TRUE(result.persist.record) << "the rival is stored first";
  EXPECT_EQ(result.persist.record->rivals, std::vector<std::string>{"new"});
  EXPECT_TRUE(std::any_of(result.facts.begin(), result.facts.end(), [](const Fact& fact) {
    return std::holds_alternative<RivalCluster>(fact);
  }));
  EXPECT_TRUE(led->is_rival(n3, now));
  EXPECT_FALSE(led->is_rival(n1, now));

  Durable durable{*result.persist.record, led->local_view()};
  Config config;
  config.self = n2;
  config.members = members.all();
  config.key = "key2";
  config.timing = default_timing();
  led = std::make_unique<Node>(std::move(config), std::move(durable), now);
  bool stood = false;
  for (const Time end = now + 10s; now < end; now += 100ms) {
    EXPECT_TRUE(led->step(now, n3, {"new", call}).facts.empty())
        << "the rival is reported only once";
    (void)led->tick(now);
    stood = stood || led->role() == Role::candidate;
  }
  EXPECT_EQ(led->record().cluster, "former");
  EXPECT_TRUE(stood) << "the host still campaigns";
  (void)led->step(now, n3, {"newer", MembersNews{{2'000'003, n3}, {}, {"former", "new"}}});
  EXPECT_EQ(led->record().cluster, "newer") << "that cluster is no known rival";
}

}  // namespace
}  // namespace cierzo::election::recovery_test
