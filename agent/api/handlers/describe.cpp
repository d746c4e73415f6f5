// Everything that the leader knows about one resource, instance or host.
#include <algorithm>
#include <functional>
#include <set>
#include <utility>

#include "agent/api/handlers/events.hpp"
#include "agent/api/handlers/host_loss.hpp"
#include "agent/api/route_table.hpp"
#include "agent/api/views/autoscale_view.hpp"
#include "agent/api/views/status_view.hpp"
#include "agent/problems/problems.hpp"
#include "manifests/join.hpp"
#include "manifests/nearest.hpp"
#include "monitor/status/status.hpp"
#include "resources/common/lookup.hpp"
#include "resources/common/text.hpp"
#include "resources/desired/quarantine.hpp"
#include "resources/model/attribute_table.hpp"
#include "resources/model/resource.hpp"
#include "resources/model/state_index.hpp"
#include "resources/reconciler/plan.hpp"
#include "resources/scheduler/platforms.hpp"
#include "resources/storage/promotion.hpp"

namespace cierzo {
namespace {

constexpr int latest_events_max = 10;

std::string mib(std::uint64_t kib) { return std::to_string(kib / 1024) + " MiB"; }

std::string ago(Time then, Time now) {
  return format_duration(std::max(now - then, Duration{})) + " ago";
}

const char* word(RunState run) {
  constexpr const char* words[] = {"running", "paused", "stopping", "shut off", "crashed"};
  return words[static_cast<int>(run)];
}

class Describer {
 public:
  Describer(std::string name, const ClusterState& cluster, const std::vector<HostFacts>& hosts,
            std::vector<api::HostRow> host_rows)
      : name_(std::move(name)),
        cluster_(cluster),
        resources_(resource_rows(status(cluster, plan(cluster)), hosts)),
        hosts_(std::move(host_rows)) {
    view_.set_name(name_);
  }

  // Returns nothing if no object has the name.
  std::optional<api::DescribeView> describe() {
    for (const DesiredResource* declared : cluster_.declared()) {
      const DesiredResource& desired = *declared;
      if (desired.resource->name.value == name_) return resource(desired);
    }
    for (const DesiredResource* declared : cluster_.declared()) {
      const DesiredResource& desired = *declared;
      if (const Instance* vm = find_instance_or_surplus(desired, {name_}))
        return instance(desired, *vm);
    }
    if (const HostView* host_view = find_by(cluster_.hosts, &HostView::name, name_))
      return host(*host_view);
    // Witnesses are not in the ClusterState.
    if (const api::HostRow* row = find_row(name_)) return host_row(*row);
    return std::nullopt;
  }

  // Returns the hint for a name that no object has.
  [[nodiscard]] std::string suggest_name() const {
    std::vector<std::string> known;
    for (const api::ResourceRow& resource : resources_) {
      known.push_back(resource.name());
      for (const api::InstanceRow& instance_row : resource.instances())
        known.push_back(instance_row.name());
    }
    for (const api::HostRow& row : hosts_) known.push_back(row.name());
    return manifests::did_you_mean(name_, known, "list the names with: agentctl status");
  }

 private:
  void fact(const std::string& about, const std::string& name, const std::string& value) {
    if (value.empty()) return;
    api::FactRow& row = *view_.add_facts();
    row.set_subject(about);
    row.set_name(name);
    row.set_value(value);
  }
  void failure(const std::string& about, const std::string& what, const Failure& failed) {
    if (failed.count == 0) return;
    fact(about, what + " failed",
         counted(failed.count, "time") + ", last " + ago(failed.last, cluster_.now) + ": " +
             failed.error);
  }
  [[nodiscard]] const api::HostRow* find_row(const std::string& host) const {
    return find_by(hosts_, &api::HostRow::name, host);
  }

  // Adds the instances that match the filter, grouped by resource.
  template <class Filter>
  void show_instances(Filter wanted) {
    for (const api::ResourceRow& row : resources_) {
      if (std::none_of(row.instances().begin(), row.instances().end(), wanted)) continue;
      auto& all = *(*view_.add_resources() = row).mutable_instances();
      all.erase(std::remove_if(all.begin(), all.end(), std::not_fn(wanted)), all.end());
    }
  }

  static std::string describe_replica(const ClusterState& cluster, const HostView& on,
                                      const Replica& replica) {
    const DiskRecord* disk = find_value(cluster.disk_records, replica.instance);
    const RecordedReplica* syncing = disk ? syncing_replica(disk->replication) : nullptr;
    const bool is_syncing =
        syncing && syncing->host == on.id && syncing->generation == replica.generation;
    return (is_syncing ? "not yet in sync" : api::word(replica_state(cluster, on.id, replica))) +
           ", " + format_bytes(replica.bytes) + " on disk";
  }

