// Watches QEMU processes by pidfd. It reports a death within milliseconds and without libvirtd,
// which needs up to 1.8 s.
#pragma once
#include <sys/types.h>

#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <thread>
#include <utility>

#include "resources/common/ids.hpp"
#include "resources/os/unique_fd.hpp"
#include "resources/providers/compute.hpp"

namespace cierzo {

// Identifies a domain's process by what QEMU's command line has. The UUID lasts as long as the
// disk.
struct ProcessName {
  std::string domain, uuid;
  int id = 0;  // libvirt's ID of the domain, which is new at each start.
  auto operator<=>(const ProcessName&) const = default;
};

enum class ProcessState { unknown, alive, dead };  // `unknown`: no process is being watched.

class ProcessWatch {
 public:
  using Died = std::function<void(const std::string& domain, const Incarnation& incarnation)>;
  // `directory` is where libvirt keeps DOMAIN.pid. `died` is called on the watching thread.
  ProcessWatch(std::string directory, Died died);
  ProcessWatch(const ProcessWatch&) = delete;
  ProcessWatch& operator=(const ProcessWatch&) = delete;
  ~ProcessWatch();

  // Starts to watch the domain's process, or the successor of one that died. Pids are reused, so it
  // checks the command line after opening the pidfd. `died` gets the last `incarnation` given.
  // Returns false if there is no such process.
  bool follow(const ProcessName& name, const Incarnation& incarnation);

  [[nodiscard]] ProcessState state(const ProcessName& name) const;

  // Returns the watched process. Its pid is zero if it is dead or unknown.
  [[nodiscard]] HypervisorProcess process(const ProcessName& name) const;

  // Sends SIGKILL after `delay`, or at once if the process is stopped. A hung QEMU ignores SIGTERM,
  // and libvirt waits 10 s before it sends SIGKILL. (rule 13: self-fencing)
  // A process that is busy with its files gets up to 6 s more, to store the bitmaps of its disks.
  void kill_after(const ProcessName& name, Duration delay);
  void cancel_kill(const ProcessName& name);

  // Forgets dead processes, except for those of the domains that libvirt still lists.
  void forget_dead_except(const std::set<ProcessName>& shown);

 private:
  struct Process {
    UniqueFd pidfd;
    HypervisorProcess process;
    Incarnation incarnation;
    bool dead = false;
    std::optional<Time> kill_at;
    std::uint64_t io_bytes = 0;  // When `kill_at` was set.
    int extensions_left = 0;
  };
  void run();
  void wake() const;
  [[nodiscard]] int
  kill_overdue_processes();  // Returns the milliseconds until the next kill, or -1.

  std::string directory_;
  Died died_;
  mutable std::mutex mutex_;
  std::map<ProcessName, Process> processes_;
  std::map<std::uint64_t, ProcessName> numbers_;  // By epoll key.
  std::uint64_t next_number_ = 1;                 // Key 0 is wakeup_.
  bool stop_ = false;
  UniqueFd epoll_, wakeup_;
  std::thread thread_;
};

}  // namespace cierzo
