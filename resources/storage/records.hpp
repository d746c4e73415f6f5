// Brings the catalog's disk records up to date with what hosts report, and answers from them
// whether a stateful instance may start. Pure. (docs/design/STORAGE.md, "Disk records")
#pragma once
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "resources/model/state_index.hpp"

namespace cierzo {

// The current records, which may be ahead of the catalog. The cluster state and its index must
// outlive this object, and instances must come from that state. Records are computed on first use,
// so the object is not thread-safe.
class DiskRecords {
 public:
  DiskRecords(const ClusterState& cluster, const StateIndex& index)
      : cluster_(cluster), index_(index) {}

  // The record of a declared instance. It is blank when the instance needs none.
  [[nodiscard]] const DiskRecord& of(const Instance& instance) const;

  // Notes that a VM of the instance is about to run on the host. `is_new` is false for a resume.
  void note_start(const Instance& instance, const HostView& host, bool is_new);

  // The record of a declared instance, for changes that the plan is to store.
  [[nodiscard]] DiskRecord& edit(const Instance& instance);

  // The records that differ from the catalog's. A blank one is to be deleted.
  [[nodiscard]] std::vector<DiskRecord> changes() const;

  // Names the other instance that already has one of the instance's external disks on this host,
  // whatever it calls the disk. Empty when there is none.
  [[nodiscard]] std::string find_other_writer(const Instance& instance, const HostView& host) const;

 private:
  struct Writer {
    const Instance* instance = nullptr;
    std::string source;
    bool shareable = false;
  };

  [[nodiscard]] DiskRecord derive(const Instance& instance) const;
  [[nodiscard]] DiskRecord derive_surplus(DiskRecord record, bool declared) const;
  void apply_reports(const Instance& instance, bool stored, DiskRecord& record) const;
  void apply_promotion_result(DiskRecord& record) const;
  void end_finished_steps(DiskRecord& record) const;
  void add_writer(const Instance& instance, bool wanted) const;

  const ClusterState& cluster_;
  const StateIndex& index_;
  mutable std::map<InstanceName, DiskRecord> records_;
  mutable std::optional<std::multimap<std::string, Writer>> writers_;  // By storage identity.
};

// True when the record says nothing but the name of its instance.
[[nodiscard]] bool is_blank(const DiskRecord& record);

// Notes that the instance's data goes back in time, which changes its VM generation ID. `event`
// must differ from all earlier ones, and be the same in each plan that repeats the step.
void note_data_rollback(DiskRecord& record, const Instance& instance, const std::string& event);

// Notes that the instance is about to continue without the latest writes of its local disk, so that
// the disk does not expire once it is retained. (kept_disks.hpp)
void note_lost_writes(const ClusterState& cluster, DiskRecord& record);

// True when the VM's guest has filled and mounted all volumes that the instance declares.
[[nodiscard]] bool has_mounted_volumes(const Observed& vm, const Instance& instance);

// True when the instance's data is on a disk that exists on one host only.
[[nodiscard]] bool has_local_data(const Instance& instance);

// True when an administrator has given this disk up.
[[nodiscard]] bool is_abandoned(const DiskRecord& record, const Observed& disk);

// Returns the disk on which the instance continues if its current one is abandoned: the newest of
// `copies.disks` that a VM has used and that was not given up. Null if there is none.
[[nodiscard]] const Observed* find_fallback_disk(const DiskRecord& record, const Copies& copies);

// True for the retained disk that `agentctl undelete` has given to the instance.
[[nodiscard]] bool is_undeleted_disk(const DiskRecord& record, const RetainedDisk& disk);

// The retained disk of the host with this id, or nullptr.
[[nodiscard]] const RetainedDisk* find_retained(const HostView* host, const std::string& id);

// The local disk that a stateful instance needs and does not have.
struct AwaitedDisk {
  std::string where;  // "its disk is on node2, which is lost"
  HostId host;
  const RetainedDisk* retained = nullptr;  // The disk is in that host's retention area.
};

// The disk that the instance must wait for; none when it may start on the newest of `copies.disks`,
// or on an empty disk if there is none.
[[nodiscard]] std::optional<AwaitedDisk> find_awaited_disk(
    const ClusterState& cluster, const StateIndex& index, const DesiredResource& desired,
    const Instance& instance, const DiskRecord& record, const Copies& copies);

}  // namespace cierzo
