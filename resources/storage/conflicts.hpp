// Finds VMs that would write to the same disk. Pure. (docs/design/STORAGE.md, "One writer")
#pragma once
#include <string>
#include <vector>

#include "resources/model/cluster_state.hpp"

namespace cierzo {

// A resource to check. `places` is null for a resource that the catalog has already.
struct DiskClaimant {
  const DesiredResource* desired = nullptr;
  const Places* places = nullptr;
};

// One error for each disk that a VM writes to while another VM writes to it or has it as its base
// image, unless both mark it shareable. Surplus instances count, because scaling starts them.
// Sources are compared by name, and by the storage identities that `hosts` report; `hosts` may be
// empty. Conflicts within the catalog alone are left out, since the request does not cause them.
[[nodiscard]] std::vector<std::string> find_disk_conflicts(
    const std::vector<DiskClaimant>& claimants, const std::vector<HostView>& hosts);

// The sources whose identities hosts must report for these resources, sorted: the external disks
// and, with `with_images`, what never gets a marker file. That is the requirements of domain
// templates and, if there are external disks, the base images that they must not be.
[[nodiscard]] std::vector<std::string> sources_to_identify(
    const std::vector<const DesiredResource*>& resources, bool with_images);

}  // namespace cierzo
