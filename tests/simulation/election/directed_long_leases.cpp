// Directed schedules for network maintenance, and for forgetting long leases.
// (rule 34: long leases)
#include "tests/simulation/election/directed_cluster.hpp"

namespace cierzo::simulation {

// Host 4 is cut off with a long lease. The lease is shortened, and then the leader dies.
Failures long_lease_outlives_its_timing(const Mutations& mutations) {
  DirectedCluster cluster(mutations, 3, 1);
  cluster.set_host_lease(20s);
  cluster.sim.isolate(n4);
  cluster.set_host_lease(2s);
  // A reboot frees hosts 2 and 3 of their own long leases, so that they could forget the length.
  for (const HostId id : {n2, n3}) {
    cluster.sim.power_off(id);
    cluster.sim.boot(id);
    cluster.sim.run_for(2s);
  }
  cluster.sim.power_off(n1);
  cluster.sim.run_for(25s);
  return cluster.done();
}

// Host 2 misses the start of the maintenance, and leads when hosts 1 and 4 are cut off.
Failures next_leader_missed_the_maintenance(const Mutations& mutations) {
  DirectedCluster cluster(mutations, 3, 1);
  cluster.sim.isolate(n2);
  cluster.maintain_network(20s);
  cluster.sim.heal_all();
  cluster.sim.isolate(n1);
  cluster.sim.isolate(n4);
  cluster.await([&] { return cluster.leads(n2); }, 3s, "host 2 leads");
  cluster.sim.run_for(25s);
  return cluster.done();
}

// A heartbeat with an extension reaches host 4 after it has acknowledged the end.
Failures extension_arrives_after_the_end(const Mutations& mutations) {
  DirectedCluster cluster(mutations, 3, 1);
  cluster.maintain_network(20s);
  cluster.sim.intercept = [](HostId, HostId to, const Message& message) {
    return to == n4 && is<Heartbeat>(message) ? Fate{false, Duration{1500ms}} : Fate{};
  };
  cluster.sim.run_for(150ms);
  cluster.sim.intercept = nullptr;
  cluster.maintain_network(0s);
  cluster.sim.isolate(n4);  // The heartbeat is already in flight.
  cluster.sim.run_for(5s);
  return cluster.done();
}

// Host 4 returns, and the leader dies before the write that lists the host reaches another voter.
Failures host_returns_during_the_maintenance(const Mutations& mutations) {
  DirectedCluster cluster(mutations, 3, 1);
  cluster.sim.isolate(n4);
  cluster.sim.run_for(3s);
  cluster.maintain_network(20s);
  cluster.sim.heal_all();
  cluster.sim.intercept = [](HostId from, HostId, const Message& message) {
    return from == n1 && is<Store>(message) ? Fate{true, {}} : Fate{};
  };
  cluster.sim.run_for(1s);
  cluster.sim.isolate(n4);
  cluster.sim.power_off(n1);
  cluster.sim.run_for(25s);
  return cluster.done();
}

// Host 4 misses the early end of the maintenance, and then the leader dies.
Failures host_misses_the_end(const Mutations& mutations) {
  DirectedCluster cluster(mutations, 3, 1);
  cluster.maintain_network(20s);
  cluster.sim.isolate(n4);
  cluster.maintain_network(0s);
  cluster.sim.power_off(n1);
  cluster.sim.run_for(25s);
  return cluster.done();
}

}  // namespace cierzo::simulation
