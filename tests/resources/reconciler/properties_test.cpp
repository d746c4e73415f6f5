// The properties of every plan, after random events. Starts are checked against the fake cluster's
// true state, which includes the hosts that the planner cannot see.
#include <gtest/gtest.h>
#include <rapidcheck.h>

#include <algorithm>

#include "monitor/status/status.hpp"
#include "resources/model/restart_policy.hpp"
#include "resources/model/state_index.hpp"
#include "resources/reconciler/plan.hpp"
#include "tests/resources/reconciler/fake_cluster.hpp"

namespace cierzo::test::properties_test {
namespace {

constexpr int host_count = 4;
const char* const host_names[host_count] = {"node1", "node2", "node3", "node4"};
const char* const instance_names[] = {"shop-database-1", "shop-server-1",   "shop-server-2",
                                      "shop-server-3",   "shop-balancer-1", "vms-vm-1",
                                      "vms-vm-2"};

std::shared_ptr<const Resource> make(const Type& type, const std::string& name, Ensure ensure,
                                     const std::map<std::string, int>& roles, int network,
                                     OnIsolation on_isolation) {
  Resource resource;
  resource.name.value = name;
  resource.type = type.name;
  resource.ensure = ensure;
  resource.on_isolation = on_isolation;
  resource.priority = name == "vms" ? 1 : 0;  // Differs from the order of the names.
  int last = 1;
  for (const auto& [role, count] : roles) {
    for (int i = 1; i <= count; ++i) {
      resource.roles[RoleName{role}].slots.push_back(
          {"10.0." + std::to_string(network) + "." + std::to_string(last++), "vm.qcow2", i});
    }
  }
  return std::make_shared<const Resource>(resource);
}

std::string printed(const ClusterState& cluster, const Plan& plan) {
  std::string text;
  for (const Action& action : plan.actions) {
    text += to_string(action, std::to_string(action.on.value)) + "\n";
  }
  for (const Blocked& blocked : plan.blocked) {
    text += blocked.instance.value + " " + blocked.reason.text + "\n";
  }
  for (const ResourceStatus& resource : status(cluster, plan)) {
    text += to_string(resource.state);
    for (const InstanceStatus& i : resource.instances) {
      text += " " + to_string(i.state) + " " + i.reason.text;
    }
  }
  return text;
}

class Chaos {
 public:
  Chaos() {
    for (const char* name : host_names) fake.add_host(name, 16384, 16);
    declare(0, 0);
  }

  // Applies one event. The number selects its kind and its target.
  void happen(std::uint32_t what) {
    HostView& host = fake.host(host_names[what / 16 % host_count]);
    const std::uint32_t which = what / 64;
    switch (what % 16) {
      case 0:
        set_state(host, HostState::unreachable, false);
        break;
      case 1:
        set_state(host, HostState::lost, which % 2 == 0);
        break;
      case 2:
        set_state(host, HostState::online, false);
        break;
      case 3:
        set_state(host, HostState::stopped, false);
        break;
      case 4:
        host.hypervisor_answers = which % 2 == 0;
        break;
      case 5:
        host.inventory_known = which % 2 == 0;
        break;
      case 6:
        die(host, which, false);
        break;
      case 7:
        die(host, which, true);
        break;
      case 8:
        reboot(host, which);
        break;
      case 9:
        toggle(fake.unhealthy, {"shop-server-1", "server"});
        break;
      case 10:
        toggle(fake.broken_starts, {"shop-database-1", host.name});
        break;
      case 11:
        fake.now += std::chrono::seconds(which % 30);
        break;
      case 12:
        declare(which, what / 16);
        break;
      case 13:
        send();
        break;
      case 14:
        arrive();
        break;
      default:
        drain(host, which);
        break;
    }
  }

