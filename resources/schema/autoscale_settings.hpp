// Parses and validates the `autoscale` field of a role. docs/reference/manifests.md has its keys.
// Pure.
#pragma once

#include <optional>

#include "resources/schema/colocated_roles.hpp"

namespace cierzo {

// Reads the field, and fills in the defaults of the role's type. The resource must have its slots,
// counts and attributes. `read_file` looks up time zones. Returns none after reporting errors.
[[nodiscard]] std::optional<AutoscalePolicy> read_autoscale(const manifests::Entry& field,
                                                            const RoleName& role,
                                                            const ResourceContext& context,
                                                            const FileReader& read_file);

// Reports autoscaled roles whose VMs cannot be added and removed freely: stateful VMs, and VMs that
// also have another role. The resource must be complete and free of errors.
void check_autoscaled_vms(const ResourceContext& context);

}  // namespace cierzo
