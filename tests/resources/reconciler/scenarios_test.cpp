// Runs the planner's scenarios. scenarios/README.md explains the commands.
#include <gtest/gtest.h>

#include <sstream>

#include "monitor/status/failover_capacity.hpp"
#include "monitor/status/status.hpp"
#include "resources/model/network/gateway_vm.hpp"
#include "resources/model/restart_policy.hpp"
#include "resources/reconciler/disk_decisions.hpp"
#include "resources/reconciler/forecast/host_loss.hpp"
#include "resources/reconciler/plan.hpp"
#include "resources/reconciler/rebalance.hpp"
#include "resources/scheduler/placement.hpp"
#include "resources/schema/resource_parser.hpp"
#include "tests/resources/reconciler/fake_cluster.hpp"
#include "tests/support/converging.hpp"
#include "tests/support/transcript.hpp"

namespace cierzo::test::scenarios_test {
namespace {

using manifests::Array;
using manifests::Value;

Value word(const std::string& text) { return Value{text, {}}; }

constexpr Duration boot_grace_period = std::chrono::minutes(1);

std::vector<std::string> split(const std::string& text) {
  std::vector<std::string> parts;
  std::istringstream in(text);
  for (std::string part; std::getline(in, part, ',');) parts.push_back(part);
  return parts;
}

class Scenario {
 public:
  std::string run(const Command& command) {
    const std::string& keyword = command.keyword;
    if (keyword == "host") return add_host(command);
    if (keyword == "resource") return declare(command);
    if (keyword == "delete")
      cluster_.forget(command.words.at(0));
    else if (keyword == "corrupt")
      corrupt(command.words.at(0));
    else if (keyword == "recover")
      recover();
    else if (keyword == "settle")
      cluster_.recovered.value().settled.insert(ResourceName{command.words.at(0)});
    else if (keyword == "plan")
      return print(plan(cluster_.cluster()), true);
    else if (keyword == "apply")
      return apply();
    else if (keyword == "converge")
      return converge();
    else if (keyword == "send")
      return send();
    else if (keyword == "arrive")
      arrive();
    else if (keyword == "replication")
      return print_replication();
    else if (keyword == "status")
      return print_status();
    else if (keyword == "failover-capacity")
      return reserve();
    else if (keyword == "assume-lost")
      return print_loss(command);
    else if (keyword == "rebalance")
      return rebalance();
    else if (keyword == "move")
      return move();
    else if (keyword == "set")
      set_host(command);
    else if (keyword == "outage")
      begin_outage(command);
    else if (keyword == "limit")
      set_limits(command);
    else if (keyword == "vm")
      set_copy(command);
    else if (keyword == "reboot")
      reboot(command);
    else if (keyword == "erase")
      cluster_.erase(command.words.at(0), command.option("on"));
    else if (keyword == "break")
      set_broken(command, true);
    else if (keyword == "fix")
      set_broken(command, false);
    else if (keyword == "retry")
      return reset(command);
    else if (keyword == "abandon")
      return abandon({command.words.at(0)});
    else if (keyword == "restore")
      return restore({command.words.at(0)}, command.option("on"));
    else if (keyword == "scale")
      return cluster_.scale(command.words.at(0), {command.options.begin(), command.options.end()});
    else if (keyword == "retype")
      cluster_.retype(command.words.at(0), {command.options.begin(), command.options.end()});
    else if (keyword == "restart-agent")
      cluster_.forget_counts(command.words.at(0), command.option("on"));
    else if (keyword == "outputs") {
      cluster_.published[{{command.words.at(0)}, {command.words.at(1)}}] = {command.options.begin(),
                                                                            command.options.end()};
    } else if (keyword == "await")
      cluster_.images_awaited[command.words.at(0)] =
          cluster_.now + std::chrono::seconds(std::stoi(command.words.at(1)));
    else if (keyword == "maintenance")
      cluster_.maintenance = command.words.at(0) == "on";
    else if (keyword == "backup")
      cluster_.backing_up = {ResourceName{command.words.at(0)}};
    else if (keyword == "lose-job-records")
      cluster_.lacks_records = true;
    else if (keyword == "expire-slow-replica")
      expire_slow_replica({command.words.at(0)});
    else if (keyword == "pass")
      cluster_.now += std::chrono::seconds(std::stoi(command.words.at(0)));
    else
      ADD_FAILURE() << "unknown command: " << command.text;
    return {};
  }

