// The `overflow` field of a role: which cloud it borrows instances from when the hosts are full.
// docs/design/CLOUD.md has the design. Pure.
#pragma once
#include <string>
#include <vector>

namespace cierzo {

struct Overflow {
  std::string cloud;  // The name from `agentctl cloud add`.
  int max = 0;        // The most instances of the role that exist in the cloud at once; at least 1.
  std::string image;  // The cloud's ID of an image with cloud-init.
  std::vector<std::string> types;  // Instance types, preferred first. Never empty.
  bool spot = false;
  bool only = false;  // The role never runs on a host.
  bool operator==(const Overflow&) const = default;
};

// "up to 8 spot instances in cloud east, image i1, types large, medium"
[[nodiscard]] std::string to_string(const Overflow& overflow);

}  // namespace cierzo
