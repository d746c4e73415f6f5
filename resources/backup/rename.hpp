// Turns the declaration in a backup into that of a copy with another name and other addresses.
// Pure.
#pragma once
#include <map>
#include <string>

#include "resources/model/resource.hpp"

namespace cierzo {

struct Renaming {
  std::string name{};                              // Empty keeps the name.
  std::map<std::string, std::string> addresses{};  // The new address for each old one.
  std::string first_address{};  // If set, all other addresses are numbered from this one.
};

// Changes the resource, and returns an error or an empty string. A copy with another name has no
// backup policy, and its shared disks get files of their own beside the original's.
[[nodiscard]] std::string rename_resource(Resource& resource, const Type& type,
                                          const Renaming& renaming);

// Returns the name of the instance of `to` that corresponds to an instance of `from`.
[[nodiscard]] InstanceName renamed_instance(const std::string& instance, const std::string& from,
                                            const std::string& to);

}  // namespace cierzo
