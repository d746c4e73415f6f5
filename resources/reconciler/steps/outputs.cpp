#include "resources/reconciler/steps/outputs.hpp"

#include <algorithm>
#include <set>
#include <utility>

#include "resources/common/lookup.hpp"

namespace cierzo::reconciler {
namespace {

// Guests choose their outputs, so each resource has a share of the catalog.
constexpr std::int64_t small_outputs_bytes_max = 4 * 1024, resource_outputs_bytes_max = 1024 * 1024;

// Estimates the size of the catalog's entry, which has the instance's and the role's name twice.
std::int64_t stored_bytes(const RoleKey& owner, const Outputs& outputs) {
  constexpr std::int64_t entry_overhead = 64, output_overhead = 8;
  if (outputs.empty()) return 0;
  std::int64_t bytes =
      entry_overhead + 2 * (std::ssize(owner.first.value) + std::ssize(owner.second.value));
  for (const auto& [key, value] : outputs)
    bytes += output_overhead + std::ssize(key) + std::ssize(value);
  return bytes;
}

// True if the outputs of a resource may grow by `growth` to `total` bytes.
bool has_room_for_outputs(const Context& ctx, std::int64_t growth, std::int64_t total) {
  const std::int64_t room = total <= small_outputs_bytes_max ? ctx.cluster.room_for_small_outputs
                                                             : ctx.cluster.room_for_large_outputs;
  return growth <= 0 ||
         (total <= resource_outputs_bytes_max && ctx.outputs_growth + growth <= room);
}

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
  std::int64_t total = 0;
  for (const auto& [key, outputs] : desired.outputs) total += stored_bytes(key, outputs);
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
      const Outputs stored = value_or(desired.outputs, key);
      if (outputs.empty() || outputs == stored) continue;
      const std::int64_t growth = stored_bytes(key, outputs) - stored_bytes(key, stored);
      if (!has_room_for_outputs(ctx, growth, total + growth)) {
        ctx.refused_outputs.insert(instance.name);
        continue;
      }
      total += growth;
      ctx.outputs_growth += growth;
      ctx.plan.new_outputs.push_back({desired.resource->name, key, std::move(outputs)});
    }
  }
  for (const auto& [key, outputs] : desired.outputs) {
    if (!wanted.contains(key)) ctx.plan.obsolete_outputs.push_back(key);
  }
}

Decision report_missing_outputs(Context& ctx, const Subject& s) {
  if (ctx.refused_outputs.contains(s.name)) {
    return ctx.block(
        s.name, ReasonCode::start_failed,
        "its outputs exceed the share of " + s.instance.resource.value +
            " in the catalog; let its start scripts publish less, or delete unused resources");
  }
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
