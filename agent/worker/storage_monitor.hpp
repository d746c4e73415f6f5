// Monitors this host's storage: identifies the sources of external disks, and deletes retained
// disks by the retention policy. It needs no leader to free space, so that works during a partition
// too. It also checks the images with absolute paths and the requirements of domain templates, so
// that a mount that hangs does not stop the host's poll. Main loop only.
#pragma once
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "agent/proto/messages.hpp"
#include "agent/runtime/clock.hpp"
#include "agent/runtime/lifetime.hpp"
#include "agent/worker/report_trigger.hpp"
#include "monitor/events/event_sink.hpp"
#include "resources/common/executor.hpp"
#include "resources/providers/drivers.hpp"
#include "resources/storage/retention.hpp"

namespace cierzo {

class StorageMonitor {
 public:
  StorageMonitor(Executor& executor, const HostDrivers& drivers, HostId host, std::string host_name,
                 RetentionPolicy policy, ReportTrigger& trigger, EventSink& events);

  // Sets the sources, images and requirements that the monitor reports on from now on.
  void set_questions(const ReportRequest& request);
  void set_retention_period(Duration period);
  // Restarts the retention period of every retained disk, from the next update() on.
  void restart_retention() { timers_.discard_stored_ages(); }
  // Records that the leader has just sent the retention period. Expired disks are deleted only
  // shortly after such a confirmation, because the administrator may have raised the period while
  // this host was off or cut off. Only the disks with the sorted IDs in `expendable` expire.
  void confirm_period(std::vector<std::string> expendable);
  // True while an expired disk waits for confirm_period().
  [[nodiscard]] bool awaits_period() const { return awaits_period_; }
  // Processes the disks that a poll has listed: updates retained(), starts to delete a retained
  // disk if one is due, and calls refresh_answers(). Polls must be passed in their order.
  void update(const DiskInventory& disks);
  // Deletes a retained disk for an administrator, then calls `done`.
  void purge(const InstanceName& instance, const std::string& id,
             std::function<void(const Outcome&)> done);

  // Adds the results for the requested image paths to the report. A path whose check has not ended
  // is left out, so that the leader treats it as unknown and not as absent.
  void add_images(HostInventory& report) const;
  // True if the storage of the VM's external disks does not respond. The VM's metadata does not
  // list the disks from its domain template. For a VM with such disks, any stalled storage with
  // external disks therefore counts.
  [[nodiscard]] bool has_stalled_external_disk(const VmMetadata& vm) const;
  [[nodiscard]] const StorageIdentities& identities() const { return answers_.identities; }
  [[nodiscard]] std::vector<std::string> late_writes() const;  // HostInventory::late_writes
  [[nodiscard]] const auto& requirements() const { return answers_.requirements; }
  [[nodiscard]] const std::vector<RetainedDisk>& retained() const { return retained_; }
  // Checks the sources, images and requirements of set_questions() again.
  void refresh_answers();

 private:
  struct Questions {
    std::map<std::string, bool> sources;  // The value is true if the source gets a marker file.
    std::vector<Requirement> requirements;
    std::vector<std::string> images;
    bool operator==(const Questions&) const = default;
  };
  struct Answers {
    StorageIdentities identities;
    std::map<std::string, bool> late_writes;  // The last known answer, by source.
    std::map<Requirement, RequirementAnswer> requirements;
    // By path: none for a usable image, and otherwise ImageStore::path_problem().
    std::map<std::string, std::optional<std::string>> images;
    bool operator==(const Answers&) const = default;
  };

  void refresh_answers(const std::string& strand, const Questions& questions);
  [[nodiscard]] std::vector<RetainedDisk> retained_with_expiry(const DiskInventory& disks);
  // Starts to delete one retained disk of the class, if the retention policy calls for that. No
  // disk counts as expired unless `may_expire` is true.
  void evict(const DiskInventory& disks, const std::string& storage_class, bool may_expire);
  void remove(const RetainedDisk& disk, const std::string& why,
              std::function<void(const Outcome&)> done);
  [[nodiscard]] std::string describe(const RetainedDisk& disk) const;

  Executor& executor_;
  HostStorage& storage_;
  ComputeDriver& compute_;
  const ImageStore& images_;
  const HostId host_;
  const std::string host_name_;
  RetentionPolicy policy_;
  RetentionTimers timers_{policy_.period};
  std::optional<Time> period_trusted_until_;
  std::vector<std::string> expendable_;
  std::set<std::string> expired_;  // The IDs of the disks that had expired at the last poll.
  bool awaits_period_ = false;
  ReportTrigger& trigger_;
  EventSink& events_;
  // The questions, grouped by the strand that checks them. Paths that probably share a mount share
  // a strand, so that a mount that hangs blocks only its own checks.
  std::map<std::string, Questions> questions_;
  // The strands whose check is running, and those whose last check of an external disk timed out.
  std::set<std::string> busy_strands_, stalled_strands_;
  Answers answers_;
  std::vector<RetainedDisk> retained_;
  std::set<std::string> deleted_;  // IDs that a poll from before their deletion may still list.
  std::map<std::string, Time> retry_at_;  // By ID, after a deletion has failed.
  bool has_listed_disks_ = false, is_evicting_ = false;
  std::map<std::string, bool> shortage_reported_;  // By storage class.
  Lifetime lifetime_;
};

}  // namespace cierzo