  // Holds after every command. A minute later, no step is too recent to need an explanation.
  void expect_reasons(const Command& command) const {
    ClusterState cluster = cluster_.cluster();
    cluster.now += std::chrono::minutes(1);
    for (const ResourceStatus& resource : status(cluster, plan(cluster))) {
      EXPECT_FALSE(converges_without_reason(resource))
          << resource.name.value << ", after: " << command.text;
    }
  }

 private:
  void mark_cut_off_gateway() {
    const std::vector<NetworkConfig> networks{{"lan", "10.0.0.0/8", "br0", "10.0.0.1", {}}};
    const auto is_mark = [](const NetworkState& state) { return state.cidr == "10.0.0.1/32"; };
    std::vector<HostView> hosts = cluster_.cluster().hosts;
    for (HostView& host : hosts) std::erase_if(host.network_states, is_mark);
    gateways_.mark(hosts, networks, cluster_.now);
    gateways_.update(hosts, networks, cluster_.now);
    for (const HostView& host : hosts)
      cluster_.host(host.name).network_states = host.network_states;
  }

  std::string abandon(const InstanceName& instance) {
    const DiskDecision decision = abandon_disk(cluster_.cluster(), instance);
    if (decision.outcome == DiskDecision::Outcome::changed) cluster_.store(decision.record);
    return decision.text + "\n";
  }

  // The host first gets a retained disk in the Ceph pool, as from a backup.
  std::string restore(const InstanceName& instance, const std::string& host) {
    RetainedDisk& disk = cluster_.host(host).retained.emplace_back();
    disk.id = "0000000a";
    disk.instance = instance;
    disk.image = "vm.qcow2";
    disk.pooled = true;
    const DiskDecision decision = request_restore(cluster_.cluster(), instance, disk.id);
    if (decision.outcome == DiskDecision::Outcome::changed) cluster_.store(decision.record);
    return decision.text + "\n";
  }

  std::string add_host(const Command& c) {
    HostView& host = cluster_.add_host(c.words.at(0), std::stoull(c.option("memory", "8192")),
                                       std::stoi(c.option("cpus", "8")));
    if (!c.option("images").empty()) host.images.clear();
    for (const std::string& image : split(c.option("images"))) host.images[image] = "1";
    if (c.option("replicates") == "yes") {
      host.capabilities[Capability::replication] = "";
      set_image(host, "content", "vm.qcow2:same");
    }
    host.networks = split(c.option("networks"));
    return {};
  }

  // resource shop myshop ROLE=addresses ... [image=NAME] [image.ROLE=NAME] attribute=value ...
  std::string declare(const Command& c) {
    const auto type = c.words.at(0) == "vault"        ? vault_type()
                      : c.words.at(0) == "frail"      ? frail_type()
                      : c.words.at(0) == "plain"      ? plain_type()
                      : c.words.at(0) == "farm"       ? farm_type()
                      : c.words.at(0) == "bell"       ? bell_type()
                      : c.words.at(0) == "talk"       ? talk_type()
                      : c.words.at(0) == "appliances" ? appliances_type()
                                                      : shop_type();
    manifests::Declaration declaration{c.words.at(0), c.words.at(1), {}, {}};
    for (const auto& [name, text] : c.options) {
      if (name.starts_with("image")) continue;
      const std::string image = c.option("image." + name, c.option("image", "vm.qcow2"));
      Value value = word(text);
      if (type->role(RoleName{name})) {
        Array all;
        for (const std::string& range : split(text)) {
          all.push_back(Value{Array{word(range), word(image)}, {}});
        }
        value.data = all;
      } else if (name.find('.') != name.npos) {  // add_rules() handles these.
        continue;
      } else if (name == "volume") {
        const manifests::Hash volume = {{"size", value, {}}, {"mount", word("/srv/data"), {}}};
        const manifests::Hash volumes = {{"data", Value{volume, {}}, {}}};
        declaration.attributes.push_back({"volumes", Value{volumes, {}}, {}});
        continue;
      } else if (name == "iso") {
        declaration.attributes.push_back({"cdrom", value, {}});
        continue;
      } else if (name == "cdrom") {
        declaration.attributes.push_back({"vm_domain", word("/cdrom.xml"), {}});
        continue;
      } else if (name == "pool") {
        Array all;
        for (const std::string& host : split(text)) all.push_back(word(host));
        value.data = all;
      }
      declaration.attributes.push_back({name, value, {}});
    }
    add_rules(c, declaration);
    if (c.option("ensure").empty()) {
      declaration.attributes.push_back({"ensure", word("running"), {}});
    }
    const auto read_template = [](const std::string&, std::string&) {
      return std::optional<std::string>(
          "<domain><devices><disk device='cdrom'><source file='/srv/a.iso'/></disk></devices>"
          "</domain>");
    };
    ResourceRead read = read_resource(declaration, *type, read_template);
    std::string text;
    for (const auto& diagnostic : read.diagnostics) text += to_string(diagnostic) + "\n";
    if (read.resource) {
      add_warm_pools(c, *read.resource);
      cluster_.unreadable.erase(read.resource->name);
      cluster_.declare(std::make_shared<const Resource>(std::move(*read.resource)), type);
    }
    return text;
  }

