#include "tests/simulation/cluster/collisions/model.hpp"

#include <algorithm>
#include <ranges>
#include <utility>

#include "agent/cluster/backup_records.hpp"
#include "agent/cluster/revisions.hpp"
#include "agent/leader/jobs/coordinator.hpp"

namespace cierzo::simulation {
namespace {

bool is_undeleted(const election::Catalog& catalog, const Instance& vm) {
  const auto declares_it = [&](const auto& role) {
    return std::ranges::any_of(role.second.slots, [&](const Slot& slot) {
      return slot.vm == vm.name && slot.since == vm.since;
    });
  };
  return std::ranges::any_of(history_of(catalog, vm.resource), [&](const Revision& revision) {
    return revision.what == "undeleted" &&
           std::ranges::any_of(revision.resource.roles, declares_it);
  });
}

}  // namespace

void WriteModel::advance() {
  const std::optional<HostId> leads = cluster_.leader();
  const Agent* agent = leads ? cluster_.agent(*leads) : nullptr;
  const Leader* leader = agent != nullptr ? agent->leader() : nullptr;
  if (leader == nullptr || leader->desired().resources().empty() ||
      agent->node().committed().stamp == seen_)
    return visit_vms(true);
  const election::Catalog& catalog = agent->node().committed();
  seen_ = catalog.stamp;
  const std::string& id = agent->node().record().cluster;
  follow_declarations(*leader, catalog, std::exchange(cluster_id_, id) != id);
  std::multimap<std::uint64_t, const jobs::Job*> ended;
  for (const auto& [job_id, job] : leader->jobs().records()) {
    if (granted_.insert(job_id).second) grant_for_job(*leader, job);
    if (has_ended(job.state()) && settled_.insert(job_id).second)
      ended.emplace(job.end_number(), &job);
  }
  visit_vms(false);  // A VM may have started on a job's disk just before that job ended.
  for (const auto& [number, job] : ended) settle_job(*job);
  visit_vms(true);
}

void WriteModel::allow(const InstanceName& name, std::optional<DiskData> content) {
  if (Life* life = find_value(lives_, name))
    life->grants.push_back({.content = std::move(content)});
}

void WriteModel::follow_declarations(const Leader& leader, const election::Catalog& catalog,
                                     bool was_recovered) {
  for (auto& [name, life] : lives_)
    life.is_gone = life.is_gone || leader.desired().find(life.resource) == nullptr;
  for (const auto& [name, desired] : leader.desired().resources()) {
    if (desired.resource->ensure == Ensure::absent) continue;
    for (const Instance& vm : desired.instances) {
      Life& life =
          lives_.try_emplace(vm.name, Life{.resource = name, .since = vm.since, .image = vm.image})
              .first->second;
      // A renamed resource keeps its VMs.
      if (std::exchange(life.resource, name) != name) life.is_gone = false;
      if (std::exchange(life.image, vm.image) != vm.image) allow(vm.name, DiskData{});
      // After a recovery, a new resource has no `since`, so that it adopts what is left.
      const bool is_new =
          std::exchange(life.since, vm.since) != vm.since && vm.since != Incarnation{};
      if (!(std::exchange(life.is_gone, false) || is_new) || was_recovered) continue;
      if (!is_undeleted(catalog, vm)) {
        life = {.resource = name, .since = vm.since, .image = vm.image, .was_replaced = true};
      } else if (life.was_replaced) {  // Which of the deleted resources it is, is not followed.
        allow(vm.name, std::nullopt);
      }
    }
  }
}

void WriteModel::grant_for_job(const Leader& leader, const jobs::Job& job) {
  const bool rolls_back = job.kind() == jobs::SNAPSHOT_ROLLBACK;
  const DesiredResource* desired = leader.desired().find({job.resource()});
  if (desired == nullptr || (!rolls_back && job.kind() != jobs::RESTORE && !job.has_clone()))
    return;
  for (const Instance& vm : desired->instances) {
    const backup::Part* part = find_by(job.parts(), &backup::Part::instance, vm.name.value);
    Life* life = find_value(lives_, vm.name);
    if (life == nullptr || (rolls_back ? !includes_instance(job, vm.name.value) : part == nullptr))
      continue;
    const bool is_stopped = (desired->resource->ensure == Ensure::stopped ||
                             leader.desired().stopped_instances().contains(vm.name)) &&
                            !cluster_.host_of_vm(vm.name);
    life->grants.push_back(
        {.job = job.id(),
         .disk_id = rolls_back ? "" : part->disk_id(),
         .snapshot = job.snapshot().target().id(),
         .is_open = true,
         .was_stopped = is_stopped && (holds_survive_leaders_ || life->acknowledged.empty())});
  }
}

// A job that has failed may still have switched some disks, so its grants last until the next
// start.
void WriteModel::settle_job(const jobs::Job& job) {
  for (auto& [name, life] : lives_) {
    const auto grant = std::ranges::find(life.grants, job.id(), &Grant::job);
    if (grant == life.grants.end()) continue;
    const DiskData* content = content_of(*grant, name);
    grant->is_open = false;
    if (job.state() != jobs::SUCCEEDED && !grant->is_delivered) continue;
    // A later job may have replaced the disk again before the model has looked.
    const bool is_overtaken = std::ranges::any_of(
        life.grants, [](const Grant& other) { return other.is_open && other.is_delivered; });
    if (!grant->is_delivered && !is_overtaken && content != nullptr && job.warnings().empty()) {
      if (grant->was_stopped && grant->has_served)
        fail("data: " + name.value + " has served clients before job " + job.id() +
             " replaced its disk");
      life.acknowledged = *content;
      life.is_exact = true;
    } else if (!grant->is_delivered) {
      continue;  // A warning may say that this instance was left out.
    } else if (!cluster_.host_of_vm(name)) {
      continue;  // The disk that was seen may have been that of an earlier job for the same data.
    }
    life.grants.erase(grant);
  }
}

const DiskData* WriteModel::content_of(const Grant& grant, const InstanceName& name) const {
  if (!grant.disk_id.empty()) return tasks_.find_fetched(grant.disk_id);
  if (!grant.snapshot.empty()) return tasks_.find_snapshot(grant.snapshot, name.value);
  return grant.content ? &*grant.content : nullptr;
}

void WriteModel::visit_vms(bool writes) {
  std::map<std::string, InstanceName> users;
  for (std::uint32_t id = 1; id <= cluster_.hosts(); ++id) {
    FakeProvider& host = cluster_.provider(HostId{id});
    for (const auto& [name, vm] : host.vms()) {
      if (!vm.runs) continue;
      for (const std::string& address : host.addresses(name)) {
        if (const auto [other, is_new] = users.emplace(address, name); !is_new)
          fail("S2: " + name.value + " and " + other->second.value + " both use " + address);
      }
      Life* life = find_value(lives_, name);
      if (life == nullptr || vm.incarnation < life->since || vm.incarnation < life->vm) continue;
      if (vm.incarnation != life->vm || life->host != HostId{id}) {
        life->vm = vm.incarnation;
        life->host = HostId{id};
        check_start(name, *life, host.data(name));
      }
      if (writes) write(name, *life, host);
    }
  }
}

void WriteModel::check_start(const InstanceName& name, Life& life, const DiskData& on_disk) {
  const bool is_whole = life.is_exact ? on_disk == life.acknowledged
                                      : std::ranges::includes(on_disk, life.acknowledged);
  const auto has_content = [&](const Grant& grant) {
    const DiskData* content = content_of(grant, name);
    return content != nullptr && *content == on_disk;
  };
  const auto allows_any = [](const Grant& grant) { return !grant.content && grant.job.empty(); };
  auto used = std::ranges::find_if(
      life.grants, [&](const Grant& grant) { return !grant.is_delivered && has_content(grant); });
  // An equal disk may have been the instance's own, and the job's may be yet to come.
  if (used == life.grants.end()) used = std::ranges::find_if(life.grants, has_content);
  if (used == life.grants.end()) used = std::ranges::find_if(life.grants, allows_any);
  if (!is_whole && used == life.grants.end()) {
    fail("data: " + name.value + " starts with " + std::to_string(on_disk.size()) +
         " writes that are not its " + std::to_string(life.acknowledged.size()));
  } else if (!is_whole && used->was_stopped && used->has_served) {
    fail("data: " + name.value + " has served clients before job " + used->job +
         " replaced its disk");
  }
  if (!is_whole && used != life.grants.end() && used->job.empty()) life.grants.erase(used);
  for (Grant& grant : life.grants) grant.is_delivered = grant.is_delivered || has_content(grant);
  std::erase_if(life.grants,
                [](const Grant& grant) { return !grant.job.empty() && !grant.is_open; });
  life.acknowledged = on_disk;
  life.is_exact = false;
}

void WriteModel::write(const InstanceName& name, Life& life, FakeProvider& host) {
  if (std::exchange(life.is_exact, false))
    fail("data: the job for " + name.value + " has succeeded, but its former VM still runs");
  if (!host.write_data(name, ++last_write_)) return;
  life.acknowledged.push_back(last_write_);
  for (Grant& grant : life.grants) grant.has_served = true;
}

}  // namespace cierzo::simulation
