// The replicas that this host keeps for VMs on other hosts. (docs/design/STORAGE.md, "Replication")
//
// All functions throw Refused. They may run on several threads, but on one per instance.
#pragma once
#include <chrono>
#include <cstdint>
#include <filesystem>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "resources/model/storage/replication.hpp"
#include "resources/model/storage/space.hpp"
#include "resources/os/background_task.hpp"
#include "resources/storage/driver.hpp"
#include "resources/storage/local/qcow2.hpp"
#include "resources/storage/nbd/remote_snapshots.hpp"
#include "resources/storage/replica/deferred_bitmaps.hpp"
#include "resources/storage/replica/earlier_copy.hpp"
#include "resources/storage/replica/nbd_server.hpp"

namespace cierzo {

class ReplicaStore {
 public:
  // `disks` must outlive this object. `hash_rate` limits the reading for a comparison, in bytes per
  // second; 0 means no limit.
  ReplicaStore(const Disks& disks, NbdListener listener, std::uint64_t hash_rate = 0);

  // Lists the replicas by instance and generation. Adds the space that is set aside for them but
  // not yet allocated to `usage`. It also ends frozen servers (FrozenServers). A replica whose
  // marker or owner file cannot be read is left out, and added to `unreadable`.
  [[nodiscard]] std::vector<Replica> list(ClassUsages& usage,
                                          UnreadableFiles* unreadable = nullptr) const;

  // Creates a replica, from an earlier copy if there is one, and starts its server. For a
  // comparison, a thread does that once it has hashed the files. Does nothing if that generation
  // exists, so that no generation is served twice (rule 25.4: one server per generation). Refuses
  // if this host's image is not the primary's. Precondition: with `step.reuses_disk`, the instance
  // has no VM on this host.
  void serve(const InstanceName& name, const Replicate& step);
  void confirm(const InstanceName& name, std::uint64_t generation);
  // Begins to hash a complete and served replica into the digest files that its server exports.
  void digest(const InstanceName& name, std::uint64_t generation, std::uint64_t audit);
  // Gives the files of a complete and served replica to the VM that this host expects. The replica
  // stays as it is. (rule 25.13: migration onto a replica)
  void lend_files_to_migration(const Instance& instance, std::uint64_t generation);

  // These two functions are for a scrub, and may overlap with other calls. They refuse unless the
  // replica is complete and served.
  [[nodiscard]] ReplicaDirectory require_in_sync(const InstanceName& name,
                                                 std::uint64_t generation) const;
  void mark_verified(const InstanceName& name, std::uint64_t generation);

  // The following calls end the server first, and succeed if they have been made before.

  void stop(const InstanceName& name, std::uint64_t generation);
  void revert(const InstanceName& name, std::uint64_t generation);
  void erase(const InstanceName& name, std::uint64_t generation);
  void retain(const InstanceName& name, std::uint64_t generation, bool spare = false);
  // Refuses if the replica is damaged, or was changed after its server had ended. Returns false if
  // it is too large to be checked in time. With `hurries`, a short check counts for a large replica
  // whose server has run until now.
  bool verify(const InstanceName& name, std::uint64_t generation, bool hurries = false);
  // Calls verify(), and takes the samples that list() then reports.
  void inspect(const InstanceName& name, std::uint64_t generation);
  // Makes the replica the instance's disk, and retains the disk that it replaces. Precondition: the
  // instance has no VM on this host.
  void promote(const InstanceName& name, std::uint64_t generation, const Incarnation& incarnation);
  // Leaves the lent files to the VM that has arrived on them, with an empty bitmap for each of
  // Resume::replicas. Precondition: that VM has not been resumed.
  void hand_over(const InstanceName& name, const std::set<std::uint64_t>& replicas);

  // Returns the directory of a replica. Refuses a name that would lead out of the directory of the
  // replicas.
  [[nodiscard]] ReplicaDirectory directory_of(const InstanceName& name,
                                              std::uint64_t generation) const;

  RemoteSnapshots remote_snapshots;  // The source of the snapshots of new replicas.
  DeferredBitmaps deferred_bitmaps;  // promote() and hand_over() add them.

 private:
  // The last comparison that was prepared for an instance.
  struct Preparation {
    std::uint64_t generation = 0;
    std::shared_ptr<BackgroundTask> task;
    std::optional<std::chrono::steady_clock::time_point> failed_at{};
  };

  [[nodiscard]] std::optional<Replica> describe(const std::filesystem::path& path,
                                                ClassUsages& usage,
                                                std::chrono::steady_clock::time_point until) const;
  [[nodiscard]] std::vector<ReplicaDirectory> directories_of(const InstanceName& name) const;
  [[nodiscard]] std::string root_for(const Replicate& step) const;
  [[nodiscard]] ReplicaDirectory directory_for(const InstanceName& name,
                                               const Replicate& step) const;
  [[nodiscard]] DiskOwner make_owner(const InstanceName& name, const Replicate& step,
                                     const Image& image) const;
  [[nodiscard]] std::optional<EarlierCopy> find_copy(const InstanceName& name,
                                                     const Replicate& step) const;
  [[nodiscard]] bool reuse_copy(const InstanceName& name, const Replicate& step, const Image& image,
                                const EarlierCopy& copy);
  void create(const InstanceName& name, const Replicate& step, const Image& image,
              const std::optional<EarlierCopy>& seed);
  void copy_snapshots(const InstanceName& name, const Replicate& step, const Image& image,
                      TaskControl& control);
  void start_server(const ReplicaDirectory& replica, ReplicaMarker marker, const Image& image,
                    const std::string& client);
  void refuse_after_failure(const InstanceName& name);
  void end_digest(const ReplicaDirectory& replica);
  void close(const InstanceName& name, std::uint64_t generation);

  const Disks& disks_;
  const std::uint64_t hash_rate_;
  NbdServers servers_;
  mutable FrozenServers frozen_;
  mutable std::mutex mutex_;  // For the members below.
  // The results of inspect() by directory, with the identity of the files that they describe. They
  // are not stored, because a file can be damaged while the agent is not running.
  std::map<std::string, std::pair<std::string, DiskSamples>> samples_;
  std::map<std::string, Preparation> digests_;  // By directory, with the ID of the audit.
  // This member is last, because its threads use the other members.
  std::map<InstanceName, Preparation> preparations_;
};

// Adds the space use of the served replicas in `reading.directory` to the reading.
void measure_replicas(SpaceReading& reading);

// Returns the space that the files occupy, rounded up so that reports seldom change.
[[nodiscard]] std::uint64_t rounded_allocation(const VolumePaths& files);

}  // namespace cierzo
