#include "tests/simulation/cluster/collisions/tasks.hpp"

#include <algorithm>

#include "agent/cluster/backup_records.hpp"
#include "agent/proto/jobs/records.hpp"
#include "resources/desired/desired.hpp"
#include "resources/os/task_control.hpp"
#include "tests/support/drivers/snapshots.hpp"

namespace cierzo::simulation {
namespace {

using namespace std::chrono_literals;

constexpr Duration orphaned_task_limit = 60s;  // As in the TaskRunner.

bool takes_long(jobs::Kind kind) {
  return kind == jobs::BACKUP || kind == jobs::RESTORE || kind == jobs::CLONE ||
         kind == jobs::VERIFY || kind == jobs::REHEARSAL || kind == jobs::PRUNE;
}

void end_task(jobs::Status& status, const std::string& error) {
  status.set_state(error.empty() ? jobs::SUCCEEDED : jobs::FAILED);
  status.set_message(error);
}

}  // namespace

void SimulatedTasks::received(HostId at, HostId from, const JobMessage& bytes) {
  jobs::Message asked;
  if (!asked.ParseFromString(bytes.bytes)) return;
  if (!asked.has_start() && !asked.has_poll() && !asked.has_cancel()) return;
  const std::string id = asked.has_start()  ? asked.start().id()
                         : asked.has_poll() ? asked.poll()
                                            : asked.cancel();
  if (const Task* known = find_value(tasks_, std::pair(at, id));
      known != nullptr && known->agent_run != cluster_.agent_runs(at))
    tasks_.erase({at, id});
  if (asked.has_start() && !tasks_.contains({at, id})) start(at, asked.start());
  jobs::Message reply;
  if (Task* task = find_value(tasks_, std::pair(at, id))) {
    task->polled = cluster_.now();
    if (asked.has_cancel() && !has_ended(task->status.state()))
      end_task(task->status, "it was canceled");
    *reply.mutable_status() = task->status;
  }
  reply.mutable_status()->set_id(id);
  cluster_.send_from(at, from, JobMessage{reply.SerializeAsString()});
}

void SimulatedTasks::start(HostId at, const jobs::Task& order) {
  const bool is_long = takes_long(order.kind()) && !order.discards();
  Task& task = tasks_[{at, order.id()}] = {
      .order = order,
      .status = {},
      .agent_run = cluster_.agent_runs(at),
      .ends = cluster_.now() + (is_long ? cluster_.random.between(longest_ / 3, longest_) : 0s)};
  task.status.set_state(jobs::RUNNING);
  task.status.set_message("working");
  if (const std::string error = read_source(at, task); !error.empty()) end_task(task.status, error);
}

void SimulatedTasks::advance() {
  for (auto& [key, task] : tasks_) {
    const HostId at = key.first;
    if (has_ended(task.status.state()) || cluster_.agent(at) == nullptr ||
        task.agent_run != cluster_.agent_runs(at))
      continue;
    if (cluster_.now() - task.polled > orphaned_task_limit) {
      end_task(task.status, "the leader stopped responding");
    } else if (cluster_.now() >= task.ends) {
      end_task(task.status, finish(at, task));
    }
  }
}

std::string SimulatedTasks::read_source(HostId at, Task& task) {
  const jobs::Task& order = task.order;
  const bool clones = order.kind() == jobs::CLONE && !order.discards();
  const InstanceName name{clones ? order.part().source() : order.part().instance()};
  if (name.value.empty() ||
      (!clones && order.kind() != jobs::BACKUP && order.kind() != jobs::SNAPSHOT))
    return {};
  if (clones && !order.snapshot().empty()) {
    const DiskData* taken = find_snapshot(order.snapshot(), name.value);
    if (taken != nullptr) task.read = *taken;
    return taken != nullptr ? "" : "the snapshot is gone";
  }
  FakeProvider& host = cluster_.provider(at);
  const FakeDisks::Overlay* disk = host.snapshots().find_disk(name, order.part().replica());
  if (disk == nullptr) return "this host has no disk of " + name.value;
  task.read = disk->data;
  if (order.part().replica() != 0) return {};
  const auto vms = host.vms();
  const FakeProvider::VmSnapshot* vm = find_value(vms, name);
  if ((vm != nullptr) != order.part().running()) return name.value + " was started or stopped";
  if (vm != nullptr) task.read_from = vm->process;
  return {};
}

std::string SimulatedTasks::finish(HostId at, Task& task) {
  const jobs::Task& order = task.order;
  const backup::Part& part = order.part();
  FakeProvider& host = cluster_.provider(at);
  const auto vms = host.vms();
  const auto is_source = [&](const auto& vm) { return vm.second.process == task.read_from; };
  if (task.read_from && std::ranges::none_of(vms, is_source)) return "the VM has ended";
  const Backup* backup = find_backup(order);
  switch (order.kind()) {
    case jobs::BACKUP:
      store_backup(task);
      *task.status.mutable_missing() = order.missing();
      return {};
    case jobs::PROBE:  // All hosts share the directory.
      task.status.mutable_directory()->set_has_marker(true);
      return {};
    case jobs::LIST:
      for (const auto& [id, stored] : backups_) {
        if (stored.is_complete) *task.status.add_backups() = stored.listed;
      }
      return {};
    case jobs::INSPECT:
    case jobs::VERIFY:
      if (backup == nullptr) return "there is no such backup";
      *task.status.add_backups() = backup->listed;
      *task.status.mutable_declaration() = backup->declaration;
      return {};
    case jobs::RESTORE:
      if (backup == nullptr) return "there is no such backup";
      return adopt(at, order, backup->disks.at(part.source()));
    case jobs::CLONE:
      if (!order.discards()) return adopt(at, order, task.read);
      (void)host.disks().purge({part.instance()}, part.disk_id());  // It may not exist.
      return {};
    case jobs::SNAPSHOT: {
      FakeDisks::Overlay* disk = host.snapshots().find_disk({part.instance()}, part.replica());
      if (disk == nullptr) return "this host has no disk of " + part.instance();
      // The real tasks agree on one instant for all copies of a disk.
      disk->snapshots[order.snapshot()] =
          snapshots_.try_emplace({order.snapshot(), part.instance()}, task.read).first->second;
      return {};
    }
    default:  // The others change no disk of a resource.
      return {};
  }
}

void SimulatedTasks::store_backup(const Task& task) {
  const jobs::Task& order = task.order;
  Backup& backup = backups_[order.backup()];
  backup.listed.set_id(order.backup());
  backup.listed.set_resource(order.resource());
  backup.listed.set_cluster(order.cluster());
  backup.listed.set_time(order.time());
  backup.listed.set_sequence(order.sequence());
  backup.listed.set_only_instance(order.only_instance());
  if (order.part_index() == 0) *backup.listed.mutable_missing() = order.missing();
  backup.declaration = order.declaration();
  const std::string& instance = order.part().instance();
  if (!instance.empty() && backup.disks.emplace(instance, task.read).second)
    backup.listed.add_instances(instance);
  backup.parts.insert(order.part_index());
  backup.is_complete = backup.parts.size() == order.part_count();
}

std::string SimulatedTasks::adopt(HostId at, const jobs::Task& order, const DiskData& data) {
  std::string error;
  const auto declared = from_declaration(order.declaration(), error);
  const Instance* instance = declared ? find_instance(*declared, order.part().instance()) : nullptr;
  if (instance == nullptr) return order.part().instance() + " is not declared";
  FakeDisks& disks = cluster_.provider(at).disks();
  const std::string& id = order.part().disk_id();
  TaskControl control;
  disks.adopt(*instance, id, {.files = {{"", "/dev/null"}}, .disk_id = {}, .shared_format = {}},
              "it was fetched", {}, control);
  for (FakeDisks::Retained& disk : disks.retained) {
    if (disk.listed.id == id) disk.overlay.data = data;
  }
  fetched_[id] = data;
  return {};
}

const SimulatedTasks::Backup* SimulatedTasks::find_backup(const jobs::Task& order) const {
  const Backup* newest = nullptr;
  for (const auto& [id, backup] : backups_) {
    const bool is_wanted = order.backup().empty() ? backup.listed.resource() == order.resource()
                                                  : id == order.backup();
    if (is_wanted && backup.is_complete &&
        (newest == nullptr || backup.listed.sequence() > newest->listed.sequence()))
      newest = &backup;
  }
  return newest;
}

const DiskData* SimulatedTasks::find_fetched(const std::string& disk_id) const {
  return find_value(fetched_, disk_id);
}

const DiskData* SimulatedTasks::find_snapshot(const std::string& id,
                                              const std::string& instance) const {
  return find_value(snapshots_, std::pair(id, instance));
}

}  // namespace cierzo::simulation
