// The settings and credentials of a project in an OpenStack region. Pure.
#pragma once
#include "resources/cloud/provider.hpp"

namespace cierzo::openstack {

inline constexpr const char *region = "region", *networks = "networks",
                            *security_group = "security_group",
                            *floating_network = "floating_network",
                            *availability_zone = "availability_zone", *interface = "interface";

// The credentials have the names of the `auth` section of clouds.yaml, except for this one. It is
// no secret, but a setting would be copied into every launch record.
inline constexpr const char* ca_certificates = "ca_certificates";

[[nodiscard]] const CloudProvider& provider();

}  // namespace cierzo::openstack
