#include "resources/reconciler/steps/outputs.hpp"

#include <algorithm>
#include <set>
#include <utility>

#include "resources/common/lookup.hpp"

namespace cierzo::reconciler {
namespace {

// Returns the published outputs that the type declares. The others are ignored.
Outputs published_outputs(const RoleType& role, const Observed& vm) {
  Outputs known;
  for (const auto& [key, value] : role_of(vm, role.name).outputs) {
    if (role.outputs.contains(key)) known.emplace(key, value);
  }
  return known;
}

}  // namespace

bool are_outputs_recorded(const Subject& s, const RoleType& role) {
  if (role.outputs.empty()) return true;
  const Outputs outputs = published_outputs(role, *s.vm);
  return outputs.size() == role.outputs.size() &&
         outputs == value_or(s.desired.outputs, {s.name, role.name});
}

void record_outputs(Context& ctx, std::size_t resource) {
  const DesiredResource& desired = ctx.cluster.desired[resource];
  const auto& roles = desired.type->roles;
  const bool any =
      std::ranges::any_of(roles, [](const RoleType& role) { return !role.outputs.empty(); });
  if (desired.resource->ensure != Ensure::running || (!any && desired.outputs.empty())) return;
  std::set<RoleKey> wanted;
  for (std::size_t which = 0; which < desired.instances.size(); ++which) {
    const Instance& instance = desired.instances[which];
    for (std::size_t i = 0; i < instance.roles.size(); ++i) {
      const RoleType& role = *desired.type->role(instance.roles[i]);
      if (role.outputs.empty()) continue;
      const RoleKey key{instance.name, role.name};
      wanted.insert(key);
      const Observed* vm = ctx.index.copies(resource, which).current_vm();
      if (!vm || !is_started(role, *vm, desired.wanted[which].start_digests[i])) continue;
      Outputs outputs = published_outputs(role, *vm);
      if (!outputs.empty() && outputs != value_or(desired.outputs, key)) {
        ctx.plan.new_outputs.push_back({desired.resource->name, key, std::move(outputs)});
      }
    }
  }
  for (const auto& [key, outputs] : desired.outputs) {
    if (!wanted.contains(key)) ctx.plan.obsolete_outputs.push_back(key);
  }
}

Decision report_missing_outputs(Context& ctx, const Subject& s) {
  for (const RoleName& name : s.instance.roles) {
    for (const auto& [key, secret] : s.desired.type->role(name)->outputs) {
      if (role_of(*s.vm, name).outputs.contains(key)) continue;
      return ctx.wait(
          s.name, ReasonCode::start_failed,
          "the start script of " + name.value + " succeeded but did not publish its output " + key);
    }
  }
  return Decision::pass();
}

}  // namespace cierzo::reconciler
