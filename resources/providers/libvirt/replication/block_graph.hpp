// Changes the block graph of a running QEMU through its monitor, to put replicas under a VM's
// disks. libvirt has no call for that. (docs/design/STORAGE.md, "Replication")
//
//   no replica    device -> disk
//   full copy     device -> disk, with a mirror job to an NBD client
//   attached      device -> quorum of all -> disk, an NBD client for each replica
//   catching up   the same, with a backup job from the quorum to a second client of the replica
//
// QEMU itself holds the state, in the names of the nodes and objects, so a restarted agent finds
// it. The functions block while QEMU does, and throw Refused.
#pragma once
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>

#include "resources/model/storage/replication.hpp"
#include "resources/providers/libvirt/handle.hpp"
#include "resources/storage/disk_rules.hpp"
#include "resources/storage/nbd/client.hpp"

namespace cierzo::libvirt {

struct BlockNodes;

struct GraphState {
  PrimaryState primary;                 // Only the links, the bitmaps and the sizes are set.
  std::set<std::uint64_t> in_quorum{};  // The links on which the VM's writes depend.
};

class BlockGraph {
 public:
  // Reads the graph. The domain must outlive this object. In `paths`, the root disk has the empty
  // name.
  BlockGraph(virDomainPtr domain, const VolumePaths& paths);
  ~BlockGraph();

  [[nodiscard]] BlockNodes& nodes();  // monitor.hpp
  // A step that was interrupted gives a link that has `failed`.
  [[nodiscard]] GraphState state() const;
  void read_jobs();
  // Asks QEMU whether the VM runs, and every write so far has reached that attached replica.
  [[nodiscard]] bool has_every_write(std::uint64_t generation) const;

  // Adds a link, which has `failed` until the calls below have been made for it.
  void add_link(std::uint64_t generation, const std::string& key);
  void connect(std::uint64_t generation, const NbdAddress& server);
  // Starts a full copy. `rate` is in bytes per second for all disks together.
  // Precondition: the VM has no other link.
  void mirror(std::uint64_t generation, bool with_image, std::uint64_t rate);
  // Makes every write depend on the replica, so that no further block can come to differ.
  // Precondition: the VM is paused, and the disks have the bitmap of that generation.
  void join(std::uint64_t generation, const NbdAddress& server);
  // Starts to send the blocks that the bitmap marks. It clears no bit.
  void catch_up(std::uint64_t generation, std::uint64_t rate);
  // Divides the rate among the disks that are still being copied.
  void set_rate(std::uint64_t rate);
  // Ends the jobs, calls `flush` while no write can happen, and makes the replica a full member of
  // the quorums. Precondition: the link is `copied`, and the VM is paused.
  void attach(std::uint64_t generation, const std::function<void()>& flush);

  // Calls `work` while no device and no quorum uses the disks, as QEMU requires for a change of
  // their internal snapshots. Precondition: all links are attached, and the VM is paused.
  void run_without_quorum_nodes(const std::function<void()>& work);

  // Calls `work` while the guest cannot reach its disks, and others can write to the quorums.
  // Precondition: the VM is paused, and all links are attached.
  void with_devices_parked(const std::function<void()>& work);

  // Breaks the connections of these links, so that no later call waits for their replicas.
  void yank(const std::set<std::uint64_t>& generations);
  // Removes whatever the other calls have added for the links of these generations. The catch-up of
  // another replica goes on at `rate`. Precondition: the VM is paused if needs_pause_to_detach()
  // says so.
  void detach(const std::set<std::uint64_t>& generations, std::uint64_t rate);
  [[nodiscard]] bool needs_pause_to_detach() const;

 private:
  struct Impl;
  const std::unique_ptr<Impl> impl_;
};

// Returns the directory of libvirt's master key for the domain. It is private to the VM, and is the
// one place where AppArmor lets QEMU use a file or a socket of our choice. Throws Refused.
[[nodiscard]] std::string private_directory(virDomainPtr domain);

}  // namespace cierzo::libvirt