  // The option ROLE.warm=N leaves the role's last N addresses to a warm pool.
  static void add_warm_pools(const Command& c, Resource& resource) {
    for (auto& [role, spec] : resource.roles) {
      const std::string warm = c.option(role.value + ".warm");
      if (warm.empty()) continue;
      AutoscalePolicy& policy = spec.autoscale.emplace();
      policy.max = static_cast<int>(spec.slots.size());
      policy.warm = std::stoi(warm);
      spec.count = policy.max - policy.warm;
    }
  }

  // Adds the options ROLE.anti_affinity, ROLE.affinity and ROLE.disk to the role's declaration.
  static void add_rules(const Command& c, manifests::Declaration& declaration) {
    for (manifests::Entry& entry : declaration.attributes) {
      manifests::Hash rules;
      for (const std::string name : {"anti_affinity", "affinity", "disk_mode"}) {
        const std::string text = c.option(entry.key + "." + name);
        if (text.empty()) continue;
        Value value = word(text);
        if (text.find(',') != text.npos) {
          Array all;
          for (const std::string& item : split(text)) all.push_back(word(item));
          value.data = all;
        }
        rules.push_back({name, value, {}});
      }
      if (rules.empty()) continue;
      Array addresses;
      for (const std::string& address : split(c.option(entry.key)))
        addresses.push_back(word(address));
      rules.push_back({"ips", Value{addresses, {}}, {}});
      rules.push_back({"image", word(c.option("image", "vm.qcow2")), {}});
      entry.value.data = rules;
    }
  }

  // Makes the resource's catalog entry unreadable, until it is declared again.
  void corrupt(const std::string& resource) {
    cluster_.forget(resource);
    cluster_.unreadable.insert(ResourceName{resource});
  }

  // Recovers the cluster. All existing VMs then predate the recovery.
  // (rule 22: bootstrap and recovery)
  void recover() {
    ++cluster_.term;
    cluster_.recovered = Recovered{{cluster_.term, HostId{1}}, {}};
  }

  std::string print(const Plan& plan, bool with_blocked) {
    std::string text;
    for (const Action& action : plan.actions) {
      text += to_string(action, cluster_.host_name(action.on)) + "\n";
    }
    for (const CircuitBreaker& breaker : plan.opened) {
      text += (breaker.reset ? "reset" : "open") + std::string(" the circuit breaker of ") +
              breaker.role.value + " in " + breaker.instance.value + "\n";
    }
    for (const CircuitBreakerKey& key : plan.closed) {
      text += "close the circuit breaker of " + key.second.value + " in " + key.first.value + "\n";
    }
    for (const RoleOutputs& outputs_entry : plan.new_outputs) {
      text += "store the outputs of " + outputs_entry.key.second.value + " in " +
              outputs_entry.key.first.value + ":";
      for (const auto& [key, value] : outputs_entry.outputs) text += " " + key + "=" + value;
      text += "\n";
    }
    for (const RoleKey& key : plan.obsolete_outputs) {
      text += "delete the outputs of " + key.second.value + " in " + key.first.value + "\n";
    }
    if (!with_blocked) return text;
    if (!plan.mass_failure.empty()) text += "warning: " + plan.mass_failure + "\n";
    for (const Blocked& blocked : plan.blocked) {
      text += (blocked.waiting ? "wait " : "blocked ") + blocked.instance.value + ": " +
              blocked.reason.text + "\n";
    }
    for (const Leaving& leaving : plan.leaving) {
      if (leaving.state == Leaving::State::in_progress) continue;
      const bool stays = leaving.state == Leaving::State::blocked;
      text += leaving.instance.value + (stays ? " stays on " : " waits on ") +
              cluster_.host_name(leaving.host) +
              (leaving.loses_disk && !stays ? ", to lose its disk" : "") + ": " + leaving.reason +
              "\n";
    }
    for (const HostId host : plan.hosts_to_fence) {
      text += "fence " + cluster_.host_name(host) + "\n";
    }
    if (plan.requeue_at) {
      const auto wait =
          std::chrono::duration_cast<std::chrono::seconds>(*plan.requeue_at - cluster_.now);
      text += "requeue in " + std::to_string(wait.count()) + "s\n";
    }
    return text.empty() ? "nothing to do\n" : text;
  }

