// The steps that bring a recorded replica into sync. Its host chooses the method.
// (rule 25.11: dirty bitmaps)
//
//   full         serve -> copy -> attach
//   bitmap       serve -> copy -> attach
//   comparison   serve, which hashes the replica -> hash -> copy -> attach
//
// If the new replica replaces another, those that are in sync get `digest` between hash and copy.
#pragma once
#include <cstdint>
#include <map>
#include <string>

#include "resources/reconciler/context.hpp"

namespace cierzo::reconciler {

// The most disks that one host sends or hashes at a time. More would only share its network and
// its storage. A catch-up by bitmap does not wait for them.
inline constexpr int syncs_per_host_max = 2;

// The space that a replica of the instance needs.
[[nodiscard]] std::uint64_t replica_bytes(const Subject& s);

// The copy on a host that the instance's next replica there may overwrite to avoid a full sync.
struct ReusableCopy {
  std::uint64_t generation = 0;  // Replicate::reuses; 0 if the host has none.
  bool is_disk = false;
  bool has_bitmap = false;  // The running VM has the bitmap that covers it.
};
[[nodiscard]] ReusableCopy find_reusable_copy(const Context& ctx, const Subject& s, HostId host);

// An object lasts for one plan. Its steps act or pass. If they have to wait, they set `pending`.
class ReplicaSync {
 public:
  ReplicaSync(Context& ctx, Reason& pending);

  // Takes the next step for the record's syncing replica. Precondition: the instance has a VM.
  Decision advance(const Subject& s);
  // Sends any step of replication, unless that host is busy with another one.
  Decision try_step(const Subject& s, HostId on, Replicate step, std::string reason);

 private:
  Decision start_replica_server(const Subject& s, const RecordedReplica& recorded);
  Decision try_step_within_sync_limit(const Subject& s, Replicate step, std::string reason);

  Context& ctx_;
  Reason& pending_;
  std::map<HostId, int> syncs_;  // By primary.
};

}  // namespace cierzo::reconciler
