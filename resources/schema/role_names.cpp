#include "resources/schema/role_names.hpp"

#include <algorithm>

#include "manifests/ascii.hpp"
#include "manifests/value.hpp"

namespace cierzo {

std::span<const std::string_view> reserved_words() {
  static constexpr std::string_view words[] = {
      // Common attributes.
      "backup", "cdrom", "channel", "copies", "display", "ensure", "firmware", "freeze", "link",
      "name", "os", "pool", "priority", "protected", "standby", "tpm", "update", "volumes",
      "watchdog",
      // Attributes of a lab.
      "expires", "image", "ips", "roles", "roster", "seats", "sudo",
      // Free for later attributes.
      "annotations", "cpus", "description", "disk", "disks", "firewall", "hosts", "labels",
      "memory", "metadata", "network", "networks", "owner", "snapshots", "tags"};
  return words;
}

std::optional<std::string> role_name_error(std::string_view name) {
  if (name == "load_balancer") return std::nullopt;  // AppScale's own name for one of its roles.
  if (!manifests::consists_of(name, "abcdefghijklmnopqrstuvwxyz0123456789") ||
      !manifests::is_lower(name.front()))
    return std::string(manifests::role_name_rule);
  if (std::ranges::count(reserved_words(), name) > 0)
    return "is reserved for an attribute; choose another name for the role";
  return std::nullopt;
}

}  // namespace cierzo
