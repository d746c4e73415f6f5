// A host whose agent was stopped gracefully is recorded as stopped, so that its VMs are not failed
// over. This controller deletes the record when a later run of that agent reports a host lease of
// this term. (rule 14: lost and stopped hosts)
#include <vector>

#include "agent/leader/controllers/controllers.hpp"

namespace cierzo {
namespace {

class StoppedHostsController final : public Controller {
 public:
  explicit StoppedHostsController(const ControllerContext& context) : context_(context) {}

  void tick() override {
    const std::vector<election::Member> members = context_.node.members().all();
    for (const election::Member& host : members) {
      if (!has_returned(host.id)) continue;
      context_.events.add(
          "host", host.name,
          host.name + " is no longer stopped: its VMs are protected by failover again");
      context_.catalog.write({{election::stopped_key(host.id), std::nullopt},
                              {instances_at_stop_key(host.id), std::nullopt}},
                             {});
    }
  }

 private:
  [[nodiscard]] bool has_returned(HostId host) const {
    const election::Node& node = context_.node;
    // A newer record that is being written must not be deleted in place of the old one.
    if (context_.catalog.is_writing_key(election::stopped_key(host))) return false;
    const auto& entries = node.committed().entries;
    const auto record = entries.find(election::stopped_key(host));
    if (record == entries.end()) return false;
    if (host != context_.config.self)
      return node.may_clear_stopped(host, record->second, context_.now());
    // A host can lead without a guard. It then has no host lease whose end would fence its VMs.
    return record->second != context_.process && node.host_lease_valid(context_.now());
  }

  const ControllerContext& context_;
};

}  // namespace

std::unique_ptr<Controller> make_stopped_hosts_controller(const ControllerContext& context) {
  return std::make_unique<StoppedHostsController>(context);
}

}  // namespace cierzo
