// Directed schedules for rule 23 (membership changes). Hosts 1 to 3 are the initial voters, and
// host 1 leads. With the rule disabled, each schedule ends in a split brain.
#include "tests/simulation/election/directed_cluster.hpp"

namespace cierzo::simulation {
namespace {

// Returns host 1's members with these as the voters.
std::vector<Member> voting(DirectedCluster& cluster, const std::set<HostId>& voters) {
  std::vector<Member> members = cluster.sim.node(n1).members().all();
  for (Member& member : members) member.voter = voters.count(member.id) > 0;
  return members;
}

void change(DirectedCluster& cluster, const std::set<HostId>& voters) {
  const std::uint64_t write = cluster.sim.change_members(n1, voting(cluster, voters));
  cluster.await([&] { return cluster.sim.is_acknowledged(write); }, 2s, "the members changed");
}

// Admits the hosts, so that they have the catalog and grant leases, but leaves them non-voters.
void admit(DirectedCluster& cluster, const std::set<HostId>& hosts) {
  for (const HostId host : hosts) {
    change(cluster, {n1, n2, n3, host});
    change(cluster, {n1, n2, n3});
  }
  cluster.sim.run_for(1s);
}

void cut_between(DirectedCluster& cluster, const std::set<HostId>& these,
                 const std::set<HostId>& those) {
  for (const HostId a : these)
    for (const HostId b : those) cluster.sim.cut_both(a, b);
}

}  // namespace

// Hosts 1 and 4 are cut off, and host 1 makes host 4 a voter in place of host 3.
Failures new_voter_on_the_leaders_side(const Mutations& mutations) {
  DirectedCluster cluster(mutations, 3, 1);
  admit(cluster, {n4});
  cluster.heartbeat_time(n1);
  cut_between(cluster, {n1, n4}, {n2, n3});
  cluster.sim.run_for(5ms);
  cluster.sim.change_members(n1, voting(cluster, {n1, n2, n4}));
  cluster.sim.run_for(3s);
  return cluster.done();
}

// Two such changes in a row. The second does not ask the voters that the first has replaced.
Failures next_change_before_the_first_is_committed(const Mutations& mutations) {
  DirectedCluster cluster(mutations, 3, 2);
  admit(cluster, {n4, n5});
  cluster.heartbeat_time(n1);
  cut_between(cluster, {n1, n4, n5}, {n2, n3});
  cluster.sim.run_for(5ms);
  cluster.sim.change_members(n1, voting(cluster, {n1, n2, n4}));
  cluster.sim.run_for(1ms);
  cluster.sim.change_members(n1, voting(cluster, {n1, n4, n5}));
  cluster.sim.run_for(3s);
  return cluster.done();
}

// A change has reached only hosts 1 and 4 when host 1 loses its lease. It is reelected by host 2,
// which never receives its Stores. Then hosts 2 and 3 form a partition.
Failures change_finished_by_a_new_leader(const Mutations& mutations) {
  DirectedCluster cluster(mutations, 3, 1);
  admit(cluster, {n4});
  cluster.sim.power_off(n3);
  cluster.heartbeat_time(n1);
  cut_between(cluster, {n1, n4}, {n2});
  cluster.sim.run_for(5ms);
  cluster.sim.change_members(n1, voting(cluster, {n1, n2, n4}));
  cluster.await([&] { return cluster.sim.leader() != n1; }, 1s, "host 1 has lost the leader lease");
  cluster.sim.intercept = [](HostId from, HostId to, const Message& message) {
    return Fate{from == n1 && to == n2 && is<Store>(message), {}};
  };
  cluster.sim.heal_all();
  cluster.await([&] { return cluster.sim.has_leader_lease(n1); }, 3s, "host 1 is elected again");
  cluster.sim.run_for(5ms);
  cut_between(cluster, {n1, n4}, {n2, n3});
  cluster.sim.boot(n3);
  cluster.sim.run_for(4s);
  return cluster.done();
}

// Host 2 missed the change that replaced voter 3 by voter 4. It is then partitioned with host 3,
// which knows of the change.
Failures candidate_missed_a_change(const Mutations& mutations) {
  DirectedCluster cluster(mutations, 3, 1);
  admit(cluster, {n4});
  cluster.sim.isolate(n2);
  cluster.sim.intercept = [](HostId, HostId to, const Message& message) {
    const bool news =
        (to == n3 && is<MembersNews>(message)) || (to == n2 && is<StateAnswer>(message));
    return Fate{news, {}};
  };
  change(cluster, {n1, n2, n4});
  cluster.sim.heal_all();
  cut_between(cluster, {n1, n4}, {n2, n3});
  cluster.sim.run_for(3s);
  return cluster.done();
}

}  // namespace cierzo::simulation
