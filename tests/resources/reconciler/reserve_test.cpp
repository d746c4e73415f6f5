// The reserve for promotions, zones, and the moves that restore both. Each VM has 1 GiB.
#include <gtest/gtest.h>

#include "monitor/status/failover_capacity.hpp"
#include "resources/reconciler/forecast/host_loss.hpp"
#include "resources/reconciler/rebalance.hpp"
#include "resources/scheduler/placement.hpp"
#include "tests/resources/read.hpp"
#include "tests/resources/reconciler/fake_cluster.hpp"

namespace cierzo::test::reserve_test {
namespace {

using Counts = std::vector<int>;

class Reserve : public testing::Test {
 protected:
  // Each letter is the zone of one host, and '-' is none.
  void add_hosts(const std::string& zones, std::uint64_t gib) {
    for (const char zone : zones) {
      HostView& host = fake.add_host("node" + std::to_string(++hosts), gib * 1024, 64);
      if (zone != '-') host.zone = zone;
      host.capabilities = {{Capability::replication, ""}, {Capability::live_migration, ""}};
      host.contents["vm.qcow2"] = {{{ImagePart::disk, 1 << 20, "same"}}, {}, 0644, {}};
    }
  }
  void declare(int count, const std::string& role, const std::string& pool = {}) {
    const std::string number = std::to_string(++resources), net = "10.0." + number + ".";
    const Read read = read_manifest("generic: {r" + number + ": {ensure: running, " +
                                        (pool.empty() ? "" : "pool: [" + pool + "], ") +
                                        "vm: {image: vm.qcow2, ips: " + net + "1-" + net +
                                        std::to_string(count) + ", " + role + "}}}",
                                    "r.yaml");
    ASSERT_TRUE(read.resource) << testing::PrintToString(read.messages);
    fake.declare(std::make_shared<Resource>(*read.resource),
                 std::make_shared<Type>(*read.own_type));
  }
  // Returns the number of running VMs on each host afterward.
  Counts converge() {
    starts = 0;
    bool is_done = false;
    for (int round = 0; round < 200 && !is_done; ++round) {
      const Plan made = plan(fake.cluster());
      for (const Action& action : made.actions) {
        fake.perform(action);
        starts += std::holds_alternative<StartVm>(action.work);
      }
      fake.store(made);
      is_done = made.actions.empty() && made.disk_records.empty();
    }
    EXPECT_TRUE(is_done);
    Counts vms(hosts);
    for (const Observed& seen : fake.cluster().observed)
      vms[seen.host.value - 1] += seen.presence == Presence::present;
    return vms;
  }
  Counts replicas() const {
    Counts found(hosts);
    for (const auto& [name, record] : fake.disk_records) {
      for (const RecordedReplica& replica : record.replication.replicas)
        found[replica.host.value - 1] += replica.in_sync;
    }
    return found;
  }
  std::string warning() const { return missing_failover_capacity(fake.cluster()).text; }
  std::vector<LossEffect> predict(const std::set<HostId>& lost) const {
    return LossForecast(fake.cluster()).predict(lost);
  }
  void fill_three_hosts() {
    add_hosts("---", 6);
    declare(12, replicated);
    ASSERT_EQ(converge(), (Counts{4, 4, 4}));
    ASSERT_EQ(replicas(), (Counts{4, 4, 4}));
  }

