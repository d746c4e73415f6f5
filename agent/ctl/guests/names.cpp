#include "agent/ctl/guests/names.hpp"

#include "agent/ctl/guests/targets.hpp"
#include "agent/ctl/output/format.hpp"

namespace cierzo::ctl {
namespace {

// The result is empty if the status is not available, or not needed.
api::StatusView status_for(const Context& context, const std::string& name) {
  if (name.empty()) return {};
  auto answer = ask_view<api::StatusView>(context, "GET", "/v1/status");
  auto* status = std::get_if<api::StatusView>(&answer);
  return status ? std::move(*status) : api::StatusView{};
}

}  // namespace

Named resolve_name(const api::StatusView& status, const std::string& name) {
  if (find_named(status.resources(), name)) return {name};
  for (const api::ResourceRow& resource : status.resources()) {
    for (const api::InstanceRow& instance : resource.instances()) {
      if (name == instance.name() || name == resource.name() + "/" + instance.name())
        return {resource.name(), instance.name(), resource.instances_size()};
    }
  }
  return {name};
}

Named look_up_name(const Context& context, const std::string& name) {
  return resolve_name(status_for(context, name), name);
}

std::string single_instance(const Context& context, const std::string& name) {
  const api::StatusView status = status_for(context, name);
  if (!find_named(status.resources(), name.substr(0, name.find('/')))) return name;
  return select_one_target(status, name, context.subcommand);
}

std::set<std::string> look_up_instances(const Context& context, const std::string& name) {
  const api::StatusView status = status_for(context, name);
  std::set<std::string> names;
  if (const api::ResourceRow* resource = find_named(status.resources(), name)) {
    for (const api::InstanceRow& instance : resource->instances()) names.insert(instance.name());
  }
  return names;
}

std::string whole_resource(const Context& context, const std::string& name) {
  const Named named = look_up_name(context, name);
  if (named.instances <= 1) return named.resource;
  throw Refusal{exit_failed,
                named.instance + " is one of the " + std::to_string(named.instances) +
                    " instances of " + named.resource + ", and this works on all of them together",
                "name the resource instead: " + named.resource};
}

}  // namespace cierzo::ctl
