// Stands for the TaskRunner of every simulated host, which needs threads. Its tasks copy the fake
// disks to and from one repository, into snapshots and into clones.
#pragma once
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "agent/proto/jobs/job.pb.h"
#include "tests/simulation/cluster/simulator.hpp"

namespace cierzo::simulation {

using DiskData = std::vector<std::uint64_t>;  // The numbers of a disk's writes, ascending.

class SimulatedTasks {
 public:
  explicit SimulatedTasks(Simulator& cluster) : cluster_(cluster) {}

  // Handles a leader's message as TaskRunner::received() does.
  void received(HostId at, HostId from, const JobMessage& bytes);
  // Ends the tasks that are due.
  void advance();
  // Sets how long the tasks take that begin from now on.
  void set_longest_task(Duration longest) { longest_ = longest; }

  // These two return null until a task has made the disk or the snapshot.
  [[nodiscard]] const DiskData* find_fetched(const std::string& disk_id) const;
  [[nodiscard]] const DiskData* find_snapshot(const std::string& id,
                                              const std::string& instance) const;

 private:
  struct Task {
    jobs::Task order;
    jobs::Status status;
    unsigned agent_run = 0;  // A task ends with the agent that has started it.
    Time ends{}, polled{};
    DiskData read{};
    std::optional<HypervisorProcess> read_from{};  // The task fails if this process ends.
  };
  struct Backup {
    backup::Listed listed;
    backup::Declaration declaration;
    std::map<std::string, DiskData> disks;  // By instance.
    std::set<std::uint32_t> parts;
    bool is_complete = false;
  };

  void start(HostId at, const jobs::Task& order);
  // These two return an error, or an empty string.
  [[nodiscard]] std::string read_source(HostId at, Task& task);
  [[nodiscard]] std::string finish(HostId at, Task& task);
  void store_backup(const Task& task);
  [[nodiscard]] std::string adopt(HostId at, const jobs::Task& order, const DiskData& data);
  [[nodiscard]] const Backup* find_backup(const jobs::Task& order) const;

  Simulator& cluster_;
  Duration longest_ = std::chrono::seconds(1);
  std::map<std::pair<HostId, std::string>, Task> tasks_;
  std::map<std::string, Backup> backups_;
  std::map<std::string, DiskData> fetched_;
  std::map<std::pair<std::string, std::string>, DiskData> snapshots_;
};

}  // namespace cierzo::simulation