  const std::string replicated = "stateful: true, disk_mode: replicated",
                    stateless = "stateful: false";
  FakeCluster fake;
  std::size_t hosts = 0;
  int resources = 0, starts = 0;
};

TEST_F(Reserve, covers_the_worst_hosts_or_zone_and_every_standby) {
  add_hosts("aaabb-", 1);
  const std::vector<HostView> all = fake.cluster().hosts;
  const auto reserve_for = [&](int losses) {
    PromotionReserve reserve(all[0], losses);
    const Footprint sizes[] = {{5, 1}, {6, 1}, {3, 1}, {4, 1}, {1, 9}};
    for (std::size_t i = 0; i < 5; ++i) reserve.add({&all[i + 1], sizes[i]});
    reserve.add({&all[5], {100, 0}, true});
    reserve.update();
    return reserve;
  };
  EXPECT_EQ(reserve_for(1).total().memory_kib, 107U) << "zone b, and not its own zone";
  EXPECT_EQ(reserve_for(1).total().cpus, 9);
  EXPECT_EQ(reserve_for(2).total().memory_kib, 111U);
  EXPECT_EQ(reserve_for(2).needed_after_loss_of(all[2]).memory_kib, 11U);
  EXPECT_EQ(reserve_for(2).needed_after_loss_of(all[5]).memory_kib, 7U);
}

TEST_F(Reserve, each_assumed_loss_begins_with_the_real_cluster) {
  add_hosts("---", 6);
  declare(6, stateless);
  declare(6, replicated);
  ASSERT_EQ(converge(), (Counts{4, 4, 4}));
  LossForecast forecast(fake.cluster());
  std::map<LossEffect::Kind, int> counts;
  for (const std::uint32_t host : {1U, 2U, 3U}) {
    for (const LossEffect& effect : forecast.predict({HostId{host}})) ++counts[effect.kind];
  }
  EXPECT_EQ(counts[LossEffect::Kind::replace], 6);
  EXPECT_EQ(counts[LossEffect::Kind::restart], 6);
  EXPECT_EQ(counts[LossEffect::Kind::degraded], 6);
}

TEST_F(Reserve, single_replicated_vms_of_a_new_image_are_spread) {
  add_hosts("---", 16);
  for (const char* name : {"node2", "node3"}) {
    fake.host(name).images.clear();
    fake.host(name).contents.clear();
  }
  for (int i = 0; i < 6; ++i) declare(1, replicated);
  EXPECT_EQ(converge(), (Counts{2, 2, 2}));
}

TEST_F(Reserve, is_kept_from_new_vms_and_suffices_for_a_failover) {
  fill_three_hosts();
  EXPECT_EQ(warning(), "");
  declare(1, stateless);
  EXPECT_EQ(converge(), (Counts{4, 4, 4}));
  fake.forget("r2");
  fake.host("node1").state = HostState::lost;
  EXPECT_EQ(converge(), (Counts{0, 6, 6}));
}

TEST_F(Reserve, lets_a_full_cluster_drain_a_host_without_a_restart) {
  fill_three_hosts();
  fake.host("node1").set_drain({HostDrain::all, true});
  EXPECT_EQ(converge(), (Counts{0, 6, 6}));
  EXPECT_EQ(starts, 0);
}

TEST_F(Reserve, a_balancer_comes_before_a_second_server_at_first_and_in_a_failover) {
  const Read read = read_manifest(R"(
generic:
  shop:
    ensure: running
    server: {image: vm.qcow2, ips: 10.0.0.1-2, stateful: false, start: go, allow_partial: true}
    balancer: {image: vm.qcow2, ip: 10.0.0.9, stateful: false, start: go, after: [server]}
)",
                                  "r.yaml");
  ASSERT_TRUE(read.resource) << testing::PrintToString(read.messages);
  add_hosts("-", 2);
  fake.declare(std::make_shared<Resource>(*read.resource), std::make_shared<Type>(*read.own_type));
  ASSERT_EQ(converge(), Counts{2});
  ASSERT_NE(fake.find("shop-balancer-1", HostId{1}), nullptr);

