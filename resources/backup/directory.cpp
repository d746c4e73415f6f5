#include "resources/backup/directory.hpp"

#include "manifests/join.hpp"

namespace cierzo {

std::string find_directory_problem(const std::string& path,
                                   const std::vector<DirectorySight>& sights) {
  std::vector<std::string> local, apart;
  for (const DirectorySight& sight : sights) {
    if (!sight.error.empty()) return sight.host + " cannot check " + path + ": " + sight.error;
    // One of several hosts may export its disk to the others.
    if (sight.is_local || (sight.is_on_local_file_system && sights.size() == 1))
      local.push_back(sight.host);
    if (sight.config != sights.front().config || (sight.config.empty() && !sight.has_marker))
      apart.push_back(sight.host);
  }
  if (!local.empty()) {
    return path + " is on the own disk of " + manifests::join(local, ", ") +
           ", so the backups would be lost with the host";
  }
  if (apart.empty()) return {};
  return path + " is not the same directory on " + manifests::join(apart, ", ") + " as on " +
         sights.front().host;
}

}  // namespace cierzo