  // No start may be unsafe, whatever the planner has seen.
  // (rule 14: lost and stopped hosts; rule 15: inherited host leases; rule 18: unknown is not down)
  void check_plan() const {
    const ClusterState cluster = fake.cluster();
    const Plan made = plan(cluster);
    std::set<InstanceName> once;
    std::map<std::uint32_t, int> commands;
    for (const InFlight& command : cluster.in_flight) ++commands[command.action.on.value];
    for (const Action& action : made.actions) {
      RC_ASSERT(once.insert(action.instance).second);
      RC_ASSERT(++commands[action.on.value] <= actions_per_host_max);
      const HostView& host = cluster.hosts[action.on.value - 1];
      RC_ASSERT(host.state == HostState::online && host.inventory_known && host.hypervisor_answers);
      for (const InFlight& command : cluster.in_flight) {
        const HostView& on = cluster.hosts[command.action.on.value - 1];
        RC_ASSERT(on.state == HostState::lost || command.action.instance != action.instance);
      }
      if (std::holds_alternative<StartVm>(action.work) ||
          std::holds_alternative<Resume>(action.work)) {
        check_alone(action, cluster);
      }
      // A drained host starts only instances whose disk it has.
      const auto* start = std::get_if<StartVm>(&action.work);
      const Observed* disk = fake.find(action.instance.value, host.id);
      RC_ASSERT(!start || host.drain == HostDrain::no || (disk && disk->has_local_disk));
    }
    // The plan must not depend on the order of the hosts' reports.
    ClusterState other = cluster;
    std::reverse(other.observed.begin(), other.observed.end());
    const Plan again = plan(other);
    RC_ASSERT(printed(cluster, made) == printed(other, again));
    RC_ASSERT(printed(cluster, plan(cluster)) == printed(cluster, made));
  }

  // After all faults have ended, the plans converge and each instance runs exactly once.
  void check_end() {
    for (const char* name : host_names) {
      HostView& host = fake.host(name);
      set_state(host, HostState::online, false);
      host.hypervisor_answers = host.inventory_known = true;
    }
    fake.unhealthy.clear();
    fake.broken_starts.clear();
    fake.heal();
    arrive();
    Plan made;
    for (int round = 0; round < 100; ++round) {
      check_plan();
      made = plan(fake.cluster());
      if (made.actions.empty() && !made.requeue_at) break;
      for (const Action& action : made.actions) fake.perform(action);
      fake.store(made);
      fake.now += std::chrono::minutes(6);  // Longer than any backoff.
    }
    const ClusterState cluster = fake.cluster();
    RC_ASSERT(printed(cluster, made).find("failed") == std::string::npos);
    RC_ASSERT(made.actions.empty());
    for (const DesiredResource& desired : cluster.desired) {
      for (const Instance& instance : desired.instances) {
        const int wanted = desired.resource->ensure == Ensure::running ? 1 : 0;
        RC_ASSERT(copies_of(cluster, instance.name) == wanted);
      }
    }
    for (const Observed& seen : cluster.observed) RC_ASSERT(declared(cluster, seen.name));
    // The other hosts have capacity for every VM that can be evacuated.
    for (const Leaving& leaving : made.leaving) {
      RC_ASSERT(leaving.state == Leaving::State::blocked);
      RC_ASSERT(cluster.hosts[leaving.host.value - 1].drain == HostDrain::keep_disks);
    }
  }

 private:
  static int copies_of(const ClusterState& cluster, const InstanceName& name) {
    int copies = 0;
    for (const Observed& seen : cluster.observed) {
      copies += seen.name == name && seen.presence == Presence::present ? 1 : 0;
    }
    return copies;
  }

  static bool declared(const ClusterState& cluster, const InstanceName& name) {
    for (const DesiredResource& desired : cluster.desired) {
      for (const Instance& instance : desired.instances) {
        if (instance.name == name) return true;
      }
    }
    return false;
  }

