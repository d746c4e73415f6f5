#include "agent/leader/event_recorder.hpp"

#include <set>
#include <utility>

#include "resources/common/text.hpp"
#include "resources/scheduler/placement.hpp"

namespace cierzo {
namespace {

std::string in_tenths_of_seconds(Duration duration) {
  const auto tenths = std::chrono::duration_cast<std::chrono::milliseconds>(duration).count() / 100;
  return std::to_string(tenths / 10) + "." + std::to_string(tenths % 10) + " s";
}

std::map<RoleKey, Outputs> outputs_of(const Desired& desired) {
  std::map<RoleKey, Outputs> all;
  for (const auto& [name, resource] : desired.resources()) {
    all.insert(resource.outputs.begin(), resource.outputs.end());
  }
  return all;
}

}  // namespace

std::string to_string(const EventState& shown) {
  return to_string(shown.state) + (shown.bad_health ? ", " + to_string(*shown.bad_health) : "");
}

EventState event_state(const InstanceStatus& instance, const EventState& before) {
  if (is_unhealthy(instance.health)) return {instance.state, instance.health};
  if (instance.health == Health::unknown && instance.state == before.state) return before;
  return {instance.state};
}

void EventRecorder::catalog_changed(const election::Catalog& /*catalog*/) {
  record_maintenance();
  record_circuit_breakers();
  record_outputs();
  for (const std::string& error : leader_.desired().errors()) {
    if (catalog_errors_.insert(error).second) deps_.events.add("resource", "", error);
  }
  remember_catalog();
  images_changed();
}

void EventRecorder::remember_catalog() {
  const Desired& desired = leader_.desired();
  maintenance_ = desired.maintenance();
  breakers_ = desired.breakers();
  outputs_ = outputs_of(desired);
}

void EventRecorder::after_plan(const ClusterState& cluster, const Plan& plan) {
  record_mass_failure(plan);
  record_kept(plan);
  if (std::exchange(images_changed_, false)) record_images(cluster);
}

// A change of only the remaining time gets no event.
void EventRecorder::record_maintenance() {
  const HostMaintenance& before = maintenance_;
  const HostMaintenance& now = leader_.desired().maintenance();
  const auto emit = [&](HostId host, const std::string& what) {
    const std::string name = host == HostId{} ? "" : leader_.host_name(host);
    deps_.events.add("host", name, (name.empty() ? "the cluster" : "host " + name) + ": " + what);
  };
  for (const auto& [host, drain] : now.drained) {
    const auto known = before.drained.find(host);
    if (known != before.drained.end() && known->second == drain) continue;
    emit(host, drain == HostDrain::all ? "is drained"
                                       : "is drained, but for VMs that would lose their disks");
  }
  for (const auto& [host, drain] : before.drained) {
    if (!now.drained.contains(host)) emit(host, "is not drained any more");
  }
  if (now.move && now.move != before.move) {
    deps_.events.add("instance", now.move->instance.value,
                     now.move->instance.value + ": is to move from " +
                         leader_.host_name(now.move->from) + " to " +
                         leader_.host_name(now.move->to) + ": the cluster is balanced");
  }
  for (const auto& [host, record] : now.maintenance) {
    if (before.maintenance.contains(host)) continue;
    emit(host, "in maintenance" + (record.left == Duration::zero()
                                       ? std::string()
                                       : " for " + format_duration(record.left)));
  }
  for (const auto& [host, record] : before.maintenance) {
    if (!now.maintenance.contains(host)) emit(host, "maintenance has ended");
  }
}

void EventRecorder::record_mass_failure(const Plan& plan) {
  if (plan.mass_failure == mass_failure_) return;
  if (plan.mass_failure.empty()) {
    deps_.events.add("mass-failure", "", "brake: released; what lost hosts ran is replaced again");
  } else {
    deps_.events.add("mass-failure", "",
                     plan.mass_failure + "; until then nothing of them is replaced");
  }
  mass_failure_ = plan.mass_failure;
}

// Reports what hosts still have from before a cluster recovery, if it is undeclared. (rule 22)
void EventRecorder::record_kept(const Plan& plan) {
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
    deps_.events.add("image", image, "warning: " + difference + ": see agentctl images");
  }
  image_differences_ = std::move(differences);
}

