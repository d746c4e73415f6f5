// Parses and validates the `backup` attribute of a resource. docs/reference/manifests.md has its
// keys. Pure.
#pragma once

#include <optional>

#include "resources/schema/colocated_roles.hpp"

namespace cierzo {

// Returns the value for Resource::backup, or reports errors. Call it after all other attributes
// have been read. `read_file` looks up time zones.
[[nodiscard]] std::optional<BackupPolicy> read_backup_settings(const manifests::Entry& attribute,
                                                               const ResourceContext& context,
                                                               const FileReader& read_file);

}  // namespace cierzo
