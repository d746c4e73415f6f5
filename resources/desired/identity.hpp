// The identity of a VM: its name, its positions, its MAC address and the time of its declaration.
// The leader assigns it once and stores it in the VM's slots. This decides which stored VM each
// member of a new declaration is. Pure. (docs/design/RESOURCES.md, "The identity of a VM")
#pragma once

#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "resources/model/cluster_state.hpp"

namespace cierzo {

inline constexpr std::size_t removed_slots_max = 1024;  // In Resource::removed.

// True for a name that a manifest may give to a VM.
[[nodiscard]] bool is_vm_name(const InstanceName& name);
inline constexpr const char* expected_vm_name =
    "a VM's name must consist of at most 63 letters, digits and hyphens, must not start with a "
    "hyphen, and must not be cloud-gateway";

// If the names of all slots end with different numbers, as "web-3" does, those become their
// positions. The slots are then sorted by them.
void set_positions_from_name_suffixes(std::vector<Slot>& slots);

// Returns an error, with its role, for each address with two names and each name with two
// addresses or two slots in a role.
[[nodiscard]] std::vector<std::pair<RoleName, std::string>> find_name_clashes(
    const Resource& resource);

// The VM names and MAC addresses that are taken, by the cluster or by other resources of the same
// request.
struct IdentityScope {
  // `state` must outlive this object. `upcoming` is above the incarnation of every existing VM.
  // `cluster_id` makes the MAC addresses differ from those of other clusters.
  explicit IdentityScope(const ClusterState& state, Incarnation upcoming = {},
                         std::string cluster_id = {});

  const ClusterState& cluster;
  const Incarnation now;
  const std::string salt;
  // The owners of the names of declared and leaving VMs, of removed VMs, and of the MAC addresses.
  std::map<InstanceName, ResourceName> names, removed_names;
  std::map<std::string, ResourceName> macs;
};

// Gives each slot of `declared` the identity of a VM of the stored resource `before`, which may be
// null, or else a new one. It sorts the slots, and sets Resource::removed. With `new_disks`, a
// removed VM returns only by its name or its seat. Returns errors, each of which begins with a path
// below the resource.
[[nodiscard]] std::vector<std::string> assign_identities(Resource& declared, const Type& type,
                                                         const DesiredResource* before,
                                                         IdentityScope& scope, bool new_disks);

}  // namespace cierzo
