// Turns a declaration into that of a copy with another name and other addresses. Pure.
#pragma once
#include <map>
#include <string>

#include "resources/model/cluster_state.hpp"

namespace cierzo {

struct Renaming {
  std::string name{};                              // Empty keeps the name.
  std::map<std::string, std::string> addresses{};  // The new address for each old one.
  std::string first_address{};  // If set, all other addresses are numbered from this one.
};

// Changes the resource, and returns an error or an empty string. A copy with another name has no
// backup policy, and its shared disks get files of their own beside the original's. A VM gets
// `link: down` if its guest may still use an address of the original.
[[nodiscard]] std::string rename_resource(Resource& resource, const Type& type,
                                          const Renaming& renaming);

// Returns "must consist of ...", or an empty string for a valid name.
[[nodiscard]] std::string copy_name_error(const std::string& name);

// Returns the warning for a copy that has a VM with `link: down`, or else an empty string.
[[nodiscard]] std::string describe_link_down_warning(const DesiredResource& copy);

// Gives the VMs of a backup's declaration the names of those that are to get their disks. A VM that
// still exists gets its own. If `target` was declared again, the addresses or seats decide, because
// its names may have been given out in another order. The names decide last.
void match_vm_names_to_target(Resource& source, const Resource& target, bool is_same_cluster);

// Maps the name of each instance in a backup to its name after the two functions above.
using RestoredNames = std::map<InstanceName, InstanceName>;
[[nodiscard]] RestoredNames restored_names(const DesiredResource& saved,
                                           const DesiredResource& restored);

}  // namespace cierzo
