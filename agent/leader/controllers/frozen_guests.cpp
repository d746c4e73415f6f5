// Stores which guests have stayed frozen, so that no later backup on any host freezes them. An
// entry lasts until `agentctl retry --freeze`, until `freeze: false` makes it needless, or until
// its instance is gone. (rule B2: harmless capture)
#include "agent/leader/controllers/controllers.hpp"
#include "agent/leader/leader.hpp"
#include "resources/providers/backup.hpp"

namespace cierzo {
namespace {

class FrozenGuestsController final : public Controller {
 public:
  FrozenGuestsController(const ControllerContext& context, const Leader& leader)
      : context_(context), leader_(leader) {}

  void after_plan(const ClusterState& cluster, const Plan& /*plan*/) override {
    const std::set<InstanceName>& stored = leader_.desired().stayed_frozen();
    std::set<InstanceName> candidates = stored;
    for (const Observed& vm : cluster.observed) {
      if (vm.left_frozen && vm.presence == Presence::present) candidates.insert(vm.name);
    }
    if (candidates.empty() || context_.catalog.is_writing()) return;
    std::set<InstanceName> obsolete = stored;
    for (const DesiredResource* desired : cluster.declared()) {
      for (const Instance& instance : desired->instances) {
        if (!instance.freeze || !candidates.contains(instance.name)) continue;
        if (obsolete.erase(instance.name) == 0) return remember(instance.name);
      }
    }
    // An instance may belong to a resource that is not expanded now.
    if (obsolete.empty() || !cluster.unreadable.empty()) return;
    context_.catalog.write({{stayed_frozen_key(*obsolete.begin()), std::nullopt}}, {});
  }

 private:
  void remember(const InstanceName& name) {
    context_.catalog.write(
        {{stayed_frozen_key(name), std::string()}},
        context_.emit_on_commit("instance", name.value,
                                "backups and snapshots no longer freeze " + name.value +
                                    ", because its guest has stayed frozen. " +
                                    stayed_frozen_advice(name)));
  }

  const ControllerContext& context_;
  const Leader& leader_;
};

}  // namespace

std::unique_ptr<Controller> make_frozen_guests_controller(const ControllerContext& context,
                                                          const Leader& leader) {
  return std::make_unique<FrozenGuestsController>(context, leader);
}

}  // namespace cierzo
