// Runs the leader's backup tasks on this host, each on a thread of its own, and answers the
// leader's polls. A task outlives a change of the leader, but not the agent. Main loop only.
#pragma once
#include <map>
#include <memory>
#include <string>
#include <thread>

#include "agent/proto/peer_sender.hpp"
#include "agent/runtime/lifetime.hpp"
#include "resources/common/executor.hpp"
#include "resources/providers/backup.hpp"

namespace cierzo {

namespace backup {
class Task;
}

class BackupRunner {
 public:
  // The references must outlive the runner. `directory` is for its own files. A host that has never
  // had a task has no such directory, and then the runner has no thread and no timer.
  BackupRunner(Executor& executor, BackupDriver& driver, PeerSender& peers, std::string directory);
  BackupRunner(const BackupRunner&) = delete;
  BackupRunner& operator=(const BackupRunner&) = delete;
  ~BackupRunner();  // Cancels the tasks, and waits until they have cleaned up.

  // Handles a start, a poll or a cancellation. The caller has checked that `from` leads.
  void received(HostId from, const BackupMessage& message);

 private:
  struct Running;
  void begin_housekeeping();
  void start(const backup::Task& task, std::uint64_t free_memory_kib);
  void send_status(const std::string& id);
  void expire_tasks();

  Executor& executor_;
  BackupDriver& driver_;
  PeerSender& peers_;
  const std::string directory_;
  HostId leader_;  // The sender of the last message.
  std::map<std::string, std::unique_ptr<Running>> tasks_;
  TaskControl recovery_control_;
  std::thread recovery_;
  Lifetime lifetime_;
};

}  // namespace cierzo
