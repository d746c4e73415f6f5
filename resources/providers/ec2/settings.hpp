// The settings and credentials of an EC2 region. Pure.
#pragma once
#include "resources/cloud/provider.hpp"

namespace cierzo::ec2 {

inline constexpr const char *region = "region", *subnets = "subnets",
                            *security_group = "security_group";
inline constexpr const char *key_id = "access_key_id", *secret_key = "secret_access_key",
                            *session_token = "session_token";

[[nodiscard]] const CloudProvider& provider();

}  // namespace cierzo::ec2
