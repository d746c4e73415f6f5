// Evacuation moves instances off a host that is drained or has a network outage
// (network_faults.hpp), or one instance to a better host (rebalance.hpp). It uses live migration
// where possible (live_migration.hpp). Otherwise the VM is stopped first and then started
// elsewhere, because an instance has only one address:
//
//   1. One instance of a resource moves at a time, and only while all the others serve.
//   2. Its roles are drained and stopped, and its VM is shut down.
//   3. It starts elsewhere, on its shared disk or a new one. The old disk goes once it serves.
//
// A move begins only if there is capacity for it, which is reserved from then on. If that capacity
// is lost anyway, the instance restarts where it was. The progress is observed, not stored.
#pragma once
#include <optional>
#include <string>
#include <vector>

#include "resources/reconciler/context.hpp"
#include "resources/reconciler/steps/migration/live_migration.hpp"
#include "resources/reconciler/steps/rolling_update.hpp"

namespace cierzo::reconciler {

// Returns why the instance must leave the host of this VM or disk; empty when it need not.
[[nodiscard]] std::string evacuation_reason(const Context& ctx, const Subject& s,
                                            const Observed& there);

// Returns why the disk rules out a restart on another host; empty when it does not.
[[nodiscard]] std::string why_disk_prevents_move(const Context& ctx, const Subject& s,
                                                 const Observed& there);

// Returns what any move of the running VM must wait for to be safe; empty when there is nothing.
[[nodiscard]] std::string why_unsafe_to_move(const Context& ctx, const Subject& s);

// True when an evacuated instance, whose VM has stopped, must start on another host without this
// disk. It is false if no other host has capacity. It is also false if the instance can return to
// the disk, and starts on the other host keep failing or would not end its network outage.
[[nodiscard]] bool must_leave_disk_behind(Context& ctx, const Subject& s, const Observed& disk);

// Reserves the destinations of the evacuations in progress, and returns their number. It runs
// before any placement, because an instance that has left its host needs capacity most.
[[nodiscard]] int reserve_evacuations(Context& ctx);

// Adds an instance with a command in flight to Plan::leaving, if it is to leave its host.
void note_evacuation(Context& ctx, const Subject& s, const Action& command);

// Returns the instance's entry in Plan::leaving if it waits to move, or nullptr. Only the last
// entry is examined, so call it during the instance's own steps.
[[nodiscard]] const Leaving* find_waiting_evacuation(const Context& ctx, const Subject& s);

// Reports what the instance's evacuation waits for.
Decision report_evacuation(Context& ctx, const Subject& s);

// True when the rebalancing move in ClusterState::move has ended or cannot begin. Call it after the
// steps of all instances.
[[nodiscard]] bool is_move_over(const Context& ctx);

// The step that evacuates running VMs. An object serves one resource in one plan.
class Evacuation {
 public:
  // `evacuating` counts the cluster's evacuations in progress, across all resources.
  Evacuation(Context& ctx, ImageDistribution& images, LiveMigration& migrations,
             RollingUpdate& update, int& evacuating)
      : ctx_(ctx),
        images_(images),
        migrations_(migrations),
        update_(update),
        evacuating_(evacuating) {}

  // Moves a running VM off its host. It passes while the VM has to wait or stay, so that the VM is
  // still maintained. Plan::leaving gets an entry in either case.
  Decision evacuate(const Subject& s);

 private:
  Decision prepare_restart(const Subject& s, Leaving& leaving);
  std::string why_restart_must_wait(const Subject& s);
  const InstanceName* find_other_unready(const Subject& s);

  Context& ctx_;
  ImageDistribution& images_;
  LiveMigration& migrations_;
  RollingUpdate& update_;
  int& evacuating_;
  const InstanceName* moving_ = nullptr;  // The instance whose move this plan has begun.
  // The first two instances of the resource that do not serve. Two are enough to find one besides
  // the instance that asks.
  std::optional<std::vector<const InstanceName*>> unready_;
};

}  // namespace cierzo::reconciler
