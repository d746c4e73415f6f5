#include "agent/worker/backup/runner.hpp"

#include <atomic>
#include <filesystem>

#include "agent/worker/backup/tasks.hpp"
#include "resources/guest/qemu_agent_protocol.hpp"
#include "resources/os/files.hpp"

namespace cierzo {
namespace {

using namespace std::chrono_literals;

// Without a poll for this long, the job has ended or the cluster has no leader.
constexpr Duration task_orphan_after = 60s;
// A new leader must still find the result, or it would run the task again.
constexpr Duration task_forgotten_after = 10min;
constexpr Duration housekeeping_interval = 2s;

}  // namespace

struct BackupRunner::Running {
  TaskControl control;
  backup::Status result;  // It belongs to the thread until `ended` is set.
  std::atomic<bool> ended = false;
  std::atomic<std::uint64_t> free_memory_kib = 0;
  Time polled{};
  std::thread thread;
};

BackupRunner::BackupRunner(Executor& executor, BackupDriver& driver, PeerSender& peers,
                           std::string directory)
    : executor_(executor), driver_(driver), peers_(peers), directory_(std::move(directory)) {
  if (std::error_code error; std::filesystem::exists(directory_, error)) begin_housekeeping();
}

BackupRunner::~BackupRunner() {
  const std::string reason = "the agent was stopped";
  recovery_control_.cancel(reason);
  for (const auto& [id, task] : tasks_) task->control.cancel(reason);
  for (const auto& [id, task] : tasks_) {
    if (task->thread.joinable()) task->thread.join();
  }
  if (recovery_.joinable()) recovery_.join();
}

void BackupRunner::begin_housekeeping() {
  if (recovery_.joinable()) return;
  recovery_ = std::thread([this] {
    do {
      driver_.recover();
    } while (guarded([this] { recovery_control_.pause(housekeeping_interval); }).ok());
  });
  expire_tasks();
}

void BackupRunner::expire_tasks() {
  const Time now = executor_.now();
  std::erase_if(tasks_, [now](const auto& entry) {
    Running& task = *entry.second;
    if (now - task.polled > task_orphan_after) task.control.cancel("the leader stopped responding");
    if (task.ended && task.thread.joinable()) task.thread.join();
    return !task.thread.joinable() && now - task.polled > task_forgotten_after;
  });
  executor_.after(housekeeping_interval, lifetime_.bind([this] { expire_tasks(); }));
}

void BackupRunner::received(HostId from, const BackupMessage& bytes) {
  backup::Message message;
  if (!message.ParseFromString(bytes.bytes) || message.has_status()) return;
  leader_ = from;
  const std::string id = message.has_start()  ? message.start().id()
                         : message.has_poll() ? message.poll()
                                              : message.cancel();
  if (message.has_start() && !tasks_.contains(id))
    start(message.start(), message.free_memory_kib());
  if (const auto found = tasks_.find(id); found != tasks_.end()) {
    found->second->polled = executor_.now();
    if (message.has_poll()) found->second->free_memory_kib = message.free_memory_kib();
    if (message.has_cancel()) found->second->control.cancel("it was canceled");
  }
  send_status(id);
}

void BackupRunner::start(const backup::Task& task, std::uint64_t free_memory_kib) {
  auto made = std::make_unique<Running>();
  made->free_memory_kib = free_memory_kib;
  made->polled = executor_.now();
  const auto report = lifetime_.bind([this, id = task.id()] { send_status(id); });
  const auto finish = [&running = *made](const Outcome& outcome) {
    running.result.set_state(outcome.ok() ? backup::SUCCEEDED : backup::FAILED);
    if (!outcome.ok()) running.result.set_message(readable(outcome.text));
    running.ended = true;
  };
  const Outcome started = guarded([&] {
    begin_housekeeping();
    made->thread = std::thread([this, task, report, finish, &running = *made] {
      finish(guarded([&] {
        make_qemu_directory(directory_);
        perform_backup_task(task, driver_, directory_, running.control, running.free_memory_kib,
                            running.result);
      }));
      executor_.post(report);
    });
  });
  if (!started.ok()) finish(started);
  tasks_[task.id()] = std::move(made);
}

void BackupRunner::send_status(const std::string& id) {
  backup::Message message;
  backup::Status& status = *message.mutable_status();
  if (const auto found = tasks_.find(id); found != tasks_.end()) {
    const Running& task = *found->second;
    const bool ended = task.ended;
    const TaskControl::Progress progress = task.control.progress();
    if (ended) {
      status = task.result;
    } else {
      status.set_state(backup::RUNNING);
      status.set_message(readable(progress.step));
      status.set_bytes(progress.bytes);
      status.set_done_bytes(progress.done);
    }
    for (const std::string& warning : progress.warnings) status.add_warnings(readable(warning));
  }
  status.set_id(id);
  peers_.send(leader_, BackupMessage{message.SerializeAsString()});
}

}  // namespace cierzo