  std::string reserve() {
    const std::string lacking = missing_failover_capacity(cluster_.cluster()).text;
    return (lacking.empty() ? "no warning" : lacking) + "\n";
  }

  std::string print_loss(const Command& c) {
    constexpr const char* kinds[] = {"restart",     "replace",  "no host",
                                     "unavailable", "degraded", "blocked"};
    std::set<HostId> lost;
    for (const std::string& name : c.words) lost.insert(cluster_.host(name).id);
    std::string text;
    LossForecast forecast(cluster_.cluster());
    for (const LossEffect& effect : forecast.predict(lost)) {
      text += effect.instance.value + " on " + effect.host + ": " +
              kinds[static_cast<int>(effect.kind)] + (effect.to.empty() ? "" : " on " + effect.to) +
              (effect.reason.empty() ? "" : ": " + effect.reason) + "\n";
    }
    return text;
  }

  std::string rebalance() {
    std::string text;
    for (const std::string& broken : affinity_violations(cluster_.cluster())) text += broken + "\n";
    for (const RebalanceMove& proposal : cierzo::rebalance(cluster_.cluster())) {
      text += proposal.move.instance.value + " from " + cluster_.host_name(proposal.move.from) +
              " to " + cluster_.host_name(proposal.move.to) +
              (proposal.loses_disk ? ", on a new disk: " : ": ") + proposal.reason + "\n";
    }
    return text.empty() ? "nothing to move\n" : text;
  }

  // Begins the first move that rebalancing suggests.
  std::string move() {
    const std::vector<RebalanceMove> better = cierzo::rebalance(cluster_.cluster());
    if (better.empty()) return "nothing to move\n";
    cluster_.move = better.front().move;
    return better.front().move.instance.value + "\n";
  }

  std::string apply() {
    const Plan made = plan(cluster_.cluster());
    for (const Action& action : made.actions) cluster_.perform(action);
    cluster_.store(made);
    return print(made, false);
  }

  std::string converge() {
    std::string text;
    for (int round = 1; round <= 50; ++round) {
      const std::string done = apply();
      if (done.empty()) return text.empty() ? "nothing to do\n" : text;
      text += done;
    }
    return text + "does not end\n";
  }

  std::string send() {
    const Plan made = plan(cluster_.cluster());
    for (const DiskRecord& record : made.disk_records) cluster_.store(record);
    for (const Action& action : made.actions) {
      cluster_.in_flight.push_back({action, {{1, HostId{1}}, cluster_.in_flight.size() + 1}});
    }
    return print(made, false);
  }

  void arrive() {
    for (const InFlight& command : cluster_.in_flight) cluster_.perform(command.action);
    cluster_.in_flight.clear();
  }

  // Prints the stored records, and the replicas that exist.
  std::string print_replication() {
    std::string text;
    for (const auto& [name, record] : cluster_.disk_records) {
      const ReplicationRecord& replication = record.replication;
      text += name.value + " on " + cluster_.host_name(record.host) + ": " +
              std::string(to_string(replication.state)) + ", generation " +
              std::to_string(replication.generation) + "\n";
    }
    for (const HostView& host : cluster_.cluster().hosts) {
      for (const Replica& replica : host.replicas) {
        text += "  " + host.name + " has replica " + std::to_string(replica.generation) + " of " +
                replica.instance.value + (replica.complete ? "" : ", incomplete") +
                (replica.port == 0 ? ", closed" : "") + "\n";
      }
    }
    return text;
  }

