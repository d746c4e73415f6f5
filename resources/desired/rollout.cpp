#include "resources/desired/rollout.hpp"

#include <algorithm>

#include "resources/desired/desired.hpp"
#include "resources/model/spec.hpp"

namespace cierzo {
namespace {

constexpr const char* no_script = "/none";  // No file of a type has this name.

// The planner goes by the roles of the declared type, so the result has the same kinds of scripts.
// A `start` or a health check that is new does nothing yet, unless the guest may have no shell.
Type with_previous_scripts(Type type, const Type& previous, const Resource& resource) {
  type.attributes = previous.attributes;
  for (const auto& [name, text] : previous.scripts) type.scripts[name] = text;
  type.scripts[no_script] = "true\n";
  for (RoleType& role : type.roles) {
    const RoleType* was = previous.role(role.name);
    if (!was) was = previous.role(resource.role(role.name).renamed_from);
    if (!was) continue;
    if (role.start) role.start = was->start.value_or(Program{no_script});
    if (role.stop && was->stop) role.stop = was->stop;
    if (role.check && (was->check || role.start || !role.has_host_check()))
      role.check = was->check.value_or(Check{no_script});
  }
  return type;
}

bool changes_everywhere(const Type& type, const std::string& name) {
  const std::size_t dot = name.find('.');
  const RoleType* role = dot == name.npos ? nullptr : type.role(RoleName{name.substr(0, dot)});
  const AttributeType* attribute =
      role ? find_value(role->attributes, name.substr(dot + 1)) : find_value(type.attributes, name);
  return attribute && !attribute->rolling;
}

ScriptSource make_script_source(const DesiredResource& desired, const PreviousSettings& settings,
                                const Type& previous) {
  Resource resource = *desired.resource;
  std::erase_if(resource.attributes,
                [&](const auto& entry) { return !changes_everywhere(previous, entry.first); });
  for (const auto& [name, text] : settings.attributes) {
    if (!changes_everywhere(*desired.type, name) || !changes_everywhere(previous, name))
      resource.attributes[name] = text;
  }
  return {std::make_shared<const Resource>(std::move(resource)),
          std::make_shared<const Type>(
              with_previous_scripts(*desired.type, previous, *desired.resource))};
}

// Returns the roles whose `start` or health check would run differently with `source`.
std::set<RoleName> find_changed_roles(const DesiredResource& desired, const ScriptSource& source) {
  const ScriptDigests old_scripts = script_digests(*source.type),
                      new_scripts = script_digests(*desired.type);
  std::set<RoleName> changed;
  for (const RoleType& role : desired.type->roles) {
    if (!role.start && !role.check) continue;
    const auto& old_check = source.type->role(role.name)->check;
    const bool has_other_check = role.check && (role.check->from_host != old_check->from_host ||
                                                role.check->timeout != old_check->timeout ||
                                                value_or(new_scripts, role.check->script) !=
                                                    value_or(old_scripts, old_check->script));
    if (has_other_check ||
        role_inputs_digest(*source.resource, *source.type, {}, role.name, {}, old_scripts) !=
            role_inputs_digest(*desired.resource, *desired.type, {}, role.name, {}, new_scripts))
      changed.insert(role.name);
  }
  return changed;
}

// A balancer is a role that starts after a role of interchangeable instances and subscribes to it.
bool is_balancer_of(const DesiredResource& desired, const RoleType& reader,
                    const Instance& instance) {
  if (!reader.start || position_in_role(instance, reader.name) > 0) return false;
  bool subscribes = false;
  for (const RoleName& name : instance.roles) {
    if (!reader.subscribe.contains(name)) continue;
    const RoleType& role = *desired.type->role(name);
    const auto is_sibling = [&](const Instance& other) {
      return other.name != instance.name && position_in_role(other, name) > 0;
    };
    if (!reader.after.contains(name) || !role.start || !role.member_of.empty() ||
        (instance.stateful && !role.allow_partial) ||
        std::ranges::none_of(desired.instances, is_sibling))
      return false;
    subscribes = true;
  }
  return subscribes;
}

// Returns the instances whose VMs the change restarts.
std::set<InstanceName> find_restarted(const DesiredResource& before, const DesiredResource& after) {
  std::set<InstanceName> names;
  std::map<InstanceName, const VmSpec*> specs;
  for (const Instance& instance : before.instances) specs[instance.name] = &instance.spec;
  for (const Instance& instance : after.instances) {
    const VmSpec* was = value_or(specs, instance.name);
    if (was && needs_restart(*was, instance.spec) && !after.resource->defers_restart(instance.name))
      names.insert(instance.name);
  }
  return names;
}

// Returns the settings that each instance of `before` has now, with the declared ones last.
std::vector<PreviousSettings> settings_in_use(const DesiredResource& before) {
  const Resource& stored = *before.resource;
  std::vector<PreviousSettings> all = stored.rollout.previous;
  all.push_back({stored.type_digest, stored.attributes});
  for (const Instance* instance : before.instances_and_surplus()) {
    if (!stored.rollout.is_pending(instance->name)) all.back().instances.insert(instance->name);
  }
  return all;
}

// The instances that are added to an unfinished rollout get the settings that are known to work.
Rollout continue_rollout(const DesiredResource& before, const DesiredResource& after) {
  Rollout rollout = before.resource->rollout;
  if (rollout.previous.empty()) return rollout;
  std::set<InstanceName> known;
  for (const Instance* instance : before.instances_and_surplus()) known.insert(instance->name);
  for (const Instance* instance : after.instances_and_surplus()) {
    if (!known.contains(instance->name) && !rollout.is_pending(instance->name))
      rollout.previous.front().instances.insert(instance->name);
  }
  return rollout;
}

}  // namespace

Rollout begin_rollout(const DesiredResource& before, const DesiredResource& after,
                      const StoredTypes& types) {
  // The seats of a lab serve different users, so no seat can stand in for another one.
  if (after.type->has_seats || before.resource->ensure == Ensure::absent) return {};
  const std::set<InstanceName> restarted = find_restarted(before, after);
  const std::vector<PreviousSettings> in_use = settings_in_use(before);
  if (restarted.empty() &&
      find_changed_roles(after, make_script_source(after, in_use.back(), *before.type)).empty())
    return continue_rollout(before, after);
  if (before.resource->ensure != Ensure::running || after.resource->ensure != Ensure::running)
    return {};
  const Rollout& unfinished = before.resource->rollout;
  Rollout rollout{.current = unfinished.current,
                  .base_revision = unfinished.is_active() ? unfinished.base_revision
                                                          : before.resource->revision};
  // Restarts alone need no stored state (rolling_update.hpp), unless a balancer must know of them.
  bool is_needed = rollout.is_active();
  for (const PreviousSettings& settings : in_use) {
    const auto type = value_or(types, settings.type_digest);
    if (!type) continue;
    const auto changed = find_changed_roles(after, make_script_source(after, settings, *type));
    PreviousSettings kept{settings.type_digest, settings.attributes};
    for (const Instance* instance : after.instances_and_surplus()) {
      const bool differs = std::ranges::any_of(
          instance->roles, [&](const RoleName& role) { return changed.contains(role); });
      if (!settings.instances.contains(instance->name) ||
          (!differs && !restarted.contains(instance->name)))
        continue;
      kept.instances.insert(instance->name);
      is_needed = is_needed || differs || is_behind_balancer(after, *instance);
    }
    if (!kept.instances.empty()) rollout.previous.push_back(std::move(kept));
  }
  return is_needed ? rollout : Rollout{};
}

std::map<InstanceName, ScriptSource> previous_script_sources(const DesiredResource& desired,
                                                             const StoredTypes& types) {
  std::map<InstanceName, ScriptSource> sources;
  for (const PreviousSettings& settings : desired.resource->rollout.previous) {
    const auto type = value_or(types, settings.type_digest);
    if (!type) continue;
    const ScriptSource source = make_script_source(desired, settings, *type);
    for (const InstanceName& name : settings.instances) sources[name] = source;
  }
  return sources;
}

std::optional<std::vector<Instance>> instances_in_service(const DesiredResource& desired,
                                                          const RoleName& reader) {
  const InstanceName& name = desired.resource->rollout.current;
  const Instance* current =
      name.value.empty() ? nullptr : find_by(desired.instances, &Instance::name, name);
  const RoleType* role = desired.type->role(reader);
  if (!current || !role || !is_balancer_of(desired, *role, *current)) return std::nullopt;
  std::vector<Instance> others = desired.instances;
  std::erase_if(others, [&](const Instance& instance) { return instance.name == name; });
  return others;
}

bool is_behind_balancer(const DesiredResource& desired, const Instance& instance) {
  return std::ranges::any_of(desired.type->roles, [&](const RoleType& reader) {
    return is_balancer_of(desired, reader, instance);
  });
}

}  // namespace cierzo
