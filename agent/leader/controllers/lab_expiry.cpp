// Stops a lab when its `expires` has passed, as `agentctl stop` would. Its disks are kept.
#include "agent/cluster/revisions.hpp"
#include "agent/leader/controllers/controllers.hpp"
#include "agent/leader/leader.hpp"
#include "agent/runtime/clock.hpp"
#include "resources/lab/expiry.hpp"
#include "resources/reconciler/steps/storage/lost_disk.hpp"

namespace cierzo {
namespace {

class LabExpiryController final : public Controller {
 public:
  LabExpiryController(const ControllerContext& context, const Leader& leader)
      : context_(context), leader_(leader) {}

  void tick() override {
    // A pending write may change the lab, and must not be overwritten.
    if (context_.catalog.is_writing() || !leader_.is_active() || !leader_.knows_time()) return;
    const std::int64_t now = leader_.wall_seconds();
    for (const auto& [name, desired] : leader_.desired().resources()) {
      if (desired.resource->ensure != Ensure::running) continue;
      const std::string expired = describe_expiry(*desired.resource, now);
      if (!expired.empty() &&
          reconciler::find_vms_with_only_copy(leader_.cluster(), desired).empty())
        return stop(*desired.resource, expired);
    }
  }

 private:
  void stop(Resource lab, const std::string& expired) {
    const std::string name = lab.name.value;
    const WorkScope scope(WorkKind::planning, name);
    lab.ensure = Ensure::stopped;
    const Revision revision{0,  wall_clock(), "cierzo", "expired", {"ensure: running -> stopped"},
                            lab};
    context_.catalog.write(
        revise(context_.node.committed(), {revision}),
        context_.emit_on_commit(
            "resource", name,
            name + " " + expired + ": its VMs are stopped, and its disks are kept"));
  }

  const ControllerContext& context_;
  const Leader& leader_;
};

}  // namespace

std::unique_ptr<Controller> make_lab_expiry_controller(const ControllerContext& context,
                                                       const Leader& leader) {
  return std::make_unique<LabExpiryController>(context, leader);
}

}  // namespace cierzo
