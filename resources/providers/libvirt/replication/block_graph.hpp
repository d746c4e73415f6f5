// Changes the block graph of a running QEMU through its monitor, to put a replica under a VM's
// disks. libvirt has no call for that. (docs/design/STORAGE.md, "Replication")
//
//   no replica   device -> disk
//   copying      device -> disk, with a mirror job to the NBD client
//   attached     device -> quorum of 2 -> disk, NBD client
//
// QEMU itself holds the state, in the names of the nodes and objects, so a restarted agent finds
// it. The functions block while QEMU does, and throw Refused.
#pragma once
#include <cstdint>
#include <map>
#include <memory>
#include <string>

#include "resources/model/storage/replication.hpp"
#include "resources/providers/libvirt/handle.hpp"
#include "resources/storage/disk_rules.hpp"

namespace cierzo::libvirt {

struct GraphState {
  ReplicaLink link;        // Of its layout, only the sizes are set.
  std::uint16_t port = 0;  // The port of the replica's server.
};

class BlockGraph {
 public:
  // Reads the graph. The domain must outlive this object. In `paths`, the root disk has the empty
  // name.
  BlockGraph(virDomainPtr domain, const VolumePaths& paths);
  ~BlockGraph();

  // A step that was interrupted gives a link that has `failed`.
  [[nodiscard]] GraphState state() const;

  // Connects to the replica's server on `host`, and starts the mirror jobs. `rate` is in bytes per
  // second for each disk; 0 means no limit.
  void copy(const Replicate& step, const std::string& host, std::uint64_t rate);
  // Ends the jobs, which flushes the replica, and puts the quorums in place. Precondition: the
  // state is `copied`, and the VM is paused.
  void attach();
  // Removes whatever the other calls have added. Precondition: the VM is paused if
  // needs_pause_to_detach() says so.
  void detach();
  [[nodiscard]] bool needs_pause_to_detach() const;
  // Breaks the connections, so that no later call waits for the replica.
  void yank();

 private:
  struct Impl;
  const std::unique_ptr<Impl> impl_;
};

// Returns the directory of libvirt's master key for the domain. It is private to the VM, and is the
// one place where AppArmor lets QEMU use a file or a socket of our choice. Throws Refused.
[[nodiscard]] std::string private_directory(virDomainPtr domain);

}  // namespace cierzo::libvirt
