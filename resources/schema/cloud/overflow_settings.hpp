// Parses and validates the `overflow` field of a role. docs/reference/manifests.md has its keys.
// Pure.
#pragma once

#include <optional>

#include "resources/schema/colocated_roles.hpp"

namespace cierzo {

// Returns none after reporting errors.
[[nodiscard]] std::optional<Overflow> read_overflow(const manifests::Value& value,
                                                    const FieldReport& report);

// Reports roles with `overflow` whose VMs cannot run in a cloud, such as stateful ones. The
// resource must be complete and free of errors.
void check_overflow_vms(const ResourceContext& context);

}  // namespace cierzo
