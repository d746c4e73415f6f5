// One schedule or more for each clause of rule 25.
#include <algorithm>

#include "agent/proto/json.hpp"
#include "tests/simulation/cluster/directed.hpp"
#include "tests/simulation/cluster/simulator.hpp"
#include "tests/support/api_messages.hpp"
#include "tests/support/drivers/replication.hpp"

namespace cierzo::simulation {
namespace {

using namespace std::chrono_literals;
using Violations = std::vector<std::string>;

const InstanceName vault{"vault-data-1"};

// Three hosts and one VM, whose disk is in sync. Node 1 leads, and has neither copy at first.
struct ReplicatedVault {
  explicit ReplicatedVault(const RulesOff& off, const std::string& pool = "node2, node3, node1",
                           const std::string& fields = {})
      : cluster(options(off)) {
    await([this] { return cluster.leader().has_value(); }, "a leader");
    (void)cluster.apply(HostId{1}, "generic:\n  vault:\n    ensure: running\n    pool: [" + pool +
                                       "]\n    data: {ip: 10.7.0.10, image: mini.qcow2, "
                                       "stateful: true, disk: replicated" +
                                       fields + "}\n");
    await_state(ReplicationState::in_sync);
    primary = record().host;
    replica = record().replication.replica;
  }

  static ClusterOptions options(const RulesOff& off) {
    ClusterOptions made;
    made.skewed_clocks = false;
    made.mutations = off.agent;
    made.replicates = made.migrates = true;
    made.checks_replicas = false;  // Each schedule goes on until a VM really misses a write.
    return made;
  }
  [[nodiscard]] DiskRecord record() const {
    return cluster.disk_record(vault).value_or(DiskRecord{});
  }
  // Stops within 2 ms of the event, before anything else can follow from it.
  void await(const std::function<bool()>& condition, const std::string& what) {
    for (const Time give_up = cluster.now() + 40s; !condition(); cluster.run_for(2ms)) {
      if (cluster.now() < give_up) continue;
      return cluster.checker().fail(cluster.now(), "setup: timed out waiting for: " + what);
    }
  }
  void await_state(ReplicationState state) {
    await([&] { return record().replication.state == state; }, std::string(to_string(state)));
  }
  void await_write() {
    const std::size_t before = cluster.data().writes(vault);
    await([&] { return cluster.data().writes(vault) > before; }, "a write");
  }
  // The host stays off for long enough that any replica would be promoted.
  Violations lose(HostId host) {
    cluster.inject(fault::PowerCut{host});
    cluster.run_for(10s);
    return cluster.checker().failures();
  }