  add_hosts("--", 1);
  ASSERT_EQ(converge(), (Counts{2, 1, 0}));
  EXPECT_NE(warning().find("(shop-server-1)"), std::string::npos) << warning();
  EXPECT_EQ(predict({HostId{1}}).at(0).to, "node3") << "the balancer";
  fake.host("node1").state = HostState::lost;
  EXPECT_EQ(converge(), (Counts{0, 1, 1}));
  EXPECT_NE(fake.find("shop-balancer-1", HostId{3}), nullptr);
}

TEST_F(Reserve, no_two_copies_are_on_one_file_server) {
  add_hosts("--", 8);
  for (const char* name : {"node1", "node2"})
    fake.host(name).capacity.classes = {{.file_server = "nas"}};
  declare(1, replicated);
  ASSERT_EQ(converge(), (Counts{1, 0}));
  EXPECT_EQ(replicas(), (Counts{0, 0}));
  fake.host("node2").capacity.classes = {{.file_server = "another"}};
  converge();
  EXPECT_EQ(replicas(), (Counts{0, 1}));
}

TEST_F(Reserve, a_replica_stays_in_its_zone_if_every_sync_to_the_other_fails) {
  add_hosts("abba", 2);
  declare(1, replicated);
  for (int round = 0; round < 100; ++round) {
    const Plan made = plan(fake.cluster());
    for (const Action& action : made.actions) fake.perform(action);
    fake.store(made);
    for (const auto& [name, record] : fake.disk_records) {
      const auto& recorded = record.replication.replicas;
      if (recorded.empty() || recorded.back().host == HostId{4}) continue;
      Observed& vm = fake.copy(name.value, "node1");
      for (ReplicaLink& link : vm.primary.links) {
        vm.replication.count += link.state != ReplicaLink::State::failed;
        link.state = ReplicaLink::State::failed;
        link.error = "large packets do not pass";
      }
    }
  }
  EXPECT_EQ(replicas(), (Counts{0, 0, 0, 1}));
}

TEST_F(Reserve, a_replica_leaves_a_host_that_could_not_start_its_vm) {
  add_hosts("--", 2);
  declare(1, replicated);
  ASSERT_EQ(converge(), (Counts{1, 0}));
  fake.host("node2").lacks_kvm = true;
  converge();
  EXPECT_EQ(replicas(), (Counts{0, 1})) << "it is still a copy of the data";
  add_hosts("-", 2);
  EXPECT_EQ(converge(), (Counts{1, 0, 0}));
  EXPECT_EQ(replicas(), (Counts{0, 0, 1}));
  EXPECT_EQ(starts, 0);
}

TEST_F(Reserve, yields_to_a_vm_that_is_down) {
  add_hosts("---", 1);
  declare(1, replicated, "node1, node2");
  declare(1, stateless);
  ASSERT_EQ(converge(), (Counts{1, 0, 1}));
  EXPECT_EQ(predict({HostId{3}}).at(0).to, "node2");
  fake.host("node3").state = HostState::lost;
  EXPECT_EQ(converge(), (Counts{1, 1, 0}));
  EXPECT_NE(warning(), "");
  add_hosts("-", 1);
  EXPECT_EQ(converge(), (Counts{1, 1, 0, 0}));
  EXPECT_EQ(replicas(), (Counts{0, 1, 0, 0})) << "the pool has no better host";
}

TEST_F(Reserve, is_restored_by_moving_no_more_replicas_than_needed) {
  fill_three_hosts();
  fake.host("node1").capacity.memory_free_kib -= 1 << 20;
  converge();
  EXPECT_EQ(replicas(), (Counts{4, 4, 4}));
  EXPECT_NE(warning(), "");
  add_hosts("-", 6);
  converge();
  EXPECT_EQ(replicas(), (Counts{4, 4, 4, 0})) << "another program may free that memory again";
  fake.host("node1").capacity.memory_total_kib -= 1 << 20;
  converge();
  EXPECT_EQ(replicas(), (Counts{2, 4, 4, 2}));
  EXPECT_EQ(warning(), "");
}

// A VM has failed over into the reserve of a 2 TiB disk on node2, and node3 is back.
class ReplicaMove : public Reserve {
 protected:
  void SetUp() override {
    add_hosts("---", 1);
    declare(1, replicated, "node1, node2, node3");
    declare(1, stateless);
    ASSERT_EQ(converge(), (Counts{1, 0, 1}));
    fake.host("node3").state = HostState::lost;
    ASSERT_EQ(converge(), (Counts{1, 1, 0}));
    fake.erase("r2-vm-1", "node3");
    fake.host("node3").state = HostState::online;
    fake.copy(name.value, "node1").primary.layout.used_bytes = 2 * tib;
    fake.copies_take_time = true;
  }
  bool moves_after(int minutes) {
    fake.now += std::chrono::minutes(minutes);
    converge();
    return fake.disk_records.at(name).replication.replicas.size() == 2;
  }

