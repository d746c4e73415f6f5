// Gives an imported VM its disks, and keeps it from running at the same time as its original
// (docs/design/STORAGE.md).
#pragma once
#include "resources/reconciler/context.hpp"

namespace cierzo::reconciler {

// Puts into use the retained disk that `agentctl apply` has made for an instance that never had a
// disk. Without that disk the instance does not start, because its volumes would be empty.
Decision take_imported_disks(Context& ctx, const Subject& s);

// Holds back a start or a resume until every available host has reported that the original is off,
// has no autostart and is locked. Stops the VM if the original runs nevertheless: Cierzo never
// touches the original.
Decision yield_to_original(Context& ctx, const Subject& s);

// Reports that the original of a running VM has been given autostart, which the lock cannot stop.
Decision report_original_autostart(Context& ctx, const Subject& s);

// Returns why a stopped resource must not be started now, or an empty string. Nobody watched its
// original while it was stopped, so that may be running on any host that does not answer.
[[nodiscard]] std::string find_unchecked_original(const Resource& before, const Resource& after,
                                                  const ClusterState& cluster);

}  // namespace cierzo::reconciler
