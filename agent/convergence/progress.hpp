// Tracks successive status responses while a client waits for resources to converge. Pure.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "agent/proto/api.pb.h"
#include "resources/common/ids.hpp"
#include "resources/model/resource.hpp"

namespace cierzo::convergence {

// The state to wait for, by resource. Ensure::absent means removed from the catalog.
using Goals = std::map<std::string, Ensure>;

// How long a resource may stay failed before waiting ends. It may recover until then.
inline constexpr Duration failure_timeout = std::chrono::seconds(60);

class Progress {
 public:
  // Without `needs_replicas`, a resource whose replicas cannot be made counts as running too,
  // and no standby is awaited.
  explicit Progress(Goals goals, bool needs_replicas = true)
      : goals_(std::move(goals)), needs_replicas_(needs_replicas) {}

  // Returns one line for each instance that has changed its state or was repaired since the last
  // call: "myweb-server-1: running on node2". `elapsed` is the time since waiting began.
  [[nodiscard]] std::vector<std::string> update(const api::StatusView& status, Duration elapsed);

  [[nodiscard]] bool reached() const { return open_.empty(); }
  // Returns true if a resource or an instance has been failed, or without a replica, for
  // failure_timeout.
  [[nodiscard]] bool failed() const { return !failure_.empty(); }
  [[nodiscard]] const std::string& failure() const { return failure_; }  // Which of the two.
  // True if the failure is a quarantine instead.
  [[nodiscard]] bool is_quarantined() const { return is_quarantined_; }
  // Returns the resource to which another command has given another goal; empty if there is none.
  [[nodiscard]] const std::string& superseded() const { return superseded_; }
  // Returns the progress in one line: "3 of 4 done; myweb-server-2: booting".
  [[nodiscard]] std::string summary() const;
  // Returns one line for each instance or resource that has not reached its goal.
  [[nodiscard]] std::vector<std::string> open() const;
  // Returns the crashes, resets and restarts of services since the first status.
  [[nodiscard]] const std::vector<std::string>& repairs() const { return repairs_; }
  // Returns one text for each guest that counts as running, although its boot cannot be seen.
  [[nodiscard]] const std::vector<std::string>& warnings() const { return warnings_; }
  // True when the resource is to run, but a user has stopped each of its instances.
  [[nodiscard]] bool stays_stopped(const std::string& name) const {
    return stopped_.contains(name);
  }

 private:
  bool is_quarantined_ = false;
  struct Pending {
    std::string state;
    google::protobuf::RepeatedPtrField<api::InstanceRow> instances{};
  };

  void update_repairs(const api::InstanceRow& instance, std::vector<std::string>& lines);
  void update_warning(const api::InstanceRow& instance, std::vector<std::string>& lines);
  void update_slow_boot(const api::InstanceRow& instance, Duration elapsed,
                        std::vector<std::string>& lines);
  void update_disk(const api::InstanceRow& instance, std::vector<std::string>& lines);
  void update_standby(const api::InstanceRow& instance, std::vector<std::string>& lines);
  void update_resource(const api::ResourceRow& resource, Duration elapsed,
                       std::vector<std::string>& lines);

  Goals goals_;
  bool needs_replicas_;
  std::map<std::string, std::uint32_t> repair_counts_;  // The last one of each instance.
  std::vector<std::string> repairs_;
  std::vector<std::string> warnings_;
  std::map<std::string, Duration> next_boot_line_;  // When each booting instance gets a line.
  std::map<std::string, std::string> states_;       // The last state of each instance.
  std::map<std::string, Pending> open_;  // The resources that have not reached their goal.
  std::map<std::string, std::string> disk_steps_;      // The last step of each replicated disk.
  std::map<std::string, std::string> standby_states_;  // As last printed, by instance.
  std::map<std::string, Duration> failed_since_;
  std::size_t done_ = 0, total_ = 0;      // Counts of instances.
  std::set<std::string> goal_was_shown_;  // An earlier status may be older than the change.
  std::string failure_, superseded_;
  std::set<std::string> stopped_;
};

}  // namespace cierzo::convergence
