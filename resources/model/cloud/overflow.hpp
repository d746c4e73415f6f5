// The `overflow` field of a role: which clouds it borrows instances from when the hosts are full.
// docs/design/CLOUD.md has the design. Pure.
#pragma once
#include <string>
#include <vector>

#include "resources/common/ids.hpp"

namespace cierzo {

inline constexpr Duration return_after_default = std::chrono::minutes(10);

// The settings of a role for one cloud.
struct Overflow {
  std::string cloud;  // The name from `agentctl cloud add`.
  int max = 0;        // The most instances of the role that exist in the cloud at once; at least 1.
  std::string image;  // The cloud's ID or name of an image with cloud-init.
  std::vector<std::string> types;  // Instance types or flavors, preferred first. Never empty.
  bool spot = false;
  bool only = false;  // The role never runs on a host. All of its clouds agree on this.
  // An instance returns once the hosts have had capacity for it for this long. Zero means never.
  Duration return_after = return_after_default;
  bool operator==(const Overflow&) const = default;
};

// Returns the settings for that cloud, or nullptr.
[[nodiscard]] const Overflow* find_overflow_for_cloud(const std::vector<Overflow>& clouds,
                                                      const std::string& cloud);

// Returns the most instances in all of these clouds together.
[[nodiscard]] int max_cloud_instances(const std::vector<Overflow>& clouds);

// "up to 8 spot instances in cloud east, image i1, types large, medium; then up to ...", or "off".
[[nodiscard]] std::string to_string(const std::vector<Overflow>& clouds);

}  // namespace cierzo