// Reports each circuit breaker that has opened, was reset or has closed.
void EventRecorder::record_circuit_breakers() {
  const auto& before = breakers_;
  const auto& now = leader_.desired().breakers();
  const auto emit = [&](const CircuitBreakerKey& key, const std::string& what) {
    deps_.events.add("circuit-breaker", key.first.value,
                     "breaker of " + key.second.value + " in " + key.first.value + " " + what);
  };
  for (const auto& [key, breaker] : now) {
    const auto known = before.find(key);
    const bool was_open = known != before.end() && !known->second.reset;
    if (breaker.reset && was_open) emit(key, "is reset");
    const bool opens = !was_open || known->second != breaker;
    if (breaker.reset || !opens || dispatcher_.is_renewal(breaker)) continue;
    emit(key, "opens: " + breaker.reason);
    deps_.observer.circuit_breaker_opened(breaker);
  }
  for (const auto& [key, breaker] : before) {
    if (now.contains(key)) continue;
    if (!breaker.reason.empty()) {
      emit(key, "is closed");
    } else {  // It was never open. It only made the hosts reset their restart counts.
      deps_.events.add("circuit-breaker", key.first.value,
                       key.second.value + " in " + key.first.value +
                           " is reset: it begins at the foot of the ladder");
    }
  }
}

// Reports only the keys, since the values may be secrets.
void EventRecorder::record_outputs() {
  for (const auto& [key, outputs] : outputs_of(leader_.desired())) {
    const auto known = outputs_.find(key);
    if (known != outputs_.end() && known->second == outputs) continue;
    std::string keys;
    for (const auto& [name, value] : outputs) keys += (keys.empty() ? "" : ", ") + name;
    deps_.events.add("outputs", key.first.value,
                     key.second.value + " of " + key.first.value + " has said: " + keys);
  }
}

void EventRecorder::record_transitions(const std::vector<ResourceStatus>& status) {
  const Time now = deps_.executor.now();
  std::size_t instances = 0;
  for (const ResourceStatus& resource : status) {
    instances += resource.instances.size();
    for (const InstanceStatus& instance : resource.instances) {
      const auto [entry, is_new] = instance_states_.try_emplace(instance.name);
      auto& [before, since] = entry->second;
      const EventState state = event_state(instance, before);
      if (!is_new && before == state) continue;
      std::string text = instance.name.value + ": ";
      if (!is_new) text += to_string(before) + " => ";
      text +=
          to_string(state) + " (" + (instance.host ? leader_.host_name(*instance.host) : "no host");
      if (!is_new) text += ", after " + in_tenths_of_seconds(now - since);
      text += ")";
      if (!instance.reason.empty()) text += ": " + instance.reason.text;
      entry->second = {state, now};
      deps_.events.add("instance", instance.name.value, text);
    }
    const auto [entry, is_new] = resource_states_.try_emplace(resource.name);
    const ResourceState before = std::exchange(entry->second, resource.state);
    if (!is_new && before == resource.state) continue;
    deps_.events.add("resource", resource.name.value,
                     resource.type + " " + resource.name.value + ": " +
                         (is_new ? "" : to_string(before) + " => ") + to_string(resource.state));
  }
  // Everything in `status` has an entry now, so any further entry belongs to something deleted.
  if (instance_states_.size() != instances || resource_states_.size() != status.size())
    forget_deleted(status);
}

void EventRecorder::forget_deleted(const std::vector<ResourceStatus>& status) {
  std::set<InstanceName> seen;
  std::set<ResourceName> resources;
  for (const ResourceStatus& resource : status) {
    resources.insert(resource.name);
    for (const InstanceStatus& instance : resource.instances) seen.insert(instance.name);
  }
  std::erase_if(instance_states_, [&](const auto& entry) { return !seen.contains(entry.first); });
  std::erase_if(resource_states_,
                [&](const auto& entry) { return !resources.contains(entry.first); });
}

}  // namespace cierzo