  void breakers(const std::function<bool(const InstanceName&)>& wanted, const ResourceName& of) {
    for (const auto& [key, breaker] : cluster_.breakers) {
      if (breaker.reset || breaker.reason.empty() || !wanted(key.first)) continue;
      fact(key.first.value + " " + key.second.value, "circuit breaker", "open: " + breaker.reason);
      view_.add_hints("fix the cause, then run: agentctl retry " + of.value + "/" +
                      key.first.value);
    }
  }

  void commands(const std::function<bool(const Action&)>& wanted) {
    for (const InFlight& sent : cluster_.in_flight) {
      if (!wanted(sent.action)) continue;
      fact(sent.action.instance.value, "in progress",
           to_string(sent.action, index_.host_name(sent.action.on)));
    }
  }

  api::DescribeView resource(const DesiredResource& desired) {
    const Resource& it = *desired.resource;
    const auto is_own = [&](const InstanceName& name) {
      return find_instance_or_surplus(desired, name) != nullptr;
    };
    view_.set_kind("resource");
    show_instances(
        [&](const api::InstanceRow& instance_row) { return is_own({instance_row.name()}); });
    const api::ResourceRow* whole = find_by(resources_, &api::ResourceRow::name, it.name.value);
    if (whole && !whole->quarantine().empty()) {
      fact("", "quarantined", whole->quarantine());
      view_.add_hints(quarantine_advice(it.name.value));
    }
    if (whole && view_.resources().empty()) *view_.add_resources() = *whole;
    for (const RoleType& role : desired.type->roles) {
      if (!it.roles.contains(role.name)) continue;
      api::RoleRow& row = *view_.add_roles();
      row.set_name(role.name.value);
      row.set_count(std::to_string(wanted_count(it, role.name)) + " of " +
                    std::to_string(it.role(role.name).slots.size()));
      for (const RoleName& before : role.after) row.add_after(before.value);
    }
    fact("", "type", it.type + " (" + it.type_digest.substr(0, 12) + ")");
    fact("", "VM size", mib(it.memory_kib) + ", " + std::to_string(it.vcpus) + " vCPU each");
    fact("", "hosts", it.pool.empty() ? "any" : manifests::join(it.pool, ", "));
    std::string disks(storage_traits(it.disk).name);
    for (const auto& [name, role] : it.roles) {
      if (!role.overrides.names.contains("disk_mode")) continue;
      disks.append(", " + name.value + ": ")
          .append(storage_traits(role.overrides.values.disk).name);
    }
    fact("", "disks", disks);
    fact("", "CPU model", it.cpu_model);
    fact("", "machine version",
         it.machine_version.empty() ? it.pinned_machine_version : it.machine_version);
    if (it.on_isolation == OnIsolation::ignore) fact("", "on isolation", "keeps running");
    for (const auto& [name, value] : print_attributes(it, false)) {
      fact("", name, !value.contains('\n') ? value : brief(value));
    }
    for (const auto& [name, value] : print_attributes(it, true)) fact("", name, "(secret)");
    breakers(is_own, it.name);
    commands([&](const Action& action) { return is_own(action.instance); });
    return std::move(view_);
  }

  api::DescribeView instance(const DesiredResource& desired, const Instance& it) {
    view_.set_kind("instance");
    show_instances(
        [&](const api::InstanceRow& instance_row) { return instance_row.name() == it.name.value; });
    if (it.interfaces.empty()) fact("", "MAC", it.mac);
    for (std::size_t i = 0; i < it.interfaces.size(); ++i)
      fact("", "interface " + std::to_string(i + 1), to_string(it.interfaces[i]));
    fact("", "image", it.image);
    fact("", "VM size", mib(it.memory_kib) + ", " + std::to_string(it.vcpus) + " vCPU");
    fact("", "hosts", it.pool.empty() ? "any" : manifests::join(it.pool, ", "));
    std::set<std::string> shown;
    for (const Observed& seen : cluster_.observed) {
      if (seen.name != it.name) continue;
      add_vm_facts(desired, it, seen);
      if (const HostView* on = index_.host(seen.host)) add_platform_facts(*on, it.name);
      const api::HostRow* row = find_row(index_.host_name(seen.host));
      if (row && shown.insert(row->name()).second) *view_.add_hosts() = *row;
    }
    for (const HostView& on : cluster_.hosts) {
      for (const Replica& replica : on.replicas) {
        if (replica.instance != it.name) continue;
        fact("on " + on.name, "replica", describe_replica(cluster_, on, replica));
      }
    }
    breakers([&](const InstanceName& name) { return name == it.name; }, it.resource);
    commands([&](const Action& action) { return action.instance == it.name; });
    if (view_.hints().empty() && !view_.resources().empty() &&
        view_.resources()[0].instances()[0].state() == api::InstanceState::failed) {
      view_.add_hints("read its logs: agentctl logs " + it.name.value);
    }
    return std::move(view_);
  }

