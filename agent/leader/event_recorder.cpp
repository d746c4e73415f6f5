#include "agent/leader/event_recorder.hpp"

#include <set>
#include <utility>

#include "manifests/join.hpp"
#include "resources/common/text.hpp"
#include "resources/scheduler/placement.hpp"

namespace cierzo {
namespace {

// Returns whether the reason only says that work is in progress. The action has its own event,
// and so has the state of a replicated disk.
bool is_routine(ReasonCode code) {
  return code == ReasonCode::none || code == ReasonCode::action_planned ||
         code == ReasonCode::action_in_progress || code == ReasonCode::guest_booting ||
         code == ReasonCode::health_check_pending || code == ReasonCode::new_disk ||
         code == ReasonCode::link_down || code == ReasonCode::replica_sync ||
         code == ReasonCode::replica_missing || code == ReasonCode::guest_unobserved;
}

// Returns whether a change of state gets an event. `before` is empty if this leader sees the
// instance for the first time.
bool is_noteworthy(const std::optional<EventState>& before, const EventState& now,
                   ReasonCode code) {
  if (now.bad_health || now.state == InstanceState::failed) return true;
  if (!before) return now.state != InstanceState::running && !is_routine(code);
  // A resumed guest counts as booting until its guest agent answers again.
  if (now.state == InstanceState::booting) return before->state != InstanceState::paused;
  // The start that follows has an event with the same reason.
  const bool about_to_start =
      now.state <= InstanceState::pending && code == ReasonCode::action_planned;
  return !about_to_start || before->state == InstanceState::running;
}

// Returns why a resource is degraded or has failed, such as ", because kv-n-1 is unhealthy". The
// instance's own event has the details.
std::string describe_impairment(const ResourceStatus& resource) {
  if (resource.state != ResourceState::degraded && resource.state != ResourceState::failed)
    return {};
  if (resource.reason_code == ReasonCode::quarantined) return ", because it is not being managed";
  std::vector<std::string> causes;
  for (const InstanceStatus& instance : resource.instances) {
    const std::string& name = instance.name.value;
    if (instance.state == InstanceState::unknown) {
      causes.push_back("the state of " + name + " is unknown");
    } else if (instance.state == InstanceState::failed) {
      causes.push_back(name + " has failed");
    } else if (is_unhealthy(instance.health)) {
      causes.push_back(name + " is unhealthy");
    } else if (instance.is_faulty && instance.state == InstanceState::pending) {
      causes.push_back(name + " cannot start");
    } else if (instance.is_faulty || instance.reason.code == ReasonCode::resize_blocked ||
               instance.reason.code == ReasonCode::cloud_init_failed ||
               instance.reason.code == ReasonCode::service_problem ||
               instance.reason.code == ReasonCode::health_check_unknown) {
      causes.push_back("of " + name + ": " + instance.reason.text);
    } else if (instance.host && instance.redundancy && instance.redundancy->blocked) {
      causes.push_back("the disk of " + name + " has no replica");
    }
  }
  if (causes.empty()) return {};
  return ", because " + causes.front() +
         (causes.size() > 1 ? " (and " + std::to_string(causes.size() - 1) + " more)" : "");
}

std::map<RoleKey, Outputs> outputs_of(const Desired& desired) {
  std::map<RoleKey, Outputs> all;
  for (const auto& [name, resource] : desired.resources()) {
    all.insert(resource.outputs.begin(), resource.outputs.end());
  }
  return all;
}

// Returns the error of each. A quarantine is news once it is stored, whichever leader finds it.
std::map<ResourceName, std::string> stored_quarantines(const Desired& desired) {
  std::map<ResourceName, std::string> all;
  for (const auto& [name, entry] : desired.quarantined()) {
    if (!find_by(desired.quarantine_changes(), &election::CatalogChange::key, quarantine_key(name)))
      all[name] = entry.error;
  }
  return all;
}

}  // namespace

EventState event_state(const InstanceStatus& instance, const EventState& before) {
  if (is_unhealthy(instance.health)) return {instance.state, instance.health};
  if (instance.health == Health::unknown && instance.state == before.state) return before;
  return {instance.state};
}

void EventRecorder::catalog_changed(const election::Catalog& /*catalog*/) {
  record_maintenance();
  record_circuit_breakers();
  record_outputs();
  const std::vector<std::string>& errors = leader_.desired().errors();
  for (const std::string& error : errors) {
    if (catalog_errors_.insert(error).second) deps_.events.add("resource", "", error);
  }
  catalog_errors_ = std::set<std::string>(errors.begin(), errors.end());
  for (const auto& [name, error] : stored_quarantines(leader_.desired())) {
    if (value_or(quarantines_, name) != error)
      deps_.events.add("resource", name.value, name.value + " is quarantined: " + error);
  }
  remember_catalog();
  images_changed();
}

void EventRecorder::remember_catalog() {
  const Desired& desired = leader_.desired();
  maintenance_ = desired.maintenance();
  breakers_ = desired.breakers();
  auto before = std::exchange(outputs_, outputs_of(desired));
  // The outputs of a quarantined resource are no news when it returns.
  if (!desired.unreadable().empty()) outputs_.merge(before);
  quarantines_ = stored_quarantines(desired);
}

void EventRecorder::after_plan(const ClusterState& cluster, const Plan& plan) {
  record_mass_failure(plan);
  record_kept_after_recovery(plan);
  record_standbys(plan);
  if (std::exchange(images_changed_, false)) record_images(cluster);
}

// A change of only the remaining time gets no event.
void EventRecorder::record_maintenance() {
  const HostMaintenance& before = maintenance_;
  const HostMaintenance& now = leader_.desired().maintenance();
  const auto emit = [&](HostId host, const std::string& what, const char* kind = "host") {
    const std::string name = host == HostId{} ? "" : leader_.host_name(host);
    deps_.events.add(kind, name, (name.empty() ? "the cluster" : name) + " " + what);
  };
  for (const auto& [host, drain] : now.drained) {
    const auto known = before.drained.find(host);
    if (known != before.drained.end() && known->second == drain) continue;
    emit(host,
         std::string(drain.for_reboot ? "is being drained for a reboot" : "is being drained") +
             (drain.vms == HostDrain::all ? "" : ", except for VMs that would lose their disks"));
  }
  for (const auto& [host, drain] : before.drained) {
    if (!now.drained.contains(host)) emit(host, "is no longer drained");
  }
  for (const auto& [host, record] : now.degraded) {
    if (!before.degraded.contains(host))
      emit(host, "is degraded: " + record.measurement, "degraded");
  }
  for (const auto& [host, record] : before.degraded) {
    if (!now.degraded.contains(host)) emit(host, "is no longer degraded", "degraded");
  }
  if (now.move && now.move != before.move) {
    deps_.events.add("instance", now.move->instance.value,
                     now.move->instance.value + ": moving from " +
                         leader_.host_name(now.move->from) + " to " +
                         leader_.host_name(now.move->to) + " to rebalance the cluster");
  }
  for (const auto& [host, record] : now.maintenance) {
    if (before.maintenance.contains(host)) continue;
    emit(host, "entered maintenance mode" + (record.left == Duration::zero()
                                                 ? std::string()
                                                 : " for " + format_duration(record.left)));
  }
  for (const auto& [host, record] : before.maintenance) {
    if (!now.maintenance.contains(host)) emit(host, "left maintenance mode");
  }
}

void EventRecorder::record_mass_failure(const Plan& plan) {
  if (plan.mass_failure == mass_failure_) return;
  mass_failure_ = plan.mass_failure;
  const char* ended = "mass-failure protection has ended: VMs of lost hosts fail over again";
  deps_.events.add("mass-failure", "", mass_failure_.empty() ? ended : mass_failure_);
}

// Reports undeclared VMs and disks that date from before a cluster recovery.
// (rule 22: bootstrap and recovery)
void EventRecorder::record_kept_after_recovery(const Plan& plan) {
  std::set<Kept> now(plan.kept.begin(), plan.kept.end());
  for (const Kept& kept : now) {
    if (kept_.contains(kept)) continue;
    deps_.events.add(
        "instance", kept.instance.value,
        kept.instance.value + " on " + leader_.host_name(kept.host) + " " + why_kept(kept));
  }
  kept_ = std::move(now);
}

// Warns of images whose content differs between hosts, since placement would then choose it.
void EventRecorder::record_images(const ClusterState& cluster) {
  std::set<std::string> now;
  for (const DesiredResource& resource : cluster.desired) {
    for (const Instance& instance : resource.instances) now.insert(instance.image);
  }
  std::set<std::string> differences;
  for (const std::string& image : now) {
    const std::string difference = image_difference(cluster.hosts, image);
    if (difference.empty()) continue;
    differences.insert(difference);
    if (image_differences_.contains(difference)) continue;
    deps_.events.add("image", image, "warning: " + difference + "; see: agentctl image list");
  }
  image_differences_ = std::move(differences);
}

// Reports each circuit breaker that has opened, was reset or has closed.
void EventRecorder::record_circuit_breakers() {
  const auto& before = breakers_;
  const auto& now = leader_.desired().breakers();
  const auto emit = [&](const CircuitBreakerKey& key, const std::string& what) {
    deps_.events.add(
        "circuit-breaker", key.first.value,
        key.first.value + ": circuit breaker of role " + key.second.value + " " + what);
  };
  for (const auto& [key, breaker] : now) {
    const auto known = before.find(key);
    const bool was_open = known != before.end() && !known->second.reset;
    if (breaker.reset && was_open) emit(key, "was reset");
    const bool opens = !was_open || known->second != breaker;
    if (breaker.reset || !opens || dispatcher_.is_breaker_renewal(breaker)) continue;
    emit(key, "opened: " + breaker.reason);
    deps_.observer.circuit_breaker_opened(breaker);
  }
  for (const auto& [key, breaker] : before) {
    if (now.contains(key)) continue;
    if (!breaker.reason.empty()) {
      emit(key, "closed");
    } else {  // The breaker was never open. It only made the hosts reset their restart counts.
      deps_.events.add(
          "circuit-breaker", key.first.value,
          key.first.value + ": restart policy of role " + key.second.value + " was reset");
    }
  }
}

// Reports only the keys, since the values may be secrets.
void EventRecorder::record_outputs() {
  for (const auto& [key, outputs] : outputs_of(leader_.desired())) {
    const auto known = outputs_.find(key);
    if (known != outputs_.end() && known->second == outputs) continue;
    const std::string keys = manifests::join(outputs, ", ", &Outputs::value_type::first);
    deps_.events.add(
        "outputs", key.first.value,
        key.first.value + ": role " + key.second.value + " published outputs: " + keys);
  }
}

void EventRecorder::record_transitions(const std::vector<ResourceStatus>& status) {
  std::size_t instances = 0;
  for (const ResourceStatus& resource : status) {
    instances += resource.instances.size();
    for (const InstanceStatus& instance : resource.instances) {
      record_instance(instance);
      record_disk(instance);
    }
    const auto [entry, is_new] = resource_states_.try_emplace(resource.name);
    const bool changed = std::exchange(entry->second, resource.state) != resource.state;
    const bool steady =
        resource.state == ResourceState::running || resource.state == ResourceState::stopped;
    if (is_new ? steady : !changed) continue;
    deps_.events.add("resource", resource.name.value,
                     resource.type + " " + resource.name.value + ": " + to_string(resource.state) +
                         describe_impairment(resource));
  }
  // Everything in `status` has an entry now, so any further entry belongs to something deleted.
  if (instance_states_.size() != instances || resource_states_.size() != status.size())
    forget_deleted(status);
}

void EventRecorder::record_instance(const InstanceStatus& instance) {
  const auto [entry, is_new] = instance_states_.try_emplace(instance.name);
  const EventState now = event_state(instance, entry->second);
  const EventState before = std::exchange(entry->second, now);
  if (!is_new && before == now) return;
  const ReasonCode code = instance.reason.code;
  if (!is_noteworthy(is_new ? std::nullopt : std::optional(before), now, code)) return;
  std::string text = instance.name.value + ": " + to_string(now.state);
  if (instance.host) text += " on " + leader_.host_name(*instance.host);
  if (instance.cloud) text += " in cloud " + instance.cloud->cloud;
  if (now.bad_health || (before.bad_health && instance.health == Health::passing)) {
    text += ", health check " + to_string(instance.health);
  }
  const bool faulty = now.bad_health || now.state == InstanceState::failed;
  if (!instance.reason.empty() && (faulty || !is_routine(code)))
    text += ": " + instance.reason.text;
  deps_.events.add("instance", instance.name.value, text);
}

// A new disk has no replica yet, and a new leader repeats nothing but a blocked disk. A promotion
// has the event of its action.
void EventRecorder::record_disk(const InstanceStatus& instance) {
  if (!instance.redundancy) {
    if (!disk_states_.empty()) disk_states_.erase(instance.name);
    return;
  }
  const DiskRedundancy& now = *instance.redundancy;
  const auto [entry, is_new] = disk_states_.try_emplace(instance.name, now);
  DiskRedundancy& before = entry->second;
  const bool changed =
      before.state != now.state || before.replica != now.replica || before.in_sync != now.in_sync;
  const bool newly_blocked = now.blocked && (is_new || !before.blocked);
  if (!changed && !newly_blocked) return;
  before = now;
  if (now.state == ReplicationState::promoting) return;
  const std::string primary = leader_.host_name(now.primary);
  std::string hosts = primary;
  for (const HostId host : now.in_sync)
    hosts += (host == now.in_sync.back() ? " and " : ", ") + leader_.host_name(host);
  std::string text =
      "degraded: only " + hosts + (now.in_sync.empty() ? " has" : " have") + " the current data";
  if (now.state == ReplicationState::in_sync) {
    text = "in sync on " + hosts;
  } else if (now.state == ReplicationState::syncing) {
    text = "syncing from " + primary + " to " + leader_.host_name(now.target);
  } else if (now.blocked) {
    text += ", and no replica is being made: " + now.reason;
  }
  deps_.events.add("disk", instance.name.value, instance.name.value + ": disk is " + text);
}

// The boot and the removal of a standby have the events of their actions.
void EventRecorder::record_standbys(const Plan& plan) {
  for (const auto& [name, now] : plan.standbys) {
    const StandbyStatus before = value_or(standbys_, name);
    if (now.state == StandbyStatus::State::ready && before.state == StandbyStatus::State::booting) {
      deps_.events.add("instance", name.value,
                       name.value + ": standby is ready on " + leader_.host_name(now.host));
    } else if (now.blocked && !before.blocked) {
      deps_.events.add("instance", name.value, name.value + " has no standby: " + now.reason);
    } else if (now.has_failed_script && !before.has_failed_script) {
      deps_.events.add("instance", name.value,
                       name.value + ": its standby is ready, but " + now.reason);
    }
  }
  standbys_ = plan.standbys;
}

void EventRecorder::forget_deleted(const std::vector<ResourceStatus>& status) {
  std::set<InstanceName> seen;
  std::set<ResourceName> resources;
  for (const ResourceStatus& resource : status) {
    resources.insert(resource.name);
    for (const InstanceStatus& instance : resource.instances) seen.insert(instance.name);
  }
  std::erase_if(instance_states_, [&](const auto& entry) { return !seen.contains(entry.first); });
  std::erase_if(disk_states_, [&](const auto& entry) { return !seen.contains(entry.first); });
  std::erase_if(resource_states_,
                [&](const auto& entry) { return !resources.contains(entry.first); });
}

}  // namespace cierzo
