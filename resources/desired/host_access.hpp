// What a resource takes from its hosts beyond running VMs on them. Only an admin may store such a
// resource, because each of these can make its author root there. Pure.
// (docs/design/SECURITY.md, "Roles")
#pragma once
#include <map>
#include <set>
#include <string>
#include <vector>

#include "resources/model/cluster_state.hpp"

namespace cierzo {

// What agentd.yaml allows to operators.
struct OperatorAllowances {
  std::string images{};                    // The image directory.
  std::vector<std::string> directories{};  // Further ones. Shared disks may lie only in these.
  std::set<std::string> bridges{};         // Those of the guest networks.
};

// Maps a key that identifies each access exactly to its description, such as "the image /etc/x".
using HostAccess = std::map<std::string, std::string>;

// Returns the accesses of `desired` that `stored` does not have. `stored` may be null.
[[nodiscard]] HostAccess find_host_access(const DesiredResource& desired,
                                          const DesiredResource* stored,
                                          const OperatorAllowances& allowed);

}  // namespace cierzo
