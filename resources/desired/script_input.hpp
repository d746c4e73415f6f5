// Builds the input of a role's scripts. Pure.
#pragma once
#include <map>
#include <string>
#include <vector>

#include "resources/model/instance.hpp"

namespace cierzo {

// `instance` need not be one of `all`, which are those that are wanted.
[[nodiscard]] ScriptInput script_input(const Resource& resource, const Type& type,
                                       const std::vector<Instance>& all, const Instance& instance,
                                       const RoleName& role,
                                       const std::map<RoleKey, Outputs>& outputs = {});

// For a script that is about another machine (`join`, `leave`): _MEMBER_NAME, _MEMBER_ROLE,
// _MEMBER_ADDRESS, _MEMBER_INDEX as well, "member" in the JSON; the digest is set to `digest`.
void add_member(ScriptInput& input, const Member& member, std::string digest);

// The lines of /etc/hosts in every guest of the resource: localhost, then all instances, by
// address.
[[nodiscard]] std::string hosts_file(const std::vector<Instance>& all);

}  // namespace cierzo
