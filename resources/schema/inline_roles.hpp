// Supports types such as `generic`, whose roles and commands are written in the manifest.
//
// Each such resource gets a type of its own, which consists of the original type's files, a
// generated roles_file, and one script per command. Later code treats it like any other type.
#pragma once

#include <vector>

#include "manifests/diagnostic.hpp"
#include "manifests/value.hpp"
#include "resources/model/type.hpp"

namespace cierzo {

struct InlineRoles {
  // The derived type. After errors it still has the role names, so that parsing can continue.
  Type type;
  manifests::Declaration declaration;              // Without the fields that define the roles.
  std::vector<manifests::Diagnostic> diagnostics;  // With positions in the manifest.
};

// The names of all fields of such a role.
[[nodiscard]] std::vector<std::string> inline_role_fields();

// Moves the role definitions from a declaration into a type. Every array or hash is a role, unless
// it is a common attribute or an attribute of the type. A role has the fields of type.yaml, with
// shell text in place of script names, and read_type() validates them. Precondition:
// type.roles_in_manifest.
[[nodiscard]] InlineRoles extract_inline_roles(const manifests::Declaration& declaration,
                                               const Type& type);

}  // namespace cierzo
