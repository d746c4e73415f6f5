// Checks for VMs that have several roles because the roles list the same address. Pure.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "manifests/diagnostic.hpp"
#include "resources/model/resource.hpp"

namespace cierzo {

// A parsed resource, for the checks that compare its roles with each other.
struct ResourceContext {
  const Resource& resource;
  const Type& type;
  const std::map<RoleName, manifests::Position>& role_at;  // Where each role is declared.
  const std::string& prefix;                               // Starts each path: "web.myweb.".
  std::vector<manifests::Diagnostic>& diagnostics;

  // These report at the role's position. `field` is empty or continues the path: ".vm_mem".
  void error(const RoleName& role, const std::string& field, const std::string& text) const {
    diagnostics.push_back(manifests::error_at(role_at.at(role), prefix + role.value + field, text));
  }
  void warn(const RoleName& role, const std::string& field, const std::string& text) const {
    diagnostics.push_back(manifests::warning(role_at.at(role), prefix + role.value + field, text));
  }
};

[[nodiscard]] std::string names_of(const std::set<RoleName>& roles);  // "head, login"

// Reports each address that has two roles of one of the type's exclusive sets.
void check_exclusive_roles(const ResourceContext& context);

// Warns of each address with several roles, which may be a copy-and-paste error, unless the type
// expects shared VMs. Also warns if a role replaces the image or an override of an earlier role.
void warn_of_colocated_roles(const ResourceContext& context);

}  // namespace cierzo
