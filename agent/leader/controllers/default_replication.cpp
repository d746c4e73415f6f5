// Replicates the disks that are local only because the cluster had one host when they were
// declared. The change needs a new VM, and an outdated VM cannot be live-migrated. It is therefore
// made only while all VMs of the role are being stopped or restarted anyway.
#include "agent/cluster/revisions.hpp"
#include "agent/leader/controllers/controllers.hpp"
#include "agent/leader/leader.hpp"
#include "agent/runtime/clock.hpp"
#include "resources/desired/desired.hpp"
#include "resources/reconciler/diff.hpp"
#include "resources/scheduler/disk_defaults.hpp"

namespace cierzo {
namespace {

// A job that works on the disks must find them as they were.
bool has_job_on_disks(const JobDemands& jobs, const DesiredResource& desired) {
  const ResourceName& name = desired.resource->name;
  return jobs.backing_up.contains(name) ||
         (jobs.snapshots && jobs.snapshots->busy.contains(name)) ||
         std::ranges::any_of(desired.instances,
                             [&](const Instance& vm) { return jobs.held.contains(vm.name); });
}

class DefaultReplicationController final : public Controller {
 public:
  DefaultReplicationController(const ControllerContext& context, const Leader& leader)
      : context_(context), leader_(leader) {}

  void after_plan(const ClusterState& cluster, const Plan& /*plan*/) override {
    if (context_.catalog.is_writing() || !leader_.is_active() || cluster.lacks_records) return;
    for (const DesiredResource& desired : cluster.desired) {
      if (!desired.resource->default_disk || desired.resource->rollout.is_active() ||
          has_job_on_disks(cluster.jobs, desired))
        continue;
      // A plan that was made on another thread may be older than a change of the resource.
      const DesiredResource* stored = leader_.desired().find(desired.resource->name);
      if (stored == nullptr || stored->resource != desired.resource) continue;
      const auto gets_new_vm = [&](const InstanceName& name) {
        return cluster.desired_state_of(desired, name) == Ensure::stopped ||
               cluster.find_request(name, InstanceRequest::Kind::restart) != nullptr;
      };
      for (const UnreplicatedRole& role : find_unreplicated_roles(desired, cluster)) {
        if (std::ranges::all_of(role.instances, gets_new_vm))
          return replicate(cluster, desired, role.role);
      }
    }
  }

 private:
  void replicate(const ClusterState& cluster, const DesiredResource& before, const RoleName& role) {
    const std::string name = before.resource->name.value;
    const WorkScope scope(WorkKind::planning, name);
    Resource changed = with_replicated_role(before, role);
    changed.deferred = find_deferred_restarts(
        before,
        make_desired(std::make_shared<const Resource>(changed), before.type, before.outputs),
        cluster, true);
    const Revision revision{
        0,      wall_clock(), "cierzo", "changed", {role.value + ".disk_mode: local -> replicated"},
        changed};
    context_.catalog.write(
        revise(context_.node.committed(), {revision}),
        context_.emit_on_commit("resource", name,
                                name + "." + role.value +
                                    " is replicated from its next start on, because the cluster "
                                    "now has a second host"));
  }

  const ControllerContext& context_;
  const Leader& leader_;
};

}  // namespace

std::unique_ptr<Controller> make_default_replication_controller(const ControllerContext& context,
                                                                const Leader& leader) {
  return std::make_unique<DefaultReplicationController>(context, leader);
}

}  // namespace cierzo
