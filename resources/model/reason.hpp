// Why an instance is in its state: a code for programs and a text for people. Programs
// never search the text, so it can be reworded freely. Pure.
#pragma once
#include <string>
#include <string_view>

namespace cierzo {

// The order matters: includes_advice() and append() rely on the groups, and within the group of
// placement failures a later code is more specific than an earlier one.
// clang-format off
enum class ReasonCode {
  none,

  // Work is in progress, or waits for something that ends by itself.
  action_planned,  // The text is the reason of the action that the plan has for the instance.
  action_in_progress,  // A command for the instance has not finished, or its VM is shutting down.
  backoff,  // An action has failed and is retried later.
  concurrency_limit,  // The host or the cluster already runs as many actions as it may.
  capacity_reserved,  // The free capacity is reserved for an instance that must start first.
  waiting_for_dependency,  // Another instance must first start, stop, or run a join or leave.
  waiting_for_report,  // A host has yet to report on an image or on its storage.
  guest_booting,
  health_check_pending,
  image_transfer,
  live_migration,
  replica_sync,  // The disk is being copied to its replica.
  rolling_update,
  update_stopped,  // An instance has failed with the new settings, so the others keep theirs.
  resize_pending,  // The running VM is about to get its new sizes.
  evacuation,  // The instance is to leave a drained host.
  draining,  // The guest is finishing its work before it is stopped.
  scale_in,
  maintenance,
  host_shutdown,  // The instance's host, or so many hosts that quorum ends, are shutting down.
  cloud_launch,  // The instance is being launched in a cloud, or waits for the gateway.
  cloud_termination,  // The cloud has yet to confirm that the instance is terminated.

  // Something has failed.
  // The host does not answer, or the VM may run on such a host. (rule 18: unknown is not down)
  host_unreachable,
  guest_unresponsive,
  start_failed,  // Configuring the guest or starting a role failed, or an output is missing.
  health_check_failed,
  health_check_flapping,
  duplicate_vm,  // Two VMs of the instance have the same incarnation.
  disk_conflict,  // Another VM has one of its disks, or its newest disk cannot be determined.
  replica_missing,  // A replicated disk has no current replica, and none is being made.
  update_blocked,  // The host could not start the VM with its new settings.
  cloud_error,  // A call to the cloud has failed, or no host can be its gateway.

  // No host can take the instance.
  no_eligible_host,  // None of the following codes applies.
  insufficient_capacity,  // A host lacks memory or CPUs.
  requirement_unmet,  // The hosts lack something that the domain template needs.
  image_missing,  // The hosts lack an image of the images directory, and none lacks capacity.
  image_path_missing,  // The same for an image with an absolute path, which is never copied.
  affinity_unsatisfied,  // An affinity or anti-affinity rule excludes a host.
  unknown_pool_host,  // The pool names a host that is not in the cluster.

  // The text ends with what the administrator can do: see includes_advice().
  network_fault,  // Clients cannot reach the VM.
  health_check_unknown,  // The host cannot check a role, for example for lack of a route.
  image_unusable,  // A host has the file, but no VM can boot from it.
  storage_mismatch,  // A host has other storage than the instance has written to.
  disk_unavailable,  // A stateful instance waits for the disk that has its data.
  out_of_space,  // The VM is paused until its host has disk space.
  guest_frozen,  // A backup or a snapshot could not thaw the guest.
  original_active,  // The VM that it was imported from runs, or can start by itself.
  data_in_use,  // A surplus instance keeps its disk, because another one may need the data.
  resize_blocked,  // The VM serves, but cannot get its new sizes.
  hardware_refused,  // The VM has got its new memory or vCPUs, but its guest does not use them.
  cloud_init_failed,  // The guest runs, but lacks a part of its setup.
  service_problem,  // A passing health check has named a fault of the service.
  circuit_breaker_open,
  // Mass-failure protection prevents the failover. (rule 19: mass-failure protection)
  mass_failure,
  boot_grace_period,  // A host that is off and may have the disk is awaited.
  // An undeclared VM or disk predates the cluster's recovery. (rule 22: bootstrap and recovery)
  kept_after_recovery,
  // The instance's resource has triggered a bug, or the leader is in safe mode.
  // (rule 31: quarantine)
  quarantined,
  rescue,  // The VM has booted from a rescue CD.
  affinity_violated,  // The VM runs on a host that one of its rules excludes.

  // Remarks on a VM that runs.
  outdated,  // The VM's settings or its host differ from what is declared now.
  new_disk,
  link_down,  // The instance has `link: down`.
  guest_unobserved,  // Nothing can show whether the guest has come up.

  stopped_by_user,  // A remark on an instance that `agentctl stop` has stopped by itself.
  forced_off,  // A remark on a stopped VM: its guest did not shut down in time.

  count  // The number of codes.
};
// clang-format on

struct Reason {
  ReasonCode code = ReasonCode::none;
  std::string text{};
  // The text advises `agentctl disk abandon`, because no current copy of the disk is within reach.
  bool advises_abandon = false;
  [[nodiscard]] bool empty() const { return text.empty(); }
};

// Returns the code's stable name for JSON, which is the enumerator's name; empty for `none`.
[[nodiscard]] std::string to_string(ReasonCode code);

// The inverse of to_string(). An unknown name gives `none`.
[[nodiscard]] ReasonCode parse_reason_code(std::string_view name);

// True when a text with this code already says what to do, so that a client adds no advice.
[[nodiscard]] constexpr bool includes_advice(ReasonCode code) {
  return code >= ReasonCode::network_fault && code <= ReasonCode::affinity_violated;
}

// Appends `more` after a semicolon. The first code stays, unless `more` has a code that helps more:
// one that includes advice, or else a specific placement failure.
void append(Reason& reason, const Reason& more);

}  // namespace cierzo
