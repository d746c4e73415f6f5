// Expands a resource into its instances. Pure.
#pragma once
#include <string>
#include <vector>

#include "resources/model/instance.hpp"

namespace cierzo {

// The instances that a resource wants while it runs. One address with several roles is one VM with
// all of them; where the images differ the last role's image wins. Composite and taken roles are
// resolved, in general form. Pure. Precondition: the resource came from read_resource with this
// type.
[[nodiscard]] std::vector<Instance> expand(const Resource& resource, const Type& type);
// The role in the names of its machines: host names have no underscores, names of roles may.
[[nodiscard]] std::string host_part(const RoleName& role);

}  // namespace cierzo