  std::string print_status() {
    const ClusterState cluster = cluster_.cluster();
    std::string text;
    for (const ResourceStatus& resource : status(cluster, plan(cluster))) {
      text += resource.type + " " + resource.name.value + " " + to_string(resource.state) + "\n";
      for (const InstanceStatus& i : resource.instances) {
        text += "  " + i.name.value + " " + to_string(i.state) + " " + to_string(i.health) +
                (i.host ? " on " + cluster_.host_name(*i.host) : "") +
                (i.load.empty() ? "" : " " + i.load);
        for (const CircuitBreaker& open : i.breakers) text += " breaker=" + open.role.value;
        text += (i.reason.empty() ? "" : " # " + i.reason.text) + "\n";
      }
    }
    return text;
  }

  void set_host(const Command& c) {
    HostView& host = cluster_.host(c.words.at(0));
    const std::map<std::string, HostState> states = {{"online", HostState::online},
                                                     {"unreachable", HostState::unreachable},
                                                     {"lost", HostState::lost},
                                                     {"stopped", HostState::stopped}};
    const std::map<std::string, FencingStatus> fencing_statuses = {
        {"lease-expired", FencingStatus::lease_expired},
        {"disks-released", FencingStatus::disks_released},
        {"fenced", FencingStatus::proven}};
    for (const auto& [name, value] : c.options) {
      if (name == "state")
        host.state = states.at(value);
      else if (name == "fencing")
        host.fencing_status = fencing_statuses.at(value);
      else if (name == "confirmed")
        host.confirmed_lost = set_fenced(host, value == "yes");
      else if (name == "released")
        host.disks_released_at = cluster_.now + std::chrono::seconds(std::stoi(value));
      else if (name == "unguarded")
        host.fencing_due = cluster_.now + std::chrono::seconds(std::stoi(value));
      else if (name == "degraded")
        host.degraded = value == "mtu" ? HostFault::Kind::mtu : HostFault::Kind::slow_disk;
      else if (name == "repaired")
        host.degraded.reset();
      else if (name == "latency")
        host.disk_health.latency_ms = static_cast<std::uint32_t>(std::stoul(value));
      else if (name == "failing")
        host.disk_health.failing = value == "yes";
      else if (name == "slow-class")
        host.disk_health.working_classes = {value == "other" ? "" : "other"};
      else if (name == "moves")
        host.moves = value == "all" ? DegradedMoves::all : DegradedMoves::none;
      else if (name == "misses-commands")
        host.misses_commands = value == "yes";
      else if (name == "drain")
        host.drain = value == "no"           ? HostDrain::no
                     : value == "keep-disks" ? HostDrain::keep_disks
                                             : HostDrain::all;
      else if (name == "maintenance")
        host.maintenance = value == "yes";
      else if (name == "exempt")
        host.drain_exemption = {value};
      else if (name == "for-reboot")
        host.drained_for_reboot = value == "yes";
      else if (name == "rebooting")
        host.may_be_rebooting = value == "yes";
      else if (name == "maintained")
        host.maintenance_ended = cluster_.now;
      else if (name == "shutdown")
        host.shutdown_at = cluster_.now + std::chrono::seconds(std::stoi(value));
      else if (name == "migrates")
        host.capabilities[Capability::live_migration] = value == "yes" ? "" : value;
      else if (name == "memory")
        host.capacity.memory_total_kib = host.capacity.memory_free_kib = std::stoull(value) * 1024;
      else if (name == "disk")
        host.capacity.disk_total_bytes = host.capacity.disk_free_bytes = std::stoull(value) << 30;
      else if (name == "disk-free")
        host.capacity.disk_free_bytes = std::stoull(value) << 30;
      else if (name == "replica-size")
        host.replicas.at(0).bytes = std::stoull(value) << 30;
      else if (name == "replicas")
        host.replicas.clear();
      else if (name == "unreadable")
        host.unreadable_files = {{{value}, "cannot read its file"}};
      else if (name == "unavailable-class")
        host.capacity.classes = {{.name = value, .problem = value == "no" ? "" : "is not mounted"}};
      else if (name == "reserved")
        host.capacity.memory_reserved_kib = std::stoull(value) * 1024;
      else if (name == "ceph")
        host.storage[pool_source] =
            value == "down" ? unavailable_identity + std::string("it is down") : value;
      else if (name == "filter-error")
        host.filter.error = value;
      else if (name == "gateway") {
        const auto state = value == "answers" ? GatewayState::answers : GatewayState::silent;
        host.network_states = {{"10.0.0.0/8", "", state, value == "lost"}};
        mark_cut_off_gateway();
      } else if (name == "uplink")
        host.network_states = {
            {.cidr = "10.0.0.0/8",
             .fault = value == "down" || value == "outage" ? "the uplink is down" : "",
             .suspect = value != "up",
             .has_failed_long = value == "outage"}};
      else if (name == "firewall")
        host.network_states = {{.cidr = "10.0.0.0/8",
                                .fault = value != "everywhere" ? "a firewall drops packets" : "",
                                .firewall = "a firewall drops packets",
                                // As when the router has failed for all hosts.
                                .has_failed_long = true,
                                .has_new_firewall = value == "outage"}};
      else if (name == "tc")
        host.requirements[{Requirement::Kind::program, "tc"}] = {
            value == "no" ? RequirementAnswer::Verdict::unmet : RequirementAnswer::Verdict::met,
            "lacks the program tc"};
      else if (name == "cdrom")
        host.requirements[{Requirement::Kind::file, "/srv/a.iso"}] = {
            value == "no" ? RequirementAnswer::Verdict::unmet : RequirementAnswer::Verdict::met,
            "lacks the file /srv/a.iso"};
      else if (name == "unsaved")
        host.unsaved_variables = {{"a-vm-1", value == "unknown" ? "" : value}};
      else if (name == "inventory")
        host.inventory_known = value == "yes";
      else if (name == "asked")
        host.images_asked = split(value);
      else if (name == "unread")
        host.contents.erase(value);
      else if (name == "has")
        host.images[value] = "1";
      else if (name == "content" || name == "copying" || name == "failed")
        set_image(host, name, value);
      else if (name == "hypervisor")
        host.hypervisor_answers = value == "yes";
      else if (name == "hung") {
        host.hypervisor_answers = value == "no";
        host.disk_health = {.stalled = value == "yes", .hung = value == "yes"};
      } else if (name == "snapshot") {
        host.snapshot_holders = {{.instance = InstanceName{value}, .snapshots = {{"s1", {}}}}};
        cluster_.snapshots =
            std::make_shared<SnapshotCatalog>(SnapshotCatalog{.names = {{"s1", "one"}}});
      } else if (name == "had") {
        host.instances_at_stop.clear();
        for (const std::string& instance_name : split(value))
          host.instances_at_stop.insert(InstanceName{instance_name});
      } else {
        ADD_FAILURE() << c.text;
      }
    }
  }

