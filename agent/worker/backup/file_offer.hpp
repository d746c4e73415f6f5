// Passes sparse files from the tasks of a job to its first task, as signals. Task::partners has all
// parts of the job. Everything here runs on the thread of its task, blocks, and throws Refused.
#pragma once
#include <functional>
#include <string>

#include "agent/worker/jobs/task.hpp"
#include "resources/os/transfers.hpp"

namespace cierzo {

void add_offered_file(jobs::FileOffer& offer, const std::string& name, const std::string& path);

// Calls `prepare` on another thread, and serves its files within the host's bandwidth budget. It
// ends only by a cancellation or an error.
[[noreturn]] void serve_files(RunningTask& running, Transfers& transfers,
                              const std::function<jobs::FileOffer()>& prepare);

class FileFetcher {
 public:
  // Files from other hosts are written to `directory`.
  FileFetcher(RunningTask& running, std::string directory)
      : running_(running), directory_(std::move(directory)) {}

  // Waits for as long as the task of that part answers that it is preparing its files.
  [[nodiscard]] jobs::FileOffer await_offer(std::uint32_t part);
  // Returns the path of an offered file on this host. That is the provider's own file if it runs
  // here too. Messages call the file `what`.
  [[nodiscard]] std::string fetch(std::uint32_t part, const jobs::FileOffer& offer,
                                  const std::string& name, const std::string& what);

 private:
  jobs::FileSignal ask(std::uint32_t part, jobs::FileSignal question);

  RunningTask& running_;
  const std::string directory_;
  std::uint64_t questions_ = 0;
};

}  // namespace cierzo
