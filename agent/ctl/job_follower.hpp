// Follows a job of the cluster, and prints its steps and its output. The job does not depend on
// this process.
#pragma once
#include <functional>
#include <optional>
#include <string>

#include "agent/ctl/wait.hpp"

namespace cierzo::ctl {

// Returns the job's message with its progress: "downloading: 1.2 GiB".
[[nodiscard]] std::string describe_step(const api::JobRow& job);

// While one exists, Ctrl-C says that the job continues, and how to cancel it. The methods throw
// Refusal, and wait through leader changes and restarts of the agent.
class JobFollower {
 public:
  // A `timeout` of zero waits forever.
  JobFollower(Context& context, api::JobRow job, std::chrono::seconds timeout = {});

  // Sends the next piece of the input to a job of this host. Returns false if the job has ended
  // without it, for example because the image exists.
  [[nodiscard]] bool upload(const std::string& piece);
  // Returns the next piece of the files that a job of this host extracts, or none once it has
  // ended.
  [[nodiscard]] std::optional<api::FilePiece> download();
  // Waits until the job has ended. Returns false if `gives_up` returns true before that.
  [[nodiscard]] bool await_end_unless(const std::function<bool()>& gives_up);
  // The same, but cancels the job first. It also returns false if no leader takes that request.
  [[nodiscard]] bool cancel_unless(const std::function<bool()>& gives_up);
  // Returns the job once it has ended.
  const api::JobRow& await_end();
  // The same, but prints the job's warnings, and throws its error.
  const api::JobRow& await_success();

 private:
  void install_note();
  void poll();
  void pause();

  Context& context_;
  Context polling_;  // A context whose `poll` follows the age of the job.
  const std::chrono::seconds timeout_;
  Waiting waiting_;
  api::JobRow job_;
  std::string step_, shown_;  // The last step that got a line, and the last status line.
  Duration printed_at_{}, polled_at_{};
  std::uint64_t pieces_sent_ = 0, pieces_received_ = 0;
  std::optional<InterruptionNote> note_;  // None during a transfer, which ends with its client.
};

// Prints the warnings of a job that has ended, and throws its error.
void require_success(Context& context, const api::JobRow& ended);

// Updates the job once it has succeeded, unless --no-wait is given. Returns the line to print.
[[nodiscard]] std::string finish_or_leave_job(Context& context, const WaitOptions& options,
                                              api::JobRow& job);

// Waits until the resource or the instance whose data the job has replaced is healthy, if it is to
// run. Throws Refusal if it does not become healthy.
void await_health_after(Context& context, const WaitOptions& options, const api::JobRow& job);

// Cancels the job, and returns it once it has ended. Throws Refusal if it has succeeded instead.
[[nodiscard]] api::JobRow cancel_job(Context& context, const std::string& id);

[[nodiscard]] std::string job_path(const std::string& id);  // "/v1/jobs/3fa9c1d2"

}  // namespace cierzo::ctl
