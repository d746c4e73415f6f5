// Prepares for undoing a deletion or the removal of a volume. Pure. (docs/design/DELETION.md)
#pragma once
#include <optional>
#include <string>
#include <vector>

#include "agent/proto/api.pb.h"
#include "election/catalog/catalog.hpp"
#include "resources/model/cluster_state.hpp"

namespace cierzo::api {

// Says which user deletes a resource, and when.
struct DeletionOrder {
  std::string user;
  std::int64_t now = 0;  // Seconds since 1970.
  Incarnation upcoming;  // Above the incarnation of every existing VM.
};

// Returns the changes that record the deletion of `stored`, and sets the command that undoes it in
// `row`. Returns none if there is nothing to undo.
[[nodiscard]] std::vector<election::CatalogChange> record_deletion(const DesiredResource& stored,
                                                                   const DeletionOrder& order,
                                                                   const ClusterState& cluster,
                                                                   const election::Catalog& catalog,
                                                                   ChangeRow& row);

struct ReturningVolumes {
  std::vector<DiskRecord> records{};  // The disk records that restore the retained volumes.
  std::vector<std::string> effects{};
  std::vector<std::string> problems{};  // Why a volume would return empty.
  std::string wait_reason{};            // Why the rollback cannot be decided yet; otherwise empty.
};

// Finds the data of the volumes that the rollback from `before` to `after` declares again.
// `revision` is the one that the rollback returns to.
[[nodiscard]] ReturningVolumes find_returning_volumes(const DesiredResource& before,
                                                      const DesiredResource& after,
                                                      std::uint32_t revision,
                                                      const ClusterState& cluster,
                                                      const election::Catalog& catalog);

// Adds the deleted resources to the view, and names the resource of each disk that it lists.
void add_deletion_rows(const ClusterState& cluster, DisksView& view);

}  // namespace cierzo::api
