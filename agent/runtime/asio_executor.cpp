#include "agent/runtime/asio_executor.hpp"

#include <semaphore.h>
#include <sys/resource.h>
#include <unistd.h>

#include <list>
#include <optional>
#include <system_error>
#include <thread>
#include <utility>
#include <vector>

#include "agent/runtime/asio.hpp"
#include "agent/runtime/call_queue.hpp"
#include "agent/runtime/log.hpp"
#include "agent/runtime/priority.hpp"
#include "resources/os/stall_timer.hpp"

namespace cierzo {
namespace {

// Asio wakes the main loop while it holds the loop's mutex. A thread of a lower priority that is
// preempted there would stall the loop, so every thread has the loop's priority while it is inside
// Asio (a priority ceiling).
int own_nice() { return ::getpriority(PRIO_PROCESS, 0); }
void set_own_nice(int nice) { ::setpriority(PRIO_PROCESS, 0, nice); }
void adopt_loop_priority() {
  set_own_nice(::getpriority(PRIO_PROCESS, static_cast<id_t>(::getpid())));
}
const int normal_nice = own_nice();

// A thread that runs one job at a time. A semaphore wakes it, so that the main loop never waits for
// a mutex that this thread holds.
class CallThread {
 public:
  CallThread() {
    ::sem_init(&wake_, 0, 0);
    thread_ = std::thread([this] { serve(); });
  }
  ~CallThread() {  // Waits for the job.
    ::sem_post(&wake_);
    thread_.join();
    ::sem_destroy(&wake_);
  }

  // The last job must have begun.
  void run(std::function<void()> job) {
    job_ = std::move(job);
    ::sem_post(&wake_);
  }

 private:
  void serve() {
    for (;;) {
      if (::sem_wait(&wake_) != 0) continue;  // A signal has interrupted it.
      if (!job_) return;
      std::exchange(job_, nullptr)();
    }
  }

  sem_t wake_{};
  std::function<void()> job_;
  std::thread thread_;
};

struct OffloadedCall {
  // On the call's thread.
  CallEnd run() {
    const auto own = std::exchange(work, nullptr);  // The captures end here, not on the main loop.
    // The caller may have been told already that the call is overdue.
    if (std::chrono::steady_clock::now() >= expires) return CallEnd::overdue;
    StallTimer::observer = progress.get();
    const auto error = catch_internal_error([&] {
      std::optional<WorkScope> scope;
      if (strand.is_action) scope.emplace(WorkKind::driver, strand.owner);
      own();
    });
    StallTimer::observer = nullptr;
    if (!error) return CallEnd::returned;
    log::error("internal error in the call '" + strand.name + "': " + error->text +
               ". Please report this bug");
    return CallEnd::threw;
  }

  // On the main loop. Only the first end counts.
  void end(CallEnd how) {
    timer.cancel();
    if (done) std::exchange(done, nullptr)(how);
  }

  const Strand strand;
  const std::chrono::steady_clock::time_point expires;
  std::function<void()> work;
  std::function<void(CallEnd)> done;
  asio::steady_timer timer;
  std::unique_ptr<StallTimer::LastProgress> progress = std::make_unique<StallTimer::LastProgress>();
};

}  // namespace

struct AsioExecutor::State {
  explicit State(asio::io_context& loop) : io(loop) {}

  void begin(std::shared_ptr<OffloadedCall> call, CallQueue::CallId id) {
    try {
      if (idle.empty()) idle.push_back(&threads.emplace_back());
    } catch (const std::system_error& error) {
      log::error("cannot start a thread for the call '" + call->strand.name + "': " + error.what() +
                 ". Check TasksMax= in the agentd unit");
      return post_end(std::move(call), id, CallEnd::threw, nullptr);
    }
    CallThread* const thread = idle.back();
    idle.pop_back();
    thread->run([this, own = std::move(call), id, thread]() mutable {
      set_own_nice(normal_nice);
      const CallEnd how = own->run();
      adopt_loop_priority();
      post_end(std::move(own), id, how, thread);
    });
  }

  void post_end(std::shared_ptr<OffloadedCall> call, CallQueue::CallId id, CallEnd how,
                CallThread* thread) {
    asio::post(io, [this, ended = std::move(call), id, how, thread] {
      if (thread != nullptr) idle.push_back(thread);
      queue.finish(id);
      ended->end(how);
    });
  }

  void await_deadline(const std::shared_ptr<OffloadedCall>& call, CallQueue::CallId id,
                      Duration deadline) {
    call->timer.async_wait([this, call, id, deadline](boost::system::error_code error) {
      if (error) return;
      const auto renewed = call->progress->load() + deadline;
      if (call->done && renewed > call->timer.expiry()) {
        call->timer.expires_at(renewed);
        return await_deadline(call, id, deadline);
      }
      if (queue.cancel(id)) call->work = nullptr;
      call->end(CallEnd::overdue);
    });
  }

  asio::io_context& io;
  Clock clock;
  CallQueue queue;
  // The pools are only limits. They share the idle threads, so an unused pool costs no memory.
  std::vector<CallThread*> idle;
  std::list<CallThread> threads;
};

AsioExecutor::AsioExecutor(asio::io_context& io) : state_(std::make_unique<State>(io)) {
  raise_priority([] {});
}

AsioExecutor::~AsioExecutor() { state_->threads.clear(); }

void AsioExecutor::compute(Lane lane, Duration limit, std::function<void()> work,
                           ComputeDone done) {
  lanes_.compute(lane, limit, std::move(work), std::move(done));
}

Time AsioExecutor::now() const { return state_->clock.now(); }

void AsioExecutor::post(std::function<void()> then) {
  if (state_->io.get_executor().running_in_this_thread())
    return asio::post(state_->io, std::move(then));
  const int nice = own_nice();
  adopt_loop_priority();
  asio::post(state_->io, std::move(then));
  set_own_nice(nice);
}

void AsioExecutor::after(Duration delay, std::function<void()> then) {
  auto timer = std::make_shared<asio::steady_timer>(state_->io, delay);
  timer->async_wait([timer, then = std::move(then)](boost::system::error_code error) {
    if (!error) then();
  });
}

void AsioExecutor::offload(const Strand& strand, Duration deadline, std::function<void()> call,
                           std::function<void(CallEnd)> done) {
  const auto expires = std::chrono::steady_clock::now() + deadline;
  const auto made = std::make_shared<OffloadedCall>(OffloadedCall{
      strand, expires, std::move(call), std::move(done), asio::steady_timer(state_->io, expires)});
  const auto id = state_->queue.add(strand, std::bind_front(&State::begin, state_.get(), made));
  state_->await_deadline(made, id, deadline);
}

}  // namespace cierzo