  static constexpr std::uint64_t tib = std::uint64_t{1} << 40;
  const InstanceName name{"r1-vm-1"};
};

TEST_F(ReplicaMove, waits_until_the_shortage_lasts_and_ends_with_it) {
  EXPECT_FALSE(moves_after(29));
  EXPECT_TRUE(moves_after(1));
  fake.forget("r2");
  EXPECT_FALSE(moves_after(1));
  EXPECT_EQ(replicas(), (Counts{0, 1, 0}));
}

TEST_F(ReplicaMove, survives_a_change_of_leader) {
  ASSERT_TRUE(moves_after(30));
  fake.host("node2").inventory_known = false;
  EXPECT_TRUE(moves_after(0));
}

TEST_F(ReplicaMove, is_not_held_up_by_a_snapshot) {
  HostView& host = fake.host("node2");
  host.snapshot_holders.push_back({name, host.replicas.at(0).generation});
  host.snapshot_holders.back().snapshots["id"] = {};
  EXPECT_TRUE(moves_after(30));
}

TEST_F(ReplicaMove, replaces_a_replica_that_lacks_a_snapshot) {
  fake.forget("r2");
  EXPECT_FALSE(moves_after(30));
  SnapshotHolder disk{name};
  disk.snapshots["0000000a"].volumes = {""};
  fake.host("node1").snapshot_holders.push_back(disk);
  EXPECT_TRUE(moves_after(0));
}

TEST_F(ReplicaMove, does_not_fill_the_new_host) {
  HostCapacity& capacity = fake.host("node3").capacity;
  capacity.disk_total_bytes = 10 * tib;
  capacity.disk_free_bytes = 5 * tib / 2;
  EXPECT_FALSE(moves_after(30));
  capacity.disk_free_bytes = 4 * tib;
  EXPECT_TRUE(moves_after(0));
}

class HugePages : public Reserve {
 protected:
  // Each VM has 2 GiB, and each host 1 GiB of ordinary memory.
  void declare_with_huge_pages(int count) {
    const Read read = read_manifest(
        "generic: {huge: {ensure: running, vm_mem: 2G, vm_domain: /huge.xml, vm: {image: vm.qcow2, "
        "ips: 10.0.9.1-10.0.9." +
            std::to_string(count) + "}}}",
        "r.yaml",
        {{"/huge.xml",
          "<domain type='kvm'><memoryBacking><hugepages/></memoryBacking><devices/></domain>"}});
    ASSERT_TRUE(read.resource) << testing::PrintToString(read.messages);
    fake.declare(std::make_shared<Resource>(*read.resource),
                 std::make_shared<Type>(*read.own_type));
  }
  void add_hosts_with_pools(const std::vector<std::uint64_t>& gib) {
    for (const std::uint64_t pool : gib) {
      add_hosts("-", 1);
      fake.host("node" + std::to_string(hosts)).capacity.huge_pages_free_kib = pool << 20;
    }
  }
  Counts planned_starts() {
    Counts found(hosts);
    for (const Action& action : plan(fake.cluster()).actions)
      found[action.on.value - 1] += std::holds_alternative<StartVm>(action.work);
    return found;
  }
};

TEST_F(HugePages, replace_ordinary_memory_until_they_are_taken) {
  add_hosts_with_pools({1, 5});
  declare_with_huge_pages(3);
  declare(2, "stateful: false");
  EXPECT_EQ(planned_starts(), (Counts{1, 3}));
}

TEST_F(HugePages, are_of_no_use_to_other_vms) {
  add_hosts_with_pools({8});
  declare(2, "stateful: false");
  EXPECT_EQ(planned_starts(), Counts{1});
}

TEST_F(Reserve, promotes_only_what_can_run_after_a_larger_failure) {
  add_hosts("-----", 1);
  declare(1, replicated, "node1, node3");
  declare(1, replicated, "node2, node3");
  converge();
  ASSERT_EQ(replicas(), (Counts{0, 0, 2, 0, 0}));
  fake.host("node1").state = fake.host("node2").state = HostState::lost;
  EXPECT_EQ(converge(), (Counts{0, 0, 1, 0, 0}));
  EXPECT_EQ(replicas(), (Counts{0, 0, 1, 0, 0})) << "the other VM can return to its own host";
}

TEST_F(Reserve, counts_the_memory_of_qemu) {
  add_hosts("-", 2);
  fake.host("node1").capacity.vm_overhead_kib = 64 * 1024;
  declare(2, stateless);
  EXPECT_EQ(plan(fake.cluster()).actions.size(), 1U);
}

using Spreading = Reserve;

TEST_F(Spreading, puts_a_role_and_its_replicas_into_other_zones) {
  add_hosts("aabb", 8);
  declare(2, replicated);
  const Counts vms = converge();
  EXPECT_EQ(vms[0] + vms[1], 1);
  for (const LossEffect& effect : predict({HostId{1}, HostId{2}}))
    EXPECT_NE(effect.kind, LossEffect::Kind::unavailable) << effect.reason;
}

TEST_F(Spreading, follows_zones_that_are_named_later) {
  add_hosts("---", 8);
  declare(2, stateless, "node1, node2, node3");
  declare(1, replicated, "node1, node2, node3");
  ASSERT_EQ(converge(), (Counts{2, 1, 0}));
  ASSERT_EQ(replicas(), (Counts{0, 1, 0}));
  fake.host("node1").zone = fake.host("node2").zone = "a";
  EXPECT_NE(warning().find("the loss of zone a"), std::string::npos) << warning();
  EXPECT_EQ(converge(), (Counts{2, 1, 0}));
  EXPECT_EQ(replicas(), (Counts{0, 0, 1}));
  EXPECT_EQ(warning(), "");
  EXPECT_EQ(rebalance(fake.cluster()).at(0).reason, "zone a runs 2 vm instances, node3 runs 0");
}

TEST_F(Spreading, lets_a_backup_end_before_the_next_step_of_a_move) {
  add_hosts("---", 8);
  declare(1, replicated, "node1, node2, node3");
  ASSERT_EQ(converge(), (Counts{1, 0, 0}));
  ASSERT_EQ(replicas(), (Counts{0, 1, 0}));
  fake.host("node1").zone = fake.host("node2").zone = "a";
  const Plan first = plan(fake.cluster());
  for (const Action& action : first.actions) fake.perform(action);
  fake.store(first);
  ASSERT_EQ(fake.disk_records.begin()->second.replication.replicas.size(), 2U);
  fake.backing_up = {ResourceName{"r1"}};
  converge();
  EXPECT_EQ(replicas(), (Counts{0, 1, 0}));
  fake.backing_up.clear();
  converge();
  EXPECT_EQ(replicas(), (Counts{0, 0, 1}));
}

TEST_F(Spreading, does_not_put_all_single_vms_on_the_host_of_a_new_image) {
  add_hosts("---", 8);
  for (const char* name : {"node2", "node3"}) {
    fake.host(name).images.clear();
    fake.host(name).contents.clear();
  }
  for (int i = 0; i < 6; ++i)
    declare(1, i % 2 == 0 ? stateless : "stateful: true, disk_mode: local");
  EXPECT_EQ(converge(), (Counts{2, 2, 2}));
}

}  // namespace
}  // namespace cierzo::test::reserve_test
