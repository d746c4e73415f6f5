// Chooses the host for the replica of a disk, and explains why other hosts are not eligible. Pure.
#pragma once
#include <cstdint>
#include <optional>
#include <string>

#include "resources/scheduler/placement.hpp"

namespace cierzo {

struct ReplicaRequest {
  const Instance* instance = nullptr;
  const HostView* primary = nullptr;
  std::string image;              // The image of its disk, which may not be the declared one yet.
  std::uint64_t bytes = 0;        // The space that the replica needs.
  std::optional<HostId> avoid{};  // Chosen only if no other host is eligible.
};

struct ReplicaPlacement {
  // Null if no host is eligible. It may lack the image, or the space until its outdated replicas
  // of the instance are removed.
  const HostView* host = nullptr;
  bool lacks_space = false;
  std::string problem{};  // Why no host is eligible.
};

// A host is eligible if the VM could be restarted there, and it has the same image and enough disk
// space. The preferred host has the space and the image, satisfies the affinity rules, and has the
// fewest replicas. Then come the order of the pool and the most free memory.
[[nodiscard]] ReplicaPlacement place_replica(const ReplicaRequest& request,
                                             const CapacityLedger& ledger);

// Compares an image on two hosts. Returns none while either of them has not read it, which is
// always so for an absolute path.
[[nodiscard]] std::optional<bool> is_same_image(const HostView& a, const HostView& b,
                                                const std::string& image);

}  // namespace cierzo