  Simulator cluster;
  HostId primary, replica;
};

Violations primary_is_lost_during_a_copy(const RulesOff& off) {
  ReplicatedVault it(off);
  it.cluster.inject(fault::BreakLinks{it.primary});
  it.await_state(ReplicationState::syncing);
  it.cluster.run_for(1s);
  return it.lose(it.primary);
}

// The primary is cut off before it can report that its new VM has no replica.
Violations primary_is_lost_after_a_restart(const RulesOff& off) {
  ReplicatedVault it(off);
  it.cluster.inject(fault::CrashGuest{vault});
  it.await_write();
  return it.lose(it.primary);
}

Violations server_dies_before_a_flush(const RulesOff& off) {
  ReplicatedVault it(off);
  it.await_write();
  it.cluster.inject(fault::KillReplicaServers{it.replica});
  it.await_write();
  return it.lose(it.primary);
}

// The old VM runs for an instant before its guard pauses it.
Violations former_primary_thaws(const RulesOff& off) {
  ReplicatedVault it(off);
  it.cluster.inject(fault::FreezeHost{it.primary});
  it.cluster.run_for(10s);
  it.cluster.inject(fault::ThawHost{it.primary});
  it.cluster.run_for(5s);
  return it.cluster.checker().failures();
}

Violations replica_returns_to_the_same_host(const RulesOff& off) {
  ReplicatedVault it(off, "node2, node3");
  it.await_write();
  it.cluster.inject(fault::BreakLinks{it.primary});
  it.await_state(ReplicationState::syncing);
  it.await_state(ReplicationState::in_sync);
  return it.lose(it.primary);
}

// The replica's host is cut off with a catalog that says `in_sync`, and is the only one to survive.
Violations recovered_from_an_old_catalog(const RulesOff& off) {
  ReplicatedVault it(off);
  it.cluster.run_for(1s);
  it.cluster.inject(fault::Isolate{it.replica});
  it.await_state(ReplicationState::syncing);
  it.await_write();
  api::RecoverRequest request;
  for (const HostId host : {HostId{1}, it.primary}) {
    it.cluster.inject(fault::PowerCut{host});
    request.add_lost(node_name(host));
  }
  it.cluster.run_for(10s);
  const auto reply =
      it.cluster.request(it.replica, "POST", "/v1/cluster/recover", api::to_json(request));
  it.await([&] { return reply->has_value() && (*reply)->status == 200; }, "the recovery");
  it.cluster.run_for(20s);
  return it.cluster.checker().failures();
}

// The guest has not flushed since the attach.
Violations both_hosts_lose_power(const RulesOff& off) {
  ReplicatedVault it(off);
  it.cluster.inject(fault::PowerCut{it.replica});
  it.cluster.inject(fault::Boot{it.replica});
  return it.lose(it.primary);
}

Violations primary_with_a_volume_is_lost(const RulesOff& off) {
  ReplicatedVault it(off, "node2, node3", ", volumes: {logs: {size: 1G, mount: /var/log}}");
  it.cluster.run_for(5s);
  return it.lose(it.primary);
}

Violations disk_of_the_primary_fails(const RulesOff& off) {
  ReplicatedVault it(off);
  it.cluster.inject(fault::FailDisk{vault});
  const std::size_t before = it.cluster.data().writes(vault);
  it.cluster.run_for(20s);
  if (it.cluster.data().writes(vault) == before) {
    it.cluster.checker().fail(it.cluster.now(), "stall: the guest has not written for 20 s");
  }
  return it.cluster.checker().failures();
}

// The destination is lost before it can report that the VM runs there without a replica.
Violations destination_is_lost_after_a_migration(const RulesOff& off) {
  ReplicatedVault it(off);
  it.cluster.provider(it.replica).add_foreign_vm(1ULL << 40, 0);
  it.cluster.run_for(10s);
  const auto drain = test::make<api::DrainRequest>(node_name(it.primary), false, false, false);
  (void)it.cluster.request(HostId{1}, "POST", "/v1/hosts/drain", api::to_json(drain));
  const auto runs_there = [&] {
    const auto vms = it.cluster.hypervisor(HostId{1}).vms();
    return vms.contains(vault) && vms.at(vault).runs;
  };
  it.await(runs_there, "the migration");
  it.cluster.inject(fault::PowerCut{HostId{1}});
  it.cluster.inject(fault::PowerCut{it.replica});  // This ends the foreign VM.
  it.cluster.inject(fault::Boot{it.replica});
  it.cluster.run_for(20s);
  return it.cluster.checker().failures();
}

}  // namespace

std::vector<DirectedCluster> directed_replication() {
  return {
      {"25-1", "the primary is lost during a copy", "data", primary_is_lost_during_a_copy},
      {"25-2", "the primary is lost after a restart", "data", primary_is_lost_after_a_restart},
      {"25-3", "the primary is lost during a copy", "data", primary_is_lost_during_a_copy},
      {"25-4", "a server dies between a write and its flush", "data", server_dies_before_a_flush},
      {"25-4", "the former primary thaws", "data", former_primary_thaws},
      {"25-5", "a replica returns to the same host", "data", replica_returns_to_the_same_host},
      {"25-6", "recovery from an old catalog", "data", recovered_from_an_old_catalog},
      {"25-7", "both hosts lose power after the attach", "data", both_hosts_lose_power},
      {"25-7", "a primary with a volume is lost", "data", primary_with_a_volume_is_lost},
      {"25-8", "the primary's disk fails", "stall", disk_of_the_primary_fails},
      {"25-9", "the destination is lost after a migration", "data",
       destination_is_lost_after_a_migration},
  };
}

}  // namespace cierzo::simulation
