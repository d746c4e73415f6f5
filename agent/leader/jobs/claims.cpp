#include "agent/leader/jobs/claims.hpp"

#include <algorithm>
#include <set>

#include "agent/cluster/backup_records.hpp"
#include "agent/leader/jobs/conflicts.hpp"

namespace cierzo {
namespace {

// It ends the name under which a job stops an instance.
constexpr std::string_view gave_no_data = ", which gave it no data";

// Returns the declared instance that a job without a resource is about, or null.
const Instance* find_lone_subject(const jobs::Job& job, const Desired& desired) {
  const InstanceName name{std::string(intents_of(job)[0].instance)};
  if (!job.resource().empty() || name.value.empty()) return nullptr;
  if (const DesiredResource* known = desired.find({job.request().resource()}))
    return find_by(known->instances, &Instance::name, name);
  for (const auto& [resource, declared] : desired.resources()) {
    if (const Instance* found = find_by(declared.instances, &Instance::name, name)) return found;
  }
  return nullptr;
}

std::set<std::string> list_declarations(const jobs::Job& job, const Desired& desired) {
  std::set<std::string> all;
  if (const Instance* vm = find_lone_subject(job, desired)) all.insert(to_string(vm->since));
  if (job.has_clone()) all.insert(job.clone().since());
  const ResourceName name{job.has_clone() ? job.clone().source() : job.resource()};
  if (const DesiredResource* resource = desired.find_declared(name)) {
    for (const Instance* vm : resource->instances_and_surplus()) all.insert(to_string(vm->since));
  }
  return all;
}

bool is_claimed(const jobs::Claim& claim, const Instance& vm) {
  return claim.declared().empty() || std::ranges::contains(claim.declared(), to_string(vm.since));
}

// A VM that runs keeps running, and may fail over, until the job switches its disks.
// (rule 39.3: held VMs)
bool must_hold(const jobs::Job& job, const DesiredResource& resource, const Instance& vm,
               const Desired& desired) {
  if (job.has_clone() || job.backup().start()) return true;
  const bool is_resource_stopped = resource.resource->ensure == Ensure::stopped;
  const DiskRecord* record = find_value(desired.disk_records(), vm.name);
  // The other instances of a new resource wait for restores of their own.
  if (!includes_instance(job, vm.name.value))
    return is_resource_stopped && vm.stateful && !has_data(vm.name, desired, {});
  // Only a disk that the cluster manages has a record, which shows whether it has data.
  const bool would_start_empty =
      vm.stateful && storage_traits(vm.disk).managed && !has_data(vm.name, desired, {});
  return is_resource_stopped || desired.stopped_instances().contains(vm.name) ||
         would_start_empty || (record != nullptr && record->abandoned);
}

}  // namespace

jobs::Claim extend_claim(jobs::Claim known, const jobs::Job& job, const Desired& desired) {
  if (known.declared().empty()) {
    const std::set<std::string> declared = list_declarations(job, desired);
    known.mutable_declared()->Assign(declared.begin(), declared.end());
  }
  const DesiredResource* resource =
      job_does(job, Use::replaces_disks) ? find_claimed(known, job.resource(), desired) : nullptr;
  if (resource == nullptr) return known;
  std::set<std::string> held(known.held().begin(), known.held().end());
  for (const Instance& vm : resource->instances) {
    if (must_hold(job, *resource, vm, desired)) held.insert(vm.name.value);
  }
  known.mutable_held()->Assign(held.begin(), held.end());
  return known;
}

const DesiredResource* find_claimed(const jobs::Claim& claim, const std::string& resource,
                                    const Desired& desired) {
  const DesiredResource* found = desired.find_declared({resource});
  if (found == nullptr || found->resource->ensure == Ensure::absent) return nullptr;
  const std::vector<const Instance*> all = found->instances_and_surplus();
  const auto is_own = [&](const Instance* vm) { return is_claimed(claim, *vm); };
  return all.empty() || std::ranges::any_of(all, is_own) ? found : nullptr;
}

std::string why_claim_is_void(const jobs::Claim& claim, const jobs::Job& job,
                              const Desired& desired) {
  for (const Intent& intent : intents_of(job)) {
    if ((intent.uses & Use::needs_resource) == 0) continue;
    const std::string name(intent.resource);
    const bool is_undecodable =
        desired.find_declared({name}) == nullptr && desired.unreadable().contains({name});
    if (!is_undecodable && find_claimed(claim, name, desired) == nullptr)
      return name + " was deleted";
  }
  const Instance* vm = find_lone_subject(job, desired);
  return vm == nullptr || is_claimed(claim, *vm) ? "" : "it was deleted and declared again";
}

bool has_data(const InstanceName& name, const Desired& desired,
              const std::vector<Observed>& observed) {
  if (const DiskRecord* record = find_value(desired.disk_records(), name);
      record != nullptr && record->host != HostId{})
    return !record->abandoned;
  return std::ranges::any_of(observed, [&](const Observed& seen) {
    return seen.name == name && (seen.presence != Presence::absent || seen.has_local_disk);
  });
}

bool is_stopped_without_data(const std::string& stopped_by) {
  return stopped_by.ends_with(gave_no_data);
}

std::vector<election::CatalogChange> release_held_instances(const jobs::Claim& claim,
                                                            const jobs::Job& job,
                                                            bool has_succeeded,
                                                            const Desired& desired,
                                                            const std::vector<Observed>& observed) {
  const DesiredResource* resource = find_claimed(claim, job.resource(), desired);
  if (resource == nullptr) return {};
  const bool starts_all = has_succeeded && (job.has_clone() || job.backup().start());
  std::vector<election::CatalogChange> changes;
  for (const Instance& vm : resource->instances) {
    if (!std::ranges::contains(claim.held(), vm.name.value)) continue;
    const std::string* stopped_by = find_value(desired.stopped_instances(), vm.name);
    if (has_succeeded &&
        std::ranges::contains(job.parts(), vm.name.value, &backup::Part::instance)) {
      if (stopped_by != nullptr && is_stopped_without_data(*stopped_by))
        changes.push_back({.key = instance_stop_key(vm.name), .value = std::nullopt});
    } else if (vm.stateful && !starts_all && stopped_by == nullptr &&
               !has_data(vm.name, desired, observed)) {
      changes.push_back(
          {.key = instance_stop_key(vm.name), .value = name_job(job) + std::string(gave_no_data)});
    }
  }
  return changes;
}

}  // namespace cierzo
