// Builds the input of a role's scripts. Pure.
#pragma once
#include <map>
#include <string>
#include <vector>

#include "resources/model/instance.hpp"

namespace cierzo {

struct DesiredResource;

// Returns the input of the role's scripts in this instance. In a lab, it describes only the
// instance's own seat.
[[nodiscard]] ScriptInput script_input(const DesiredResource& desired, const Instance& instance,
                                       const RoleName& role);

// `all` are the desired instances. `instance` need not be among them.
[[nodiscard]] ScriptInput script_input(const Resource& resource, const Type& type,
                                       const std::vector<Instance>& all, const Instance& instance,
                                       const RoleName& role,
                                       const std::map<RoleKey, Outputs>& outputs = {});

// Adds the CIERZO_MEMBER_* variables and the JSON key "member" for a `join` or `leave` script, and
// replaces the input's digest.
void add_member(ScriptInput& input, const Member& member, std::string digest);

// Returns /etc/hosts for the resource's guests: localhost, then all instances ordered by address.
[[nodiscard]] std::string hosts_file(const std::vector<Instance>& all);

}  // namespace cierzo