  // Handles the options `content`, `copying` and `failed`. Every image has 1 GiB.
  void set_image(HostView& host, const std::string& what, const std::string& value) {
    const std::string image = value.substr(0, value.find(':'));
    const std::string rest = value.substr(std::min(value.size(), image.size() + 1));
    if (what == "content") {
      ImageContent content{{{ImagePart::disk, 1ULL << 30, rest}}, {}, 0644, {}};
      if (rest == "overlay") content = {{}, {}, 0644, "it is an overlay of base.qcow2"};
      host.images[image] = "1";
      host.contents[image] = content;
      return;
    }
    const ImageCopy* known = find_image_transfer(host, image);
    ImageCopy copy = known ? *known : ImageCopy{image, HostId{1}, 1ULL << 30, 0, true, {}};
    copy.in_progress = what == "copying";
    if (copy.in_progress) copy.done = copy.bytes * std::stoull(rest) / 100 + 1;
    if (!copy.in_progress)
      copy.failure = {copy.failure.count + 1, cluster_.now, "node1 sends nothing"};
    std::erase_if(host.copies,
                  [&](const ImageCopy& image_copy) { return image_copy.image == image; });
    host.copies.push_back(copy);
  }

  static bool set_fenced(HostView& host, bool proven) {
    host.fencing_status = proven ? FencingStatus::proven : FencingStatus::lease_expired;
    return proven;
  }

  void begin_outage(const Command& c) {
    cluster_.outage =
        FullOutage{{cluster_.host(c.option("missing")).id}, {}, cluster_.now + boot_grace_period};
    for (const std::string& name : split(c.option("declared"))) {
      cluster_.outage->declared.insert(ResourceName{name});
    }
  }

