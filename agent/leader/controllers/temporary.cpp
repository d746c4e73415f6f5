// Deletes a temporary resource whose client has stopped renewing it, for example because agentctl
// was killed or its host is lost. Renewals are not stored: a new leader grants a whole lease.
#include <utility>

#include "agent/leader/controllers/controllers.hpp"
#include "agent/leader/leader.hpp"
#include "agent/proto/codec.hpp"
#include "resources/common/text.hpp"

namespace cierzo {
namespace {

class TemporaryResourcesController final : public Controller {
 public:
  TemporaryResourcesController(const ControllerContext& context, Leader& leader)
      : context_(context), leader_(leader) {}

  void catalog_changed(const election::Catalog& /*catalog*/) override {
    std::map<ResourceName, Time> renewals;
    for (const auto& [name, desired] : leader_.desired().resources()) {
      if (!desired.resource->temporary || desired.resource->ensure == Ensure::absent) continue;
      const auto known = leader_.renewals().find(name);
      renewals[name] = known == leader_.renewals().end() ? context_.now() : known->second;
    }
    leader_.renewals() = std::move(renewals);
  }

  void tick() override {
    if (context_.catalog.is_writing()) return;
    for (const auto& [name, renewed] : leader_.renewals()) {
      if (context_.now() - renewed < temporary_resource_lease) continue;
      Resource deleted = *leader_.desired().resources().at(name).resource;
      deleted.ensure = Ensure::absent;
      context_.events.add("resource", name.value,
                          "deleting " + name.value + ": the command that created it has not " +
                              "responded for " + format_duration(temporary_resource_lease));
      // The write may change the renewals.
      return context_.catalog.write({{resource_key(deleted.name), encode_resource(deleted)}}, {});
    }
  }

 private:
  const ControllerContext& context_;
  Leader& leader_;
};

}  // namespace

std::unique_ptr<Controller> make_temporary_resources_controller(const ControllerContext& context,
                                                                Leader& leader) {
  return std::make_unique<TemporaryResourcesController>(context, leader);
}

}  // namespace cierzo
