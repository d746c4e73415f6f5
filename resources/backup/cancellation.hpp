// The causes of a backup's cancellation after which the leader repeats it.
#pragma once
#include <string>

namespace cierzo {

// The error of a canceled task names its cause, so hosts of other versions must use the same texts.
inline constexpr const char* replica_change_cause = "a change of the replica";
inline constexpr const char* migration_cause = "the live migration";

// True for the error of a backup that has given way to a sync or to a live migration.
[[nodiscard]] inline bool has_given_way(const std::string& error) {
  const std::string start = "the backup was canceled because of ";
  return error.contains(start + replica_change_cause) || error.contains(start + migration_cause);
}

}  // namespace cierzo