  // Adds the facts about the instance's VM or disk on one host. Several hosts may have one.
  void add_vm_facts(const DesiredResource& desired, const Instance& it, const Observed& seen) {
    const std::string on = "on " + index_.host_name(seen.host);
    const bool there = seen.presence == Presence::present;
    if (seen.presence == Presence::unknown) {
      fact(on, "VM", "unknown (no recent report from the host)");
    } else if (there) {
      fact(on, "VM",
           std::string(word(seen.run)) + " (last change " + ago(seen.since, cluster_.now) + ")");
    } else if (seen.has_local_disk) {
      fact(on, "VM", "none");
    }
    fact(on, "disk",
         storage_traits(seen.disk).survives_host_loss ? std::string(storage_traits(seen.disk).name)
         : !seen.has_local_disk                       ? ""
         : seen.new_disk                              ? "present (created empty for this VM)"
                                                      : "present");
    if (there) {
      fact(on, "incarnation", to_string(seen.incarnation));
      if (it.access == GuestAccess::none) {
        fact(on, "channel", "none");
      } else {
        fact(on, it.access == GuestAccess::ssh ? "ssh" : "guest agent",
             seen.takes_commands() ? "responding"
             : seen.is_up()        ? "runs no commands"
                                   : "not responding");
      }
      if (seen.paused_under != 0)
        fact(on, "guard", "has paused the VM because the host lease expired");
      if (seen.resets > 0) fact(on, "reset", counted(seen.resets, "time"));
    }
    failure(on, "start", seen.start);
    failure(on, "network", seen.configure);
    if (!there) return;
    for (const RoleName& name : it.roles) {
      if (const auto* role = find_value(seen.roles, name)) add_role_facts(desired, name, *role);
    }
  }

  void add_role_facts(const DesiredResource& desired, const RoleName& name,
                      const RoleObserved& role) {
    const std::string about = "role " + name.value;
    const RoleType* type = desired.type->role(name);
    if (type == nullptr || type->start || !type->has_host_check())
      fact(about, "services", role.configured_digest.empty() ? "not started" : "started");
    if (type != nullptr && type->check) {
      const std::string why =
          role.error.empty() || role.health == Health::passing ? "" : ": " + brief(role.error);
      fact(about, "health check",
           to_string(role.health) +
               (role.failures > 0 ? ", failed " + counted(role.failures, "time") + " in a row"
                                  : "") +
               why);
    }
    if (role.restarts > 0) {
      fact(about, "restarted",
           counted(role.restarts, "time") + ", last " + ago(role.last_restart, cluster_.now));
    }
    failure(about, "start", role.start);
    failure(about, "stop", role.stop);
    failure(about, "drain", role.drain);
    if (role.draining == Draining::asked) {
      fact(about, "draining", "requested " + ago(role.drain_since, cluster_.now));
    }
    if (role.load) fact(about, "load", std::to_string(*role.load));
    for (const auto& [metric, value] : role.metrics) {
      if (metric != "load") fact(about, metric, format_metric(value));
    }
  }

  void add_platform_facts(const HostView& on, const InstanceName& name) {
    for (const auto& [vm, names] : on.vm_platforms) {
      if (!names.contains(name)) continue;
      fact("on " + on.name, "CPU model", vm.has_host_cpu ? host_cpu_model : vm.cpu_model);
      fact("on " + on.name, "machine type", vm.machine_type);
    }
  }

  void add_platform_facts(const HostView& it) {
    const HostPlatform& platform = it.platform;
    const bool is_partial =
        !platform.cpu.model.empty() && !lists_name(platform.usable_models, platform.cpu.model);
    fact("", "virtualization",
         std::string(platform.virtualization == "kvm" ? "KVM" : "emulation") + ", QEMU " +
             platform.qemu_version + ", libvirt " + platform.libvirt_version);
    fact("", "CPU model",
         platform.cpu.model + (is_partial ? ", without some of its features" : ""));
    fact("", "usable models", platform.usable_models);
    api::HostCompatibility& compatibility = *view_.mutable_compatibility();
    for (const std::string& text : describe_unmigratable_vms(cluster_, it)) {
      compatibility.add_obstacles(text);
      fact("", "live migration", text);
    }
  }

