// Finds the errors in user data about which cloud-init would only log a warning. Pure.
#pragma once

#include <string>
#include <string_view>

#include "resources/schema/attributes.hpp"

namespace cierzo {

// True when the text begins with a line by which cloud-init recognizes a format.
[[nodiscard]] bool has_user_data_format(std::string_view text);

// Reports a cloud-config that is not YAML, and warns of settings that would have no effect. It is
// for manifests only, because a stored resource or a backup with such a file must stay usable.
void check_cloud_config(const std::string& text, const std::string& path, bool has_ssh_keys,
                        const FieldReport& report);

}  // namespace cierzo