  // No other VM may run. Hidden VMs count, and so do those that keep running on a lost host.
  void check_alone(const Action& action, const ClusterState& cluster) const {
    for (const HostView& host : cluster.hosts) {
      const Observed* copy = fake.find(action.instance.value, host.id);
      if (!copy) continue;
      // A stopped host will return with its disk.
      RC_ASSERT(host.state != HostState::stopped || !copy->has_local_disk);
      if (copy->presence != Presence::present) continue;
      if (host.id == action.on && std::holds_alternative<Resume>(action.work)) continue;
      const bool runs_on =
          copy->on_isolation == OnIsolation::ignore && host.fencing_status != FencingStatus::proven;
      RC_ASSERT(host.state == HostState::lost && !(runs_on && host.inventory_known));
    }
  }

  void set_state(HostView& host, HostState state, bool proven) {
    if (host.state == HostState::lost && state != HostState::lost) {
      for (Observed* copy : on(host)) copy->run = RunState::paused;  // The guard pauses them.
    }
    // A stopped host is never lost by timeout.
    if (host.state == HostState::stopped && state == HostState::lost) return;
    if (state == HostState::lost || state == HostState::stopped) drop_commands(host);
    host.state = state;
    host.fencing_status = proven ? FencingStatus::proven : FencingStatus::lease_expired;
    host.instances_at_stop.clear();
    if (state != HostState::stopped) return;
    for (const char* name : instance_names) {
      const Observed* copy = fake.find(name, host.id);
      if (copy && (copy->presence == Presence::present || copy->has_local_disk)) {
        host.instances_at_stop.insert(copy->name);
      }
    }
  }

  std::vector<Observed*> on(const HostView& host) {
    std::vector<Observed*> all;
    for (const char* name : instance_names) {
      const Observed* found = fake.find(name, host.id);
      if (found && found->presence == Presence::present) all.push_back(&fake.copy(name, host.name));
    }
    return all;
  }

  void drop_commands(const HostView& host) {
    std::erase_if(fake.in_flight, [&](const InFlight& c) { return c.action.on == host.id; });
  }

  void die(HostView& host, std::uint32_t which, bool listed) {
    const auto all = on(host);
    if (all.empty() || host.state == HostState::lost) return;
    Observed& copy = *all[which % all.size()];
    if (listed)
      copy.run = RunState::crashed;
    else
      copy.presence = Presence::absent;
  }

  void reboot(HostView& host, std::uint32_t which) {
    const auto all = on(host);
    if (!all.empty()) fake.reboot_guest(*all[which % all.size()]);
  }

  // At most one host at a time.
  void drain(HostView& host, std::uint32_t which) {
    for (const char* name : host_names) fake.host(name).drain = HostDrain::no;
    if (which % 3 != 0) host.drain = which % 3 == 1 ? HostDrain::all : HostDrain::keep_disks;
  }

  template <class T>
  static void toggle(std::set<T>& set, const T& key) {
    if (!set.insert(key).second) set.erase(key);
  }

  void declare(std::uint32_t which, std::uint32_t other) {
    const Ensure ensures[] = {Ensure::running, Ensure::running, Ensure::stopped, Ensure::absent};
    fake.declare(
        make(*shop_type(), "shop", ensures[which % 4],
             {{"database", 1}, {"server", 1 + static_cast<int>(which / 4 % 3)}, {"balancer", 1}}, 1,
             OnIsolation::pause),
        shop_type());
    if (other % 3 == 2) {
      fake.forget("vms");
    } else {
      fake.declare(make(*plain_type(), "vms", Ensure::running,
                        {{"vm", 1 + static_cast<int>(other % 2)}}, 2, OnIsolation::ignore),
                   plain_type());
    }
  }

  void send() {
    const Plan made = plan(fake.cluster());
    fake.store(made);
    for (const Action& action : made.actions) {
      fake.in_flight.push_back({action, {{1, HostId{1}}, ++commands_}});
    }
  }

  // Commands run in the order of sending. An unreachable host runs them late.
  void arrive() {
    for (const InFlight& command : fake.in_flight) fake.perform(command.action);
    fake.in_flight.clear();
  }

