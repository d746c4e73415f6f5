// Parses and checks the `volumes` of a resource or a role. Pure.
#pragma once

#include "manifests/diagnostic.hpp"
#include "manifests/value.hpp"
#include "resources/model/resource.hpp"
#include "resources/schema/colocated_roles.hpp"

namespace cierzo {

// Parses {NAME: {size: SIZE, mount: PATH}, ...}, where a plain disk has no `mount`. Names and mount
// points are limited to characters that need no quoting in a file name, a shell or /etc/fstab.
[[nodiscard]] Volumes read_volumes(const manifests::Value& value, const FieldReport& report);
// The inverse of read_volumes().
[[nodiscard]] manifests::Value volumes_value(const Volumes& volumes);

// Reports sizes and volumes on a disk that Cierzo does not create, and the volumes of roles that
// share a VM and contradict each other, and plain disks that do not fit into the domain template.
// It does nothing if the resource already has errors.
void check_disk_settings(const ResourceContext& context);

}  // namespace cierzo