  void expire_slow_replica(const InstanceName& name) {
    cluster_.expired_slow_replicas[name] =
        cluster_.disk_records.at(name).replication.slow.value().generation;
  }

  void set_limits(const Command& c) {
    cluster_.mass_failure_share = std::stod(c.option("mass-failure", "0.5"));
    cluster_.starts_max = std::stoi(c.option("starts", "0"));
    cluster_.host_starts_max = std::stoi(c.option("host-starts", "0"));
    const std::string hosts = c.option("failover-capacity");
    cluster_.reserve = hosts.empty() ? std::nullopt : std::optional(std::stoi(hosts));
    cluster_.copies_take_time = c.option("copies") == "slow";
  }

  void set_copy(const Command& c) {
    Observed& copy = cluster_.copy(c.words.at(0), c.option("on"));
    const std::map<std::string, RunState> runs = {{"running", RunState::running},
                                                  {"paused", RunState::paused},
                                                  {"stopping", RunState::stopping},
                                                  {"shut_off", RunState::shut_off},
                                                  {"crashed", RunState::crashed}};
    for (const auto& [name, value] : c.options) {
      if (name == "run") {
        copy.presence = Presence::present;
        copy.run = runs.at(value);
      } else if (name == "io-error") {
        copy.had_io_error = value == "yes";
      } else if (name == "link") {
        using Link = ReplicaLink::State;
        copy.primary.links.back().state = value == "copied" ? Link::copied : Link::failed;
        copy.primary.own_disk_fails = value == "own-disk";
        if (value != "copied") copy.primary.links.back().error = "a write failed";
      } else if (name == "silent") {
        copy.reachability = {value, "it does not answer at " + value, true};
        if (value == "no") copy.reachability = {};
      } else if (name == "booting") {
        copy.reachability = {value, "it does not answer at " + value, false, true};
      } else if (name == "silence") {
        using Phase = Silence::Phase;
        const std::map<std::string, Phase> phases = {{"first-boot", Phase::first_boot},
                                                     {"frozen", Phase::frozen},
                                                     {"reboot", Phase::reboot},
                                                     {"running", Phase::running},
                                                     {"shutdown", Phase::shutdown}};
        copy.silence = {phases.at(value), 1, cluster_.now, cluster_.now};
        set_answers(copy, false);
      } else if (name == "boot") {
        using Stage = GuestBoot::Stage;
        const std::map<std::string, Stage> stages = {{"up", Stage::up},
                                                     {"silent", Stage::silent},
                                                     {"cloud-init", Stage::cloud_init},
                                                     {"unobserved", Stage::unobserved}};
        copy.boot.stage = stages.at(value);
      } else if (name == "console") {
        copy.boot.console = value;
      } else if (name == "cloud-init-error") {
        copy.boot.cloud_init_error = value;
      } else if (name == "suspect") {
        copy.reachability = {value, "", true};
      } else if (name == "writes-wait") {
        copy.primary.writes_wait = value == "yes";
      } else if (name == "damaged") {
        copy.primary.findings = {.id = value == "yes", .saved_blocks = 1, .suspect_blocks = 1};
      } else if (name == "relinked") {
        copy.primary.since = cluster_.now;
      } else if (name == "used") {
        copy.primary.layout.used_bytes = std::stoull(value) << 30;
        copy.primary.layout.allocated[""] = copy.primary.layout.used_bytes;
      } else if (name == "guard") {
        copy.paused_under = std::stoull(value);
      } else if (name == "gone") {
        copy.presence = Presence::absent;
        set_answers(copy, false);
      } else if (name == "overlay") {
        copy.has_local_disk = value == "yes";
      } else if (name == "owner") {
        copy.resource.value = value;
      } else if (name == "incarnation") {
        copy.incarnation = {{1, HostId{1}}, std::stoull(value)};
      } else if (name == "disk" && value == "unfit") {
        copy.disk_unfit = true;
        copy.start.error = "its disk lacks writes that its replica has";
      } else if (name == "disk") {
        copy.disk_unused = value == "unused";
        copy.incarnation = {};
      } else if (name == "exhausted") {
        copy.resets = resets_max;
        copy.roles[RoleName{value}].restarts = restarts_max;
      } else if (name == "unchecked") {
        copy.roles[RoleName{value}].health = Health::unknown;
      } else if (name == "answers") {
        set_answers(copy, value == "yes");
        copy.since = cluster_.now;
      } else if (name == "left-frozen") {
        copy.left_frozen = value == "yes";
      } else if (name == "process-hangs") {
        copy.process_hangs = value == "yes";
      } else if (name == "disk-lost") {
        copy.lost_files.disks[value];
      } else if (name == "address") {
        copy.addresses = {value};
      } else if (name == "disk-closed") {
        copy.disk_closed = value == "yes";
      } else if (name == "just-started") {
        copy.just_started = value == "yes";
      } else if (name == "refuses") {
        copy.guest_error = value == "yes" ? "ssh to 10.0.0.10: permission denied for root" : "";
      } else if (name == "unconfigured") {
        copy.configure = {std::stoi(value), cluster_.now, "exit status 1: no space left"};
      } else if (name.starts_with("load.")) {
        copy.roles[RoleName{name.substr(5)}].load = std::stoi(value);
      } else if (name == "unknown") {
        copy.presence = Presence::unknown;
      } else if (name == "external-disks") {
        copy.external_disks = value == "yes";
      } else if (name == "arrival") {
        copy.arrival = value == "whole" ? Arrival::whole : Arrival::coming;
      } else if (name == "leaves") {
        const std::string host = value.substr(0, value.find(':'));
        copy.outgoing_migration.to = cluster_.host(host).id;
        copy.outgoing_migration.bytes = 1000;
        copy.outgoing_migration.done = 10 * std::stoull(value.substr(host.size() + 1));
        copy.outgoing_migration.state = copy.outgoing_migration.done == 1000
                                            ? OutgoingMigration::State::left
                                            : OutgoingMigration::State::in_progress;
        copy.outgoing_migration.copy = copy.incarnation;
        copy.since = cluster_.now;
      } else if (name != "on") {
        ADD_FAILURE() << c.text;
      }
    }
  }

