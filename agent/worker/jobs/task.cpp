#include "agent/worker/jobs/task.hpp"

#include "resources/guest/qemu_agent_protocol.hpp"

namespace cierzo {

void RunningTask::perform(const std::function<void(RunningTask&)>& work) {
  const Outcome outcome = guarded([&] { work(*this); });
  result.set_state(outcome.ok() ? jobs::SUCCEEDED : jobs::FAILED);
  if (!outcome.ok()) result.set_message(readable(outcome.text));
  ended_ = true;
}

jobs::Status RunningTask::status(std::uint64_t lines_known) const {
  jobs::Status status;
  const bool ended = ended_;
  const std::lock_guard lock(mutex_);
  const TaskControl::Progress progress = control.progress();
  if (ended) {
    status = result;
  } else {
    status.set_state(jobs::RUNNING);
    status.set_message(readable(progress.step));
    status.set_bytes(progress.bytes);
    status.set_done_bytes(progress.done);
  }
  for (const std::string& warning : progress.warnings) status.add_warnings(readable(warning));
  *status.mutable_output() = output_after(output_, lines_known);
  return status;
}

}  // namespace cierzo
