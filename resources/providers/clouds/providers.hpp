// The table of cloud providers. A new one needs a row in providers.cpp, and its driver in
// agent/daemon.cpp. Pure.
#pragma once
#include <string_view>
#include <vector>

#include "resources/cloud/provider.hpp"

namespace cierzo {

[[nodiscard]] const std::vector<CloudProvider>& cloud_providers();

// The provider of a cloud that names none.
[[nodiscard]] inline const CloudProvider& default_cloud_provider() {
  return cloud_providers().front();
}

// Returns null if there is none of that name.
[[nodiscard]] inline const CloudProvider* find_cloud_provider(std::string_view name) {
  return find_by(cloud_providers(), &CloudProvider::name, name);
}

}  // namespace cierzo
