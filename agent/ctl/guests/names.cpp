#include "agent/ctl/guests/names.hpp"

#include "agent/ctl/output/format.hpp"

namespace cierzo::ctl {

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
  if (name.empty()) return {name};
  const auto answer = ask_view<api::StatusView>(context, "GET", "/v1/status");
  const auto* status = std::get_if<api::StatusView>(&answer);
  return status ? resolve_name(*status, name) : Named{name};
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
