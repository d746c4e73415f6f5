#include "agent/api/jobs/collisions.hpp"

#include <algorithm>
#include <tuple>
#include <unordered_map>

namespace cierzo::api {
namespace {

bool has_same_disks(const Instance& was, const Instance& is) {
  const auto disks = [](const Instance& vm) {
    return std::tie(vm.image, vm.disk, vm.stateful, vm.since, vm.disk_bytes, vm.volumes,
                    vm.storage_class, vm.external_disks);
  };
  return disks(was) == disks(is);
}

}  // namespace

JobMeeting meet_open_jobs(const std::vector<Collision>& collisions, const std::string& refusal) {
  std::vector<std::string> warnings;
  for (const auto& [answer, job] : collisions) {
    switch (answer) {
      case CollisionAnswer::refused:
        return std::unexpected(refused(refusal + ": " + name_job(*job) + " has not ended", {},
                                       "wait for it: agentctl job show --wait " + job->id() +
                                           ". Or end it: agentctl job cancel " + job->id()));
      case CollisionAnswer::ends:
        warnings.push_back("this ends " + name_job(*job));
        break;
      case CollisionAnswer::waits:
        warnings.push_back("the stopped VMs of " + job->resource() + " start when " +
                           name_job(*job) + " has ended");
        break;
      case CollisionAnswer::interrupts:
        warnings.push_back(name_job(*job) +
                           " may fail, because this starts or interrupts a VM that it reads");
        break;
    }
  }
  return warnings;
}

JobMeeting meet_open_jobs(const std::vector<Intent>& command, const JobRecords& records,
                          const std::string& refusal) {
  return meet_open_jobs(find_collisions(command, records), refusal);
}

std::vector<election::CatalogChange> withdraw_starts(const std::string& resource,
                                                     const JobRecords& records) {
  std::vector<election::CatalogChange> changes;
  for (const auto& [id, open] : records) {
    if (has_ended(open.state()) || open.resource() != resource ||
        (!open.backup().start() && !open.clone().start()))
      continue;
    jobs::Job job = open;
    if (job.has_clone()) {
      job.mutable_clone()->clear_start();
    } else {
      job.mutable_backup()->clear_start();
      job.mutable_backup()->clear_was_running();
    }
    changes.push_back({.key = job_key(id), .value = job.SerializeAsString()});
  }
  return changes;
}

std::vector<Intent> intents_of_change(const DesiredResource& before, const DesiredResource& after,
                                      const ClusterState& cluster, bool restarts) {
  const std::string& name = before.resource->name.value;
  const Ensure was = before.resource->ensure;
  const Ensure is = after.resource->ensure;
  if (was == Ensure::absent) return {};
  if (is == Ensure::absent) return {{.uses = Use::deletes, .resource = name}};
  std::vector<Intent> intents;
  if (was == Ensure::running && (restarts || is == Ensure::stopped))
    intents.push_back({.uses = Use::interrupts, .resource = name});
  if (was == Ensure::stopped && is == Ensure::running)
    intents.push_back({.uses = Use::starts, .resource = name});
  std::unordered_map<std::string_view, const Instance*> declared;
  for (const Instance& vm : after.instances) declared.emplace(vm.name.value, &vm);
  for (const Instance& vm : before.instances) {
    const Instance* next = value_or(declared, vm.name.value);
    if (next == nullptr || !has_same_disks(vm, *next)) {
      intents.push_back({.uses = Use::redeclares_disks | (next == nullptr ? Use::interrupts : 0U),
                         .resource = name,
                         .instance = vm.name.value});
    }
    if (is == Ensure::running && cluster.jobs.held.contains(vm.name))
      intents.push_back({.uses = Use::starts, .resource = name});
  }
  return intents;
}

}  // namespace cierzo::api
