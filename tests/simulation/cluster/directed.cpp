#include "tests/simulation/cluster/directed.hpp"

#include <algorithm>
#include <array>
#include <cstdio>

#include "agent/cluster/catalog_view.hpp"
#include "agent/proto/json.hpp"
#include "tests/simulation/cluster/declared.hpp"
#include "tests/simulation/cluster/simulator.hpp"
#include "tests/support/api_messages.hpp"

namespace cierzo::simulation {
namespace {

using namespace std::chrono_literals;
using Failures = std::vector<std::string>;

const Declared shop{1, 6, false, true};  // Spread over the three hosts.
const Declared shared_shop{1, 6, true};
constexpr HostId node1{1}, node2{2}, node3{3}, node4{4}, node5{5};

// Three hosts on which the shop runs.
struct HealthyCluster {
  explicit HealthyCluster(const RulesOff& off) : HealthyCluster(options(off), manifest(shop)) {}
  // `full` names a host without free capacity.
  HealthyCluster(const ClusterOptions& options, const std::string& declared, HostId full = {})
      : cluster(options) {
    if (full != HostId{}) cluster.provider(full).add_foreign_vm(1ULL << 40, 1 << 20);
    await([this] { return cluster.leader().has_value(); }, "a leader");
    if (cluster.leader()) (void)cluster.apply(*cluster.leader(), declared);
    await([this] { return serves(); }, "convergence");
  }

  static ClusterOptions options(const RulesOff& off) {
    ClusterOptions made;
    made.skewed_clocks = false;
    made.guard_mutations = off.guard;
    made.mutations = off.agent;
    made.mass_failure_share = off.mass_failure_share;
    made.arrivals_wait = off.arrivals_wait;
    return made;
  }
  [[nodiscard]] bool serves() {
    std::size_t running = 0;
    for (std::uint32_t id = 1; id <= cluster.hosts(); ++id) {
      for (const auto& [name, copy] : cluster.hypervisor(HostId{id}).vms()) running += copy.runs;
    }
    return running == instances_of(shop).size() && cluster.open_plan().empty();
  }
  void await(const std::function<bool()>& condition, const std::string& what) {
    if (!cluster.run_until(condition, 60s))
      cluster.checker().fail(cluster.now(), "setup: timed out waiting for: " + what);
  }
  // Returns the VMs on node 3. A new incarnation shows that a VM was resumed.
  [[nodiscard]] std::map<InstanceName, FakeProvider::VmSnapshot> copies() const {
    return cluster.hypervisor(node3).vms();
  }

