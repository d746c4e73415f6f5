#include "agent/worker/jobs/runner.hpp"

#include <thread>

#include "agent/worker/jobs/task.hpp"

namespace cierzo {
namespace {

using namespace std::chrono_literals;

// Without a poll for this long, the job has ended or the cluster has no leader.
constexpr Duration task_orphan_after = 60s;
// A new leader must still find the result, or it would run the task again.
constexpr Duration task_forgotten_after = 10min;
constexpr Duration task_expiry_interval = 2s;
constexpr std::size_t small_signal_bytes_max = 4096;  // No heartbeat waits behind a larger one.

}  // namespace

struct TaskRunner::Entry {
  explicit Entry(const jobs::Task& task) : running(task) {}

  RunningTask running;
  Time polled{};                  // When a leader last named the task.
  std::uint64_t lines_known = 0;  // The lines of output that the last poll has confirmed.
  std::thread thread;             // Not joinable once the task has ended and was cleaned up.
};

TaskRunner::TaskRunner(Executor& executor, PeerSender& peers, Perform perform)
    : executor_(executor), peers_(peers), perform_(std::move(perform)) {}

TaskRunner::~TaskRunner() {
  for (const auto& [id, task] : tasks_) task->running.control.cancel("the agent was stopped");
  for (const auto& [id, task] : tasks_) {
    if (task->thread.joinable()) task->thread.join();
  }
}

void TaskRunner::expire_tasks() {
  const Time now = executor_.now();
  std::erase_if(tasks_, [now](const auto& entry) {
    Entry& task = *entry.second;
    if (now - task.polled > task_orphan_after)
      task.running.control.cancel("the leader stopped responding");
    if (task.running.has_ended() && task.thread.joinable()) task.thread.join();
    return !task.thread.joinable() && now - task.polled > task_forgotten_after;
  });
  if (!tasks_.empty())
    executor_.after(task_expiry_interval, lifetime_.bind([this] { expire_tasks(); }));
}

void TaskRunner::received(HostId from, const JobMessage& bytes) {
  jobs::Message message;
  if (!message.ParseFromString(bytes.bytes)) return;
  if (!message.has_start() && !message.has_poll() && !message.has_cancel()) return;
  leader_ = from;
  const std::string id = message.has_start()  ? message.start().id()
                         : message.has_poll() ? message.poll()
                                              : message.cancel();
  if (message.has_start() && !tasks_.contains(id))
    start(message.start(), message.free_memory_kib());
  if (const auto found = tasks_.find(id); found != tasks_.end()) {
    Entry& task = *found->second;
    task.polled = executor_.now();
    task.lines_known = message.output_after();
    if (message.has_poll()) task.running.free_memory_kib = message.free_memory_kib();
    task.running.yields = message.yields();
    if (message.has_cancel()) task.running.control.cancel("it was canceled");
  }
  send_status(id);
}

void TaskRunner::receive_signal(HostId from, const JobMessage& bytes) {
  jobs::Message message;
  if (tasks_.empty() || !message.ParseFromString(bytes.bytes) || !message.has_signal()) return;
  if (const auto found = tasks_.find(message.signal().task()); found != tasks_.end())
    found->second->running.add_signal({from, message.signal().text()});
}

void TaskRunner::offer_input(const std::string& id, std::uint64_t number, std::string piece,
                             std::function<void(bool)> done) {
  const auto found = tasks_.find(id);
  if (found == tasks_.end()) return done(false);
  found->second->running.offer_input(number, std::move(piece), [this, done](bool is_taken) {
    executor_.post(std::bind_front(done, is_taken));
  });
}

std::optional<std::string> TaskRunner::take_result(const std::string& id, std::uint64_t number) {
  const auto found = tasks_.find(id);
  return found == tasks_.end() ? std::nullopt : found->second->running.take_result(number);
}

std::optional<std::string> TaskRunner::poll_answer(const std::string& id,
                                                   const std::string& question) {
  const auto found = tasks_.find(id);
  return found == tasks_.end() ? std::nullopt : found->second->running.poll_answer(question);
}

void TaskRunner::start(const jobs::Task& task, std::uint64_t free_memory_kib) {
  Entry& made = *(tasks_[task.id()] = std::make_unique<Entry>(task));
  made.running.free_memory_kib = free_memory_kib;
  made.polled = executor_.now();
  const auto report = lifetime_.bind([this, id = task.id()] { send_status(id); });
  const auto send =
      lifetime_.bind([this](HostId to, const JobMessage& it) { peers_.send(to, it); });
  made.running.send_signal = [this, send](HostId to, const jobs::Signal& signal) {
    jobs::Message message;
    *message.mutable_signal() = signal;
    const bool is_bulk = signal.text().size() > small_signal_bytes_max;
    executor_.post([send, to, it = JobMessage{message.SerializeAsString(), is_bulk, !is_bulk}] {
      send(to, it);
    });
  };
  const Outcome started = guarded([&] {
    made.thread = std::thread([this, report, &running = made.running] {
      running.perform(perform_);
      executor_.post(report);
    });
  });
  if (!started.ok()) made.running.perform([&](RunningTask&) { throw Refused{started}; });
  if (tasks_.size() == 1) expire_tasks();
}

void TaskRunner::send_status(const std::string& id) {
  jobs::Message message;
  if (const auto found = tasks_.find(id); found != tasks_.end())
    *message.mutable_status() = found->second->running.status(found->second->lines_known);
  message.mutable_status()->set_id(id);
  peers_.send(leader_, JobMessage{message.SerializeAsString()});
}

}  // namespace cierzo
