// The planner's steps that protect data: waiting for a disk, restoring one, and choosing what
// happens to a superseded one. (docs/design/STORAGE.md)
#include "resources/reconciler/planner.hpp"
#include "resources/storage/reasons.hpp"
#include "resources/storage/same_storage.hpp"

namespace cierzo {
namespace {

std::string abandon_command(const InstanceName& instance) {
  return "agentctl disk abandon " + instance.value;
}

}  // namespace

Disposal retention_of(const Instance& instance) {
  return instance.stateful ? Disposal::retain_stateful : Disposal::retain;
}

std::string storage_advice(const InstanceName& instance, const Reason& refusal) {
  if (refusal.code != ReasonCode::storage_mismatch) return {};
  return ". If it is the same storage, list it under storage.shared on all hosts. To continue on "
         "other storage: " +
         abandon_command(instance);
}

// Returns true when the instance has its action or waits, because it lacks the disk with its data.
bool Planner::await_disk(const Subject& s) {
  const auto awaited = find_awaited_disk(cluster_, index_, s.desired, s.instance,
                                         rooms_.records().of(s.instance), s.copies);
  if (!awaited) return false;
  if (awaited->retained) {
    act(s.instance.name, awaited->host, RestoreDisk{awaited->retained->id, {}},
        "the instance is stateful, and its data is on that disk");
  } else {
    block(s.instance.name, false, ReasonCode::disk_unavailable,
          awaited->where +
              "; it is stateful and waits for that disk. Bring it back, or give up the data: " +
              abandon_command(s.instance.name));
  }
  return true;
}

// Carries out `agentctl disk restore`. Returns true when the instance has its action or waits.
bool Planner::restore_disk(const Subject& s) {
  const DiskRecord& record = rooms_.records().of(s.instance);
  if (record.restore.empty()) return false;
  const std::string why = "an administrator restores disk " + record.restore;
  const HostView& host = *index_.host(record.restore_host);
  const Observed* vm = s.copies.right();
  if (!StateIndex::answers(host) || !s.copies.unknown.empty()) {
    if (vm) return false;  // It serves until the restore can be finished.
    block(s.instance.name, true, ReasonCode::host_unreachable,
          why + "; " + (s.copies.unknown.empty() ? why_silent(host) : s.copies.unknown));
  } else if (!vm) {
    act(s.instance.name, host.id, RestoreDisk{record.restore, {}}, why);
  } else if (vm->run == RunState::running) {
    take_down(s, *vm, why);
  } else if (vm->run == RunState::stopping) {
    block(s.instance.name, true, ReasonCode::action_in_progress, "is stopping; " + why);
  } else {
    act(s.instance.name, vm->host, StopVm{vm->incarnation, Duration::zero(), false}, why);
  }
  return true;
}

// Returns true, and blocks the instance, while hosts are still looking at its external disks.
bool Planner::await_storage_reports(const Subject& s) {
  if (s.instance.external_disks.empty()) return false;
  for (const HostView& host : cluster_.hosts) {
    if (!StateIndex::answers(host) || !pool_rank(s.instance, host)) continue;
    const ExternalDisk* disk = find_unreported(s.instance, host);
    if (disk == nullptr) continue;
    const auto until = cluster_.storage_awaited.find(disk->source);
    if (until == cluster_.storage_awaited.end() || until->second <= cluster_.now) continue;
    look_again(until->second);
    block(s.instance.name, true, ReasonCode::waiting_for_report,
          host.name + " has not reported on " + disk->source + " yet");
    return true;
  }
  return false;
}

// Starts or resumes a VM, unless another VM has one of its writable disks. The catalog learns where
// before the command is sent.
void Planner::act_to_run(const Subject& s, HostId on, ActionSpec work, std::string reason,
                         bool always) {
  const HostView& host = *index_.host(on);
  const bool is_start = std::holds_alternative<StartVm>(work);
  if (is_start) {
    std::string conflict = rooms_.records().find_other_writer(s.instance, host);
    if (!conflict.empty())
      return block(s.instance.name, false, ReasonCode::disk_conflict, std::move(conflict));
  }
  const std::size_t before = plan_.actions.size();
  act(s.instance.name, on, std::move(work), std::move(reason), always);
  // A resumed VM keeps the external disks that it has, whatever is declared by now.
  if (plan_.actions.size() > before) rooms_.records().note_start(s.instance, host, is_start);
}

// Removes an old disk once the VM serves on another one, so that it is never taken for the current
// disk. Until then the old disk may be all that is left.
void Planner::remove_stale_disk(const Subject& s) {
  if (s.copies.disks.empty() || !s.copies.unknown.empty()) return;
  const Observed& vm = *s.copies.right();
  for (const RoleName& name : s.instance.roles) {
    if (s.desired.type->role(name)->check && role_of(vm, name).health != Health::passing) return;
  }
  const Observed& stale = *s.copies.disks.back();
  // A live migration has taken every block along, so nothing is given up.
  const bool migrated =
      stale.leave.state == Leave::State::left && stale.leave.to == vm.host && !vm.fresh_disk;
  const std::string what = migrated        ? "the VM was migrated to "
                           : vm.fresh_disk ? "the VM continued on an empty disk on "
                                           : std::string(switched_disks) + " on ";
  act(s.instance.name, stale.host,
      RemoveDisk{migrated ? Disposal::erase : retention_of(s.instance)},
      what + index_.host_name(vm.host));
}

}  // namespace cierzo
