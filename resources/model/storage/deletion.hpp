// What the catalog keeps of a deleted resource. (docs/design/DELETION.md)
#pragma once
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "resources/model/resource.hpp"
#include "resources/model/storage/disk.hpp"

namespace cierzo {

// Everything that `agentctl undelete` needs besides the retained disks.
struct Deletion {
  Resource resource;     // The declaration before the deletion, with its secrets.
  std::uint32_t id = 0;  // Tells apart the deletions of one name. A later one has a higher ID.
  std::string user{};
  std::int64_t deleted_at = 0;  // Seconds since 1970.
  // Every VM of the resource had a lower incarnation, and no later VM of the same name has.
  Incarnation until{};
  std::vector<DiskRecord> disk_records{};
  // The other catalog entries that return with the resource, such as its snapshots, by key.
  std::map<std::string, std::string> entries{};
};

}  // namespace cierzo
