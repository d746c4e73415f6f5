// Turns a stored resource back into a declaration, for `agentctl get`. It is the inverse of
// read_resource(). Pure.
#pragma once

#include "manifests/value.hpp"
#include "resources/model/resource.hpp"

namespace cierzo {

// Returns a declaration that changes nothing when it is applied over `resource`. It names no file,
// and leaves out defaults, generated secrets and the counts that scaling has set. Other secrets
// appear as `stored_secret` (secrets.hpp). Precondition: `type` is the resource's stored type.
[[nodiscard]] manifests::Declaration export_declaration(const Resource& resource, const Type& type);

// Returns the value of the attribute `backup`.
[[nodiscard]] manifests::Value export_backup(const BackupPolicy& policy);

// The form that find_record_errors() parses. It has a mapping for each slot, even in a lab, leaves
// the definitions of the roles to the type, and hides no secret.
[[nodiscard]] manifests::Declaration export_by_slot(const Resource& resource, const Type& type);

}  // namespace cierzo