  Simulator cluster;
};

void part(Simulator& cluster, HostId one, HostId other) {
  cluster.inject(fault::Cut{one, other});
  cluster.inject(fault::Cut{other, one});
}

// Node 3 is cut off but keeps running.
Failures host_is_cut_off(const RulesOff& off) {
  HealthyCluster healthy(off);
  healthy.cluster.inject(fault::Isolate{node3});
  healthy.cluster.run_for(10s);
  return healthy.cluster.checker().failures();
}

// Node 3 is frozen for longer than its host lease. When it thaws, its agent may handle a heartbeat
// before its guard reads the clock. That depends on the instant, so a whole heartbeat interval is
// tried.
Failures host_thaws(const RulesOff& off) {
  for (Duration after = 8s; after < 8s + election::default_timing().heartbeat; after += 10ms) {
    HealthyCluster healthy(off);
    healthy.cluster.inject(fault::FreezeHost{node3});
    healthy.cluster.run_for(after);
    // A hung libvirtd keeps the leader from destroying the old VMs.
    healthy.cluster.inject(fault::HangHypervisor{node3, 5s});
    healthy.cluster.inject(fault::ThawHost{node3});
    healthy.cluster.run_for(10s);
    if (!healthy.cluster.checker().failures().empty()) return healthy.cluster.checker().failures();
  }
  return {};
}

// After a pause of all VMs, node 3 gets a resume command. It writes the new incarnation, and then
// its libvirtd hangs. The host is cut off, lost and replaced, and comes back. Only then does the
// guard get the resume request, which belongs to the earlier pause.
Failures late_request_to_continue(const RulesOff& off) {
  HealthyCluster healthy(off);
  healthy.cluster.inject(fault::Switch{});
  healthy.cluster.run_for(4s);
  const auto paused = healthy.copies();
  healthy.cluster.inject(fault::Heal{});
  const auto renewed = [&] {
    for (const auto& [name, copy] : healthy.copies()) {
      if (copy.incarnation != paused.at(name).incarnation) return true;
    }
    return false;
  };
  for (int ms = 0; ms < 5000 && !renewed(); ++ms) healthy.cluster.run_for(1ms);
  if (!renewed()) healthy.cluster.checker().fail(healthy.cluster.now(), "setup: not resumed");
  healthy.cluster.inject(fault::HangHypervisor{node3, 15s});
  healthy.cluster.inject(fault::Isolate{node3});
  healthy.cluster.run_for(8s);
  healthy.cluster.inject(fault::Heal{});
  healthy.cluster.run_for(15s);
  return healthy.cluster.checker().failures();
}

// Node 3's agent writes a deadline far in the future, and then hangs.
Failures deadline_far_ahead(const RulesOff& off) {
  HealthyCluster healthy(off);
  healthy.cluster.inject(fault::Freeze{node3});
  SimulatedGuard& guard = healthy.cluster.guard(node3);
  guard.set_deadline(guard.deadline() + 1min, Time{});
  healthy.cluster.run_for(15s);
  return healthy.cluster.checker().failures();
}

// During a start, node 3's agent writes a deadline that the guard rejects. It still registers the
// new process, and then hangs.
Failures started_under_a_deadline_far_ahead(const RulesOff& off) {
  ClusterOptions options = HealthyCluster::options(off);
  options.guard = {10us, 20us};
  options.hypervisor_call = {20ms, 20ms};
  HealthyCluster healthy(options, manifest(shop));
  const std::size_t before = healthy.copies().size();
  (void)healthy.cluster.apply(node1, manifest({2, 6, false, true}));
  for (int ms = 0; ms < 5000 && healthy.copies().size() == before; ++ms)
    healthy.cluster.run_for(1ms);
  if (healthy.copies().size() == before)
    healthy.cluster.checker().fail(healthy.cluster.now(), "setup: no start");
  part(healthy.cluster, node1, node3);  // No heartbeat corrects the deadline.
  SimulatedGuard& guard = healthy.cluster.guard(node3);
  guard.set_deadline(guard.deadline() + 1min, Time{});
  healthy.cluster.run_for(70ms);
  healthy.cluster.inject(fault::Freeze{node3});
  healthy.cluster.run_for(15s);
  return healthy.cluster.checker().failures();
}

// Node 3 is cut off until all its VMs are replaced, and then gets a new lease. A hung libvirtd
// keeps the leader from destroying the old VMs at once.
Failures replaced_host_comes_back(const RulesOff& off) {
  HealthyCluster healthy(off);
  healthy.cluster.inject(fault::Isolate{node3});
  healthy.cluster.run_for(8s);
  healthy.cluster.inject(fault::HangHypervisor{node3, 5s});
  healthy.cluster.inject(fault::Heal{});
  healthy.cluster.run_for(10s);
  return healthy.cluster.checker().failures();
}

// Node 3 is cut off, and its VMs have shared disks.
Failures shared_disks_are_cut_off(const RulesOff& off) {
  HealthyCluster healthy(HealthyCluster::options(off), manifest(shared_shop));
  healthy.cluster.inject(fault::Isolate{node3});
  healthy.cluster.run_for(25s);
  return healthy.cluster.checker().failures();
}

// Node 3 is frozen until other hosts use its shared disks. When it thaws, its agent renews the
// lease before its guard reads the clock.
Failures host_with_shared_disks_thaws(const RulesOff& off) {
  ClusterOptions options = HealthyCluster::options(off);
  options.timing = election::fast_timing();
  options.guard = {45ms, 49ms};
  HealthyCluster healthy(options, manifest(shared_shop));
  healthy.cluster.inject(fault::FreezeHost{node3});
  healthy.cluster.run_for(20s);
  healthy.cluster.inject(fault::HangHypervisor{node3, 5s});
  healthy.cluster.inject(fault::ThawHost{node3});
  healthy.cluster.run_for(10s);
  return healthy.cluster.checker().failures();
}

// Every command arrives twice, up to three seconds apart. Meanwhile, two starts fail on node 3 and
// succeed elsewhere.
Failures commands_arrive_twice(const RulesOff& off) {
  ClusterOptions options = HealthyCluster::options(off);
  options.duplication = 1;
  Simulator cluster(options);
  (void)cluster.run_until([&] { return cluster.leader().has_value(); }, 60s);
  cluster.inject(fault::FailStarts{node3, 2});
  if (cluster.leader()) (void)cluster.apply(*cluster.leader(), manifest(shop));
  cluster.run_for(20s);
  return cluster.checker().failures();
}

// Three of five hosts lose power at once. The remaining voters still have a quorum.
Failures most_hosts_lose_power(const RulesOff& off) {
  ClusterOptions options = HealthyCluster::options(off);
  options.hosts = 5;
  HealthyCluster healthy(options, manifest(shop));
  for (const std::uint32_t id : {3U, 4U, 5U}) healthy.cluster.inject(fault::PowerCut{HostId{id}});
  healthy.cluster.run_for(10s);
  return healthy.cluster.checker().failures();
}

// Node 3 is drained. Its first VM arrives on the target, but the connection breaks before node 3
// learns of it, so the VM keeps running on node 3.
Failures arrival_is_unacknowledged(const RulesOff& off, const Declared& declared) {
  ClusterOptions options = HealthyCluster::options(off);
  options.migrates = true;
  HealthyCluster healthy(options, manifest(declared));
  healthy.cluster.inject(fault::FailMigrations{node3, 1, true});
  api::DrainRequest drain;
  drain.set_host("node3");
  const auto reply = healthy.cluster.request(node1, "POST", "/v1/hosts/drain", api::to_json(drain));
  healthy.await([&] { return reply->has_value() && (*reply)->status == 200; }, "drained");
  healthy.await([&] { return healthy.copies().empty(); }, "empty");
  return healthy.cluster.checker().failures();
}

// Node 2 forwards a delete to the leader, node 1, and the message takes 20 s. The client gets
// "unknown outcome" and applies the resource again, which is acknowledged.
Failures forwarded_request_is_late(const RulesOff& off) {
  ClusterOptions options = HealthyCluster::options(off);
  options.takes_longer = [](const PeerMessage& message) {
    return std::holds_alternative<Forward>(message) ? Duration(20s) : Duration::zero();
  };
  HealthyCluster healthy(options, manifest(shop));
  const auto removed = healthy.cluster.request(node2, "DELETE", "/v1/resources/" + name_of(shop));
  const auto answered = [](const Simulator::Reply& reply, int status) {
    return reply->has_value() && (*reply)->status == status;
  };
  healthy.await([&] { return answered(removed, 504); }, "the reply 'unknown outcome'");
  const auto applied = healthy.cluster.apply(node1, manifest(shop));
  healthy.await([&] { return answered(applied, 200); }, "stored");
  healthy.cluster.promises().acknowledged(resource_key({name_of(shop)}));
  healthy.cluster.run_for(20s);
  return healthy.cluster.checker().failures();
}

// ---- Cluster recovery (rule 22: bootstrap and recovery)

// Cuts off the leader, node 1. Node 2, which has no capacity for VMs, then leads the other hosts
// and replaces node 1's VMs.
void part_from_node1(HealthyCluster& healthy) {
  for (std::uint32_t id = 2; id <= healthy.cluster.hosts(); ++id)
    part(healthy.cluster, node1, HostId{id});
  healthy.await([&] { return healthy.cluster.leader() == node2; }, "node 2 leads");
  healthy.cluster.run_for(10s);
}

// Runs a recovery on node 1. Returns the reply's status, or 0 on timeout.
int recover(HealthyCluster& healthy, const std::vector<std::string>& lost) {
  api::RecoverRequest request;
  api::append(*request.mutable_lost(), lost);
  const auto reply =
      healthy.cluster.request(node1, "POST", "/v1/cluster/recover", api::to_json(request));
  (void)healthy.cluster.run_until([&] { return reply->has_value(); }, 10s);
  return reply->has_value() ? (*reply)->status : 0;
}

void must_recover(HealthyCluster& healthy, const std::vector<std::string>& lost) {
  if (recover(healthy, lost) != 200)
    healthy.cluster.checker().fail(healthy.cluster.now(), "setup: not recovered");
}

// Node 3 follows node 2, and is not confirmed lost in the recovery.
Failures recovered_beside_a_leader(const RulesOff& off) {
  HealthyCluster healthy(HealthyCluster::options(off), manifest(shop), node2);
  part_from_node1(healthy);
  must_recover(healthy, {"node2"});
  healthy.cluster.run_for(20s);
  return healthy.cluster.checker().failures();
}

// The same with five hosts. The non-voter node 5 loses contact with node 2 for longer than a leader
// lease but less than a host lease, and then reaches only node 1.
Failures called_while_it_is_led(const RulesOff& off) {
  ClusterOptions options = HealthyCluster::options(off);
  options.hosts = 5;
  HealthyCluster healthy(options, manifest(shop), node2);
  part_from_node1(healthy);
  must_recover(healthy, {"node2"});
  part(healthy.cluster, node2, node5);
  part(healthy.cluster, node3, node5);
  healthy.cluster.run_for(800ms);
  healthy.cluster.inject(fault::Heal{});
  part(healthy.cluster, node3, node5);  // Or node 3 would take over. (rule 36: leader handover)
  for (const HostId host : {node2, node3, node4}) part(healthy.cluster, node1, host);
  part(healthy.cluster, node2, node5);
  healthy.cluster.run_for(20s);
  return healthy.cluster.checker().failures();
}

// The recovered node 1 reaches the others again and calls them. A change is stored. Then the
// leader, node 2, restarts, which leaves a moment without a leader.
Failures leader_restarts_while_called(const RulesOff& off) {
  HealthyCluster healthy(HealthyCluster::options(off), manifest(shop), node2);
  part_from_node1(healthy);
  must_recover(healthy, {"node2"});
  healthy.cluster.inject(fault::Heal{});
  healthy.cluster.run_for(5s);
  const Declared more{2, 4};
  const auto reply = healthy.cluster.apply(node2, manifest(more));
  healthy.await([&] { return reply->has_value() && (*reply)->status == 200; }, "stored");
  healthy.cluster.inject(fault::RestartAgent{node2, 5ms});
  healthy.cluster.run_for(20s);
  const auto status = healthy.cluster.request(node3, "GET", "/v1/status", "");
  healthy.await([&] { return status->has_value(); }, "answered");
  const auto view = api::from_json<api::StatusView>(status->value_or(api::ApiResponse{}).body);
  const auto* seen = std::get_if<api::StatusView>(&view);
  const bool is_there =
      seen != nullptr &&
      std::any_of(seen->resources().begin(), seen->resources().end(),
                  [&](const api::ResourceRow& row) { return row.name() == name_of(more); });
  if (!is_there)
    healthy.cluster.checker().fail(healthy.cluster.now(), "S3: node 3 lacks the stored resource");
  return healthy.cluster.checker().failures();
}

// Nodes 2 and 3 have a quorum and store a change. The recovery confirms neither as lost.
Failures recovered_without_need(const RulesOff& off) {
  HealthyCluster healthy(off);
  part_from_node1(healthy);
  const Declared more{2, 4};
  const auto reply = healthy.cluster.apply(node2, manifest(more));
  healthy.await([&] { return reply->has_value() && (*reply)->status == 200; }, "stored");
  healthy.cluster.promises().acknowledged(resource_key({name_of(more)}));
  (void)recover(healthy, {});
  healthy.cluster.run_for(5s);
  return healthy.cluster.checker().failures();
}

// Nodes 2 and 3 lose power, are confirmed lost, and boot together with their state.
Failures lost_hosts_come_back_together(const RulesOff& off) {
  HealthyCluster healthy(off);
  for (const HostId host : {node2, node3}) healthy.cluster.inject(fault::PowerCut{host});
  healthy.cluster.run_for(10s);
  must_recover(healthy, {"node2", "node3"});
  healthy.cluster.run_for(20s);
  for (const HostId host : {node2, node3}) healthy.cluster.inject(fault::Boot{host});
  healthy.cluster.run_for(20s);
  return healthy.cluster.checker().failures();
}

}  // namespace

std::optional<guard::Mutation> guard_mutation_named(std::string_view name) {
  constexpr std::array<std::string_view, static_cast<std::size_t>(guard::Mutation::count)> names = {
      "13-pause", "13-thaw", "13-generation", "13-beyond", "17-starting", "14-destroy"};
  const auto found = std::find(names.begin(), names.end(), name);
  if (found == names.end()) return std::nullopt;
  return static_cast<guard::Mutation>(found - names.begin());
}

RulesOff without_rule(const std::string& rule) {
  RulesOff off;
  if (const auto mutation = guard_mutation_named(rule)) {
    off.guard.set(static_cast<std::size_t>(*mutation));
  } else if (const auto other = election::mutation_named(rule)) {
    off.agent.set(static_cast<std::size_t>(*other));
  } else if (rule == "24") {
    off.arrivals_wait = false;
  } else {
    off.mass_failure_share = 1;
  }
  return off;
}

const std::vector<DirectedCluster>& directed_clusters() {
  static const std::vector<DirectedCluster> others = {
      {"10-late", "a forwarded request is late", "S3", forwarded_request_is_late},
      {"13-pause", "a host is cut off but keeps running", "S2", host_is_cut_off},
      {"13-thaw", "a whole host is frozen and thaws", "S2", host_thaws},
      {"13-generation", "a resume request is late", "S2", late_request_to_continue},
      {"13-beyond", "an agent writes a deadline far ahead, and hangs", "S2", deadline_far_ahead},
      {"14-destroy", "a host with shared disks is cut off", "shared disk",
       shared_disks_are_cut_off},
      {"14-destroy", "a host with shared disks is frozen and thaws", "shared disk",
       host_with_shared_disks_thaws},
      {"16", "a host comes back after it was replaced", "S2", replaced_host_comes_back},
      {"17", "every command arrives twice", "S2", commands_arrive_twice},
      {"17-starting", "started under a deadline far ahead", "S2",
       started_under_a_deadline_far_ahead},
      {"19", "most hosts lose power at once", "rule 19", most_hosts_lose_power},
      {"22-unjoined", "recovery while another leader is alive", "S2", recovered_beside_a_leader},
      {"22-alone", "a host is called just after losing its leader", "S2", called_while_it_is_led},
      {"22-led", "a leader restarts while a rival calls", "S3", leader_restarts_while_called},
      {"22-suffice", "recovery although the others have quorum", "S3", recovered_without_need},
      {"22-called", "hosts confirmed lost boot together", "S2", lost_hosts_come_back_together},
      {"24", "a migration is not acknowledged", "S2",
       [](const RulesOff& off) { return arrival_is_unacknowledged(off, shop); }},
      {"24", "the same on a shared disk", "S2",
       [](const RulesOff& off) { return arrival_is_unacknowledged(off, shared_shop); }},
  };
  static const std::vector<DirectedCluster> all = [] {
    std::vector<DirectedCluster> joined = directed_replication();
    joined.insert(joined.begin(), others.begin(), others.end());
    for (const DirectedCluster& directed : directed_release()) joined.push_back(directed);
    return joined;
  }();
  return all;
}

bool show_cluster_mutations() {
  bool good = true;
  std::printf("%-14s %-46s %s\n", "mutation", "schedule", "violation");
  for (const DirectedCluster& directed : directed_clusters()) {
    const auto with = directed.run({}), without = directed.run(without_rule(directed.rule));
    const bool noticed =
        !without.empty() && without.front().find(directed.breaks) != std::string::npos;
    std::string verdict = without.empty() ? "NOT DETECTED" : without.front();
    if (!with.empty()) verdict = "FAILS WITHOUT THE MUTATION: " + with.front();
    good = good && with.empty() && noticed;
    std::printf("%-14s %-46s %s\n", directed.rule.c_str(), directed.description.c_str(),
                verdict.c_str());
  }
  return good;
}

}  // namespace cierzo::simulation
