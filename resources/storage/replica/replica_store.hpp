// The replicas that this host keeps for VMs on other hosts. (docs/design/STORAGE.md, "Replication")
//
// A replica is the directory DISKS/replicas/INSTANCE.GENERATION. It has the form of a retained
// disk, so that one rename retains it, and a restore promotes it. Its marker file is written last
// and removed first: a directory without one is the remains of an interrupted step.
//
// All functions throw Refused. They may run on several threads, but on one per instance.
#pragma once
#include <cstdint>
#include <map>
#include <mutex>
#include <string>
#include <vector>

#include "resources/model/storage/replication.hpp"
#include "resources/storage/local/qcow2.hpp"
#include "resources/storage/replica/nbd_server.hpp"

namespace cierzo {

class ReplicaStore {
 public:
  // `disks` must outlive this object.
  ReplicaStore(const Disks& disks, const std::string& state_directory, NbdListener listener);

  // Lists the replicas by instance and generation. Adds the space that is set aside for them but
  // not yet allocated to `promised_bytes`. It also ends frozen servers (FrozenServers).
  [[nodiscard]] std::vector<Replica> list(std::uint64_t& promised_bytes) const;

  // Creates an empty replica and starts its server. Does nothing if that generation exists, so that
  // no generation is served twice (rule 25.4). Refuses if this host's image is not the primary's.
  void serve(const InstanceName& name, const Replicate& step);
  void confirm(const InstanceName& name, std::uint64_t generation);

  // The following calls end the server first, and succeed if they have been made before.

  void stop(const InstanceName& name, std::uint64_t generation);
  void erase(const InstanceName& name, std::uint64_t generation);
  void retain(const InstanceName& name, std::uint64_t generation, bool spare = false);
  // Refuses if the replica is damaged, or was changed after its server had ended. Returns false if
  // it is too large to be checked in time.
  bool verify(const InstanceName& name, std::uint64_t generation);
  // Calls verify(), and takes the samples that list() then reports.
  void inspect(const InstanceName& name, std::uint64_t generation);
  // Makes the replica the instance's disk, and retains the disk that it replaces. Precondition: the
  // instance has no VM on this host.
  void promote(const InstanceName& name, std::uint64_t generation, const Incarnation& incarnation);

 private:
  [[nodiscard]] std::string directory_of(const InstanceName& name, std::uint64_t generation) const;
  void create_disks(const InstanceName& name, const Replicate& step,
                    const std::string& directory) const;

  const Disks& disks_;
  const std::string root_;
  NbdServers servers_;
  mutable FrozenServers frozen_;
  // By directory, with the identity of the files that they describe. They are not stored, because a
  // file can be damaged while the agent is not running.
  std::map<std::string, std::pair<std::string, DiskSamples>> samples_;
  mutable std::mutex samples_mutex_;
};

// Returns the space that the files occupy, rounded up so that reports seldom change.
[[nodiscard]] std::uint64_t rounded_allocation(const VolumePaths& files);

}  // namespace cierzo
