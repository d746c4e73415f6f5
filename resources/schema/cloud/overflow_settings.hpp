// Parses and validates the `overflow` field of a role. docs/reference/manifests.md has its keys.
// Pure.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "resources/schema/colocated_roles.hpp"

namespace cierzo {

// Parses a role's `overflow`. The result is empty after errors, which go to `report`.
[[nodiscard]] std::vector<Overflow> read_overflow(const manifests::Value& value,
                                                  const FieldReport& report);

// Returns where each key of the field is, as "CLOUD.KEY". Only the leader can check some of them.
[[nodiscard]] std::map<std::string, manifests::Position> locate_overflow(
    const manifests::Value& value);

// Returns a valid image name for a role that runs only in clouds and declares none for the hosts.
[[nodiscard]] std::string image_placeholder(const std::vector<Overflow>& clouds);

// Reports roles with `overflow` whose VMs cannot run in a cloud, such as stateful ones. The
// resource must be complete and free of errors.
void check_overflow_vms(const ResourceContext& context);

}  // namespace cierzo
