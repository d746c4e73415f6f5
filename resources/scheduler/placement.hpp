// On which host a VM can run, and why not on the others. Pure.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "resources/model/reason.hpp"
#include "resources/model/restart_policy.hpp"
#include "resources/model/state_index.hpp"
#include "resources/scheduler/affinity.hpp"
#include "resources/storage/records.hpp"

namespace cierzo {

// What is left of a host while a plan is made: what it reports as free, less what commands under
// way and the actions planned so far will take.
struct FreeCapacity {
  const HostView* host = nullptr;
  std::uint64_t memory_free_kib = 0;
  int cpus_free = 0;
  int actions = 0;  // commands under way or planned
  // Of what is free, kept for instances that cannot start yet and that others come after.
  std::uint64_t memory_reserved_kib = 0;
  int cpus_kept = 0;
  std::uint64_t memory_returning_kib = 0;  // As HostView has it.

  void take(std::uint64_t memory_kib, int cpus);
  void give_back(std::uint64_t memory_kib, int cpus);
};

// The same host for a VM that was there: it may have of what the host keeps for itself.
[[nodiscard]] FreeCapacity for_return(FreeCapacity room);

// Every host's room, in the order of world.hosts, and who has company there.
class CapacityLedger {
 public:
  CapacityLedger(const ClusterState& cluster, const StateIndex& index);

  [[nodiscard]] FreeCapacity* of(HostId id);
  [[nodiscard]] const std::vector<FreeCapacity>& all() const { return rooms_; }
  [[nodiscard]] const Affinity& neighbours() const { return neighbours_; }
  [[nodiscard]] const DiskRecords& records() const { return records_; }
  [[nodiscard]] DiskRecords& records() { return records_; }
  // Why the host's storage rules the instance out; empty when it does not (same_storage.hpp).
  [[nodiscard]] Reason storage_problem(const Instance& instance, const HostView& host,
                                       bool live = false) const;
  // Why storage keeps the instance on this host: "node2 has other storage at ...". Empty when
  // another host in its pool may have the same storage, or when there is no other host.
  [[nodiscard]] std::string why_storage_binds(const Instance& instance, HostId home) const;
  void take(HostId id, const Instance& instance);
  void give_back(HostId id, const Instance& instance);  // What take() took.
  // Keeps room for it on that host; forget_kept() ends all that.
  void keep(HostId id, const Instance& instance);
  void forget_kept();

 private:
  Affinity neighbours_;
  DiskRecords records_;
  std::vector<FreeCapacity> rooms_;
  std::unordered_map<std::uint32_t, std::size_t> by_id_;
  bool kept_ = false;
};

// What concerns one instance only.
struct PlacementRequest {
  const Instance* instance = nullptr;
  const std::map<HostId, int>* siblings = nullptr;      // instances of its first role on each host
  const std::vector<const Observed*>* tried = nullptr;  // failed starts, by host
  std::optional<HostId> home{};                         // where it was: for_return()
  std::optional<HostId> avoid{};                        // has its disk: only where no other can
  std::optional<HostId> leaves{};                       // never taken
  std::optional<HostId> towards{};                      // taken before any other
  const HostView* live_from = nullptr;                  // it goes from there while it runs
  bool beside_kept = false;                             // what is kept is not for this one
};

struct Placement {
  const HostView* host = nullptr;    // none: nothing can take it
  std::optional<Time> not_before{};  // the host is backing off after failed starts
  Reason reason;                     // why this one, or why each of the others not
};

// Hosts that a rule of its role forbids are not taken. Where it failed repeatedly comes last; then
// those with the fewest instances of its role (an outage takes as few of them as can be); then the
// pool's order of preference; then the one with the most memory free, the most CPUs, and the first
// name.
[[nodiscard]] Placement place(const PlacementRequest& wish, const CapacityLedger& rooms);

// Why this host of its pool is not taken now, a rule of its role included; empty: it may be.
[[nodiscard]] Reason refusal(const PlacementRequest& wish, const CapacityLedger& rooms,
                             const FreeCapacity& room);

// The one host on which room is worth keeping for an instance that cannot start now: of those that
// could take it if they were empty and had its image, one that has the image, then one that has the
// room beside what is kept already, then as place() prefers. Nullptr: none ever could.
[[nodiscard]] const HostView* place_later(const PlacementRequest& wish,
                                          const CapacityLedger& rooms);

// Where the image of an instance, which no host that could take it has, is to be copied to: of
// those that could take it with the image one to which it is on its way, then one that gets no
// other, then one where copying it has failed least, then as place() prefers. Nullptr: none could.
[[nodiscard]] const HostView* place_copy(const PlacementRequest& wish, const CapacityLedger& rooms);

// Could this host take the instance if nothing ran there and it had the image?
[[nodiscard]] bool could_ever_take(const HostView& host, const Instance& instance);

// Why this host cannot take the instance now; empty: it can. Its pool is not looked at.
[[nodiscard]] Reason cannot_take(const FreeCapacity& room, const Instance& instance,
                                 bool beside_kept = false);

// Likewise, if it had the image.
[[nodiscard]] Reason cannot_take_with_image(const FreeCapacity& room, const Instance& instance,
                                            bool beside_kept = false);

// Hosts of its pool that would take the instance but have not said yet whether they have its image.
[[nodiscard]] std::vector<std::string> awaited(const Instance& instance,
                                               const CapacityLedger& rooms);

// What is known of copying an image to that host; nullptr: nothing.
[[nodiscard]] const ImageCopy* copy_to(const HostView& host, const std::string& image);

// "node3 has another web.qcow2 than node1": where hosts that are not lost have different images of
// one name. Empty: none do, as far as it is known.
[[nodiscard]] std::string image_difference(const std::vector<HostView>& hosts,
                                           const std::string& image);

// Failed starts of this instance on that host, or nullptr.
[[nodiscard]] const Failure* failed_start(const std::vector<const Observed*>& tried, HostId host);

}  // namespace cierzo