  FakeCluster fake;
  std::uint64_t commands_ = 0;
};

TEST(PlanProperties, HoldAfterRandomEvents) {
  EXPECT_TRUE(rc::check([](const std::vector<std::uint32_t>& events) {
    Chaos chaos;
    for (const std::uint32_t event : events) {
      chaos.happen(event);
      chaos.check_plan();
    }
    chaos.check_end();
  }));
}

// The status shows one VM of a surplus instance, and a returning host can add a second one.
TEST(PlanProperties, TheVmThatMayRunIsTheNewestInEveryOrderOfReports) {
  FakeCluster fake;
  for (const char* name : host_names) fake.add_host(name, 16384, 16);
  ClusterState cluster = fake.cluster();
  const InstanceName name{"vms-vm-1"};
  for (const auto& [host, term] : {std::pair(1U, 1U), {2U, 2U}, {3U, 2U}}) {
    Observed& vm = cluster.observed.emplace_back();
    vm.name = name;
    vm.host = HostId{host};
    vm.presence = Presence::present;
    vm.incarnation = {{term, HostId{1}}, 1};
  }
  do {
    EXPECT_EQ(StateIndex(cluster).may_run(name)->host.value, 2U);
  } while (std::ranges::next_permutation(cluster.observed, {}, &Observed::host).found);
}

// A full cluster in which instances wait for capacity. Each resource has three VMs, and not all
// fit. The hosts' reserved memory has grown since the VMs were started.
class FullCluster {
 public:
  FullCluster() {
    for (const char* name : {"host1", "host2"}) cluster_.add_host(name, 4096, 32);
    for (int i = 0; i < 4; ++i) {
      Resource resource = *make(*plain_type(), "kind" + std::to_string(i), Ensure::running,
                                {{"vm", 3}}, i, OnIsolation::pause);
      if (i % 2 == 1) resource.disk = Disk::shared;
      cluster_.declare(std::make_shared<const Resource>(std::move(resource)), plain_type());
    }
    converge();
    for (const char* name : {"host1", "host2"}) {
      HostView& host = cluster_.host(name);
      host.capacity.memory_reserved_kib = 1024 * 1024;
      host.capacity.memory_total_kib = host.capacity.memory_free_kib =
          3 * host.capacity.memory_reserved_kib;
    }
  }

  std::set<std::string> running() {
    std::set<std::string> all;
    for (const Observed& seen : cluster_.cluster().observed) {
      if (seen.presence == Presence::present) all.insert(seen.name.value);
    }
    return all;
  }

  void happen(std::uint32_t what) {
    const std::set<std::string> all = running();
    if (what % 4 == 0 && !all.empty()) {
      const std::string name = *std::next(all.begin(), what / 4 % all.size());
      for (const char* host : {"host1", "host2"}) {
        Observed& copy = cluster_.copy(name, host);
        if (copy.presence == Presence::present) copy.presence = Presence::absent;
      }
    } else if (what % 4 == 1 && cluster_.in_flight.empty()) {
      for (const Action& action : plan(cluster_.cluster()).actions) {
        cluster_.in_flight.push_back({action, {{1, HostId{1}}, ++commands_}});
      }
    } else if (what % 4 == 2) {
      arrive();
    } else {
      cluster_.now += std::chrono::seconds(what / 4 % 30);
    }
  }

  void converge() {
    arrive();
    for (int round = 0; round < 50; ++round) {
      for (const Action& action : plan(cluster_.cluster()).actions) cluster_.perform(action);
    }
  }

 private:
  void arrive() {
    for (const InFlight& command : cluster_.in_flight) cluster_.perform(command.action);
    cluster_.in_flight.clear();
  }

  FakeCluster cluster_;
  std::uint64_t commands_ = 0;
};

TEST(PlanProperties, VmsRestartInAFullCluster) {
  EXPECT_TRUE(rc::check([](const std::vector<std::uint32_t>& events) {
    FullCluster fake;
    const std::set<std::string> before = fake.running();
    RC_ASSERT(before.size() == 8U);
    for (const std::uint32_t event : events) fake.happen(event);
    fake.converge();
    RC_ASSERT(fake.running() == before);
  }));
}

}  // namespace
}  // namespace cierzo::test::properties_test
