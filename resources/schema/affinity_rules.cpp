#include "resources/schema/affinity_rules.hpp"

#include <algorithm>
#include <optional>

#include "resources/desired/expand.hpp"
#include "resources/model/instance.hpp"

namespace cierzo {
namespace {

using manifests::Diagnostic;
using manifests::Value;

// Does `role` lead back to itself by `with`?
bool goes_round(const Resource& resource, const RoleName& role) {
  std::set<RoleName> seen;
  std::vector<RoleName> open{role};
  while (!open.empty()) {
    const RoleName at = open.back();
    open.pop_back();
    const auto rules = resource.rules.find(at);
    if (rules == resource.rules.end()) continue;
    for (const RoleName& next : rules->second.with) {
      if (next == role) return true;
      if (seen.insert(next).second) open.push_back(next);
    }
  }
  return false;
}

// Does a rule of `role` keep its machines apart from those of `other`, of the same resource?
bool is_apart(const Resource& resource, const RoleName& role, const RoleName& other) {
  const auto found = resource.rules.find(role);
  if (found == resource.rules.end()) return false;
  const std::set<std::string>& names = found->second.apart_from;
  const std::string& own = resource.name.value;
  return names.contains(other.value) || names.contains(own) ||
         names.contains(own + "." + other.value);
}

// Has any machine this role: declared, or brought along by one that is?
bool has_vms(const std::vector<Instance>& machines, const RoleName& role) {
  return std::ranges::any_of(machines, [&](const Instance& one) {
    return std::find(one.roles.begin(), one.roles.end(), role) != one.roles.end();
  });
}

}  // namespace

bool is_rule_field(std::string_view name) {
  return std::find(rule_fields.begin(), rule_fields.end(), name) != rule_fields.end();
}

void read_rule(const manifests::Entry& entry, const std::string& where, RoleRules& rules,
               std::vector<Diagnostic>& diagnostics) {
  const std::string what = where + "." + entry.key;
  const auto refuse = [&](const Value& value, const std::string& expected) {
    diagnostics.push_back(
        manifests::mistake(value.at, what, expected + ", got " + manifests::shown(value)));
  };
  if (entry.key == "apart") {
    const auto* text = entry.value.get<std::string>();
    if (!text || (*text != "required" && *text != "preferred")) {
      return refuse(entry.value, "must be required or preferred");
    }
    rules.apart = *text == "required";
    return;
  }
  for (const Value& name : as_list(entry.value)) {
    const auto* text = name.get<std::string>();
    if (!text || text->empty()) {
      refuse(name, "must be a name, or a list of names");
    } else if (entry.key == "with") {
      rules.with.insert(RoleName{*text});
    } else {
      rules.apart_from.insert(*text);
    }
  }
}

void check_rules(const ResourceContext& context) {
  const auto& [resource, type, role_at, prefix, diagnostics] = context;
  // The VMs are unknown if the resource has other errors.
  std::optional<std::vector<Instance>> machines;
  if (!resource.rules.empty() && !manifests::has_errors(diagnostics)) {
    machines = expand(resource, type);
  }
  for (const auto& [role, rules] : resource.rules) {
    for (const RoleName& other : rules.with) {
      if (!type.role(other)) {
        std::vector<std::string> known;
        for (const RoleType& one : type.roles) known.push_back(one.name.value);
        diagnostics.push_back(
            manifests::unknown_name(role_at.at(role), prefix + role.value + ".with", other.value,
                                    std::move(known), "no role '" + other.value + "'"));
      } else if (is_apart(resource, role, other) || is_apart(resource, other, role)) {
        context.error(role, "",
                      "is to be with " + other.value + " and apart from it: say one of the two");
      } else if (machines && !role_at.contains(other) && !has_vms(*machines, other)) {
        context.error(
            role, ".with",
            "there is no " + other.value + " in this resource: declare one, or leave this out");
      }
    }
    if (goes_round(resource, role)) {
      context.error(role, ".with",
                    "comes back to " + role.value + ": one of them must be placed first");
    }
  }
}

}  // namespace cierzo