  std::string reset(const Command& c) {
    const InstanceName only{c.words.size() > 1 ? c.words.at(1) : ""};
    std::string text;
    for (const CircuitBreaker& breaker :
         breakers_to_reset(cluster_.cluster(), ResourceName{c.words.at(0)}, only)) {
      cluster_.breakers[{breaker.instance, breaker.role}] = breaker;
      text += breaker.instance.value + " " + breaker.role.value + "\n";
    }
    return text.empty() ? "nothing to reset\n" : text;
  }

  void reboot(const Command& c) {
    cluster_.guests_boot_at_once = c.option("boots") != "slowly";
    cluster_.reboot_guest(cluster_.copy(c.words.at(0), c.option("on")));
  }

  void set_broken(const Command& c, bool broken) {
    for (const auto& [what, where] : c.options) {
      if (what == "flap") {
        set_health(c.words.at(0), where, broken ? Health::flapping : Health::passing);
        continue;
      }
      auto& set = what == "start"    ? cluster_.broken_starts
                  : what == "script" ? cluster_.broken_scripts
                                     : cluster_.unhealthy;
      const std::pair key{c.words.at(0), where};
      if (broken)
        set.insert(key);
      else
        set.erase(key);
      if (what == "check") {
        set_health(key.first, where, broken ? Health::failing : Health::passing);
      }
    }
  }

  void set_health(const std::string& instance, const std::string& role, Health health) {
    for (const Observed& seen : cluster_.cluster().observed) {
      if (seen.name.value != instance || seen.presence != Presence::present) continue;
      RoleObserved& state =
          cluster_.copy(instance, cluster_.host_name(seen.host)).roles[RoleName{role}];
      state.health = health;
      state.failures = health == Health::failing ? 3 : 0;
      state.error = health == Health::passing ? "" : "connection refused";
    }
  }

  FakeCluster cluster_;
  CutOffGateways gateways_;
};

class PlanScenario : public ::testing::TestWithParam<std::filesystem::path> {};

TEST_P(PlanScenario, MatchesItsTranscript) {
  Scenario scenario;
  run_transcript(GetParam(), [&](const Command& command) {
    std::string printed = scenario.run(command);
    scenario.expect_reasons(command);
    return printed;
  });
}

INSTANTIATE_TEST_SUITE_P(
    Plans, PlanScenario,
    ::testing::ValuesIn(transcripts_in("tests/resources/reconciler/scenarios")),
    [](const auto& parameter) { return transcript_name(parameter.param); });

}  // namespace
}  // namespace cierzo::test::scenarios_test
