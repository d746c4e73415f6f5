// A directory of data volumes: one qcow2 file VOLUME.qcow2 for each, without a backing file. All
// functions throw Refused.
#pragma once
#include <map>
#include <string>

namespace cierzo {

using VolumePaths = std::map<std::string, std::string>;  // By the name of the volume.

// Lists the volumes. A directory that is missing has none.
[[nodiscard]] VolumePaths volumes_in(const std::string& directory);

}  // namespace cierzo
