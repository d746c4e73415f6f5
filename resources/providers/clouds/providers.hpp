// The table of cloud providers. A new one needs a row here, and its driver in agent/daemon.cpp.
#pragma once
#include <string_view>

#include "resources/providers/ec2/settings.hpp"

namespace cierzo {

// The provider of a cloud that names none.
[[nodiscard]] inline const CloudProvider& default_cloud_provider() { return ec2::provider(); }

// Returns null if there is none of that name.
[[nodiscard]] inline const CloudProvider* find_cloud_provider(std::string_view name) {
  for (const CloudProvider* provider : {&ec2::provider()}) {
    if (provider->name == name) return provider;
  }
  return nullptr;
}

}  // namespace cierzo