  // Adds the outcome and the advice that the status gives for a lost host.
  void add_loss(const std::string& name) {
    api::StatusView all;
    api::append(*all.mutable_hosts(), hosts_);
    api::append(*all.mutable_resources(), resources_);
    for (const problems::Problem& problem : problems::find_problems(all)) {
      if (problem.subjects.size() > 1 || problem.subjects.front().key != "offline/" + name)
        continue;
      fact("", "outage", problem.text);
      if (!problem.hint.empty()) view_.add_hints(problem.hint);
    }
  }

  api::DescribeView host(const HostView& it) {
    view_.set_kind("host");
    if (const api::HostRow* row = find_row(it.name)) host_row(*row);
    if (it.state == HostState::lost) add_loss(it.name);
    if (!it.inventory_known) return std::move(view_);
    fact("", it.disk_health.stalled ? "disk" : "hypervisor",
         it.hypervisor_answers ? "responding" : "not responding: " + it.hypervisor_error);
    fact("", "guard", it.guard_error.empty() ? "running" : it.guard_error);
    if (it.platform.is_probed()) add_platform_facts(it);
    fact("", "networks", manifests::join(it.networks, ", "));
    std::vector<std::string> images;
    for (const auto& [name, digest] : it.images) {
      if (!name.starts_with('/')) images.push_back(name);
    }
    fact("", "images", images.empty() ? "none" : manifests::join(images, ", "));
    std::vector<std::string> disks;
    for (const Observed& seen : cluster_.observed) {
      const bool disk_alone = seen.presence == Presence::absent && seen.has_local_disk;
      if (seen.host == it.id && disk_alone) disks.push_back(seen.name.value);
    }
    fact("", "disks without a VM", manifests::join(disks, ", "));
    fact("", "replication", it.why_capability_is_missing(Capability::replication));
    fact("", "replicas", manifests::join(it.replicas, ", ", [&](const Replica& replica) {
           return replica.instance.value + " (" + describe_replica(cluster_, it, replica) + ")";
         }));
    commands([&](const Action& action) { return action.on == it.id; });
    return std::move(view_);
  }

  api::DescribeView host_row(const api::HostRow& row) {
    view_.set_kind("host");
    *view_.add_hosts() = row;
    show_instances(
        [&](const api::InstanceRow& instance_row) { return instance_row.host() == row.name(); });
    return view_;
  }

  const std::string name_;
  const ClusterState& cluster_;
  const StateIndex index_{cluster_};
  const std::vector<api::ResourceRow> resources_;
  const std::vector<api::HostRow> hosts_;
  api::DescribeView view_;
};

void add_recovery_time(const FailoverFacts& facts, const ClusterState& cluster,
                       api::DescribeView& view) {
  for (const auto& [name, row] : LossViews(facts, cluster).worst_recoveries({view.name()})) {
    *view.mutable_resources(0)->mutable_recovery() = row;
    api::FactRow& fact = *view.add_facts();
    fact.set_name("recovery time");
    fact.set_value(row.text());
    if (row.misses_goal()) {
      view.add_hints("the recovery would miss recover_within: " + row.hint());
    } else if (!row.hint().empty()) {
      fact.mutable_value()->append("; " + row.hint());
    }
  }
}

}  // namespace

// A name that is both a resource and a host means the resource.
void api::describe_object(const Call& call, Leader& leader) {
  answer_computed(
      call, Lane::status,
      [name = call.target.name, cluster = leader.planner_input(), facts = failover_facts(call),
       rows = call.cluster.host_rows(), autoscaling = leader.autoscaling(),
       events = select_events(call, call.target.name)] {
        Describer describer(name, cluster, facts.hosts, rows);
        auto view = describer.describe();
        if (!view)
          return not_found("there is no resource, instance or host named " + name,
                           describer.suggest_name());
        if (view->kind() == "resource") {
          add_autoscale_rows(autoscaling, WithHistory::yes, *view->mutable_resources());
          add_recovery_time(facts, cluster, *view);
        }
        auto& latest = *view->mutable_events();
        latest = events.view().events();
        latest.DeleteSubrange(0, std::max(0, latest.size() - latest_events_max));
        return ApiResponse{200, to_json(*view)};
      });
}

}  // namespace cierzo
