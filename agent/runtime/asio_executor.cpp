#include "agent/runtime/asio_executor.hpp"

#include <sys/resource.h>
#include <unistd.h>

#include <atomic>
#include <deque>
#include <map>
#include <optional>
#include <string_view>
#include <utility>

#include "agent/runtime/asio.hpp"
#include "agent/runtime/priority.hpp"

namespace cierzo {
namespace {

// Asio wakes the main loop while it holds the loop's mutex, and the loop waits for a pool's threads
// when it wakes them. A thread of a lower priority that is preempted there would stall the loop, so
// every thread has the loop's priority while it is inside Asio (a priority ceiling).
int own_nice() { return ::getpriority(PRIO_PROCESS, 0); }
void set_own_nice(int nice) { ::setpriority(PRIO_PROCESS, 0, nice); }
void adopt_loop_priority() {
  set_own_nice(::getpriority(PRIO_PROCESS, static_cast<id_t>(::getpid())));
}
const int normal_nice = own_nice();

// The race between a call and its deadline. Main loop only, except for `phase`, which decides
// atomically whether the call begins or expires.
struct Race {
  enum class Phase { waiting, begun, expired };
  explicit Race(asio::io_context& io) : timer(io) {}
  // Returns true for the first caller only.
  bool try_enter(Phase next) {
    Phase expected = Phase::waiting;
    return phase.compare_exchange_strong(expected, next);
  }
  std::atomic<Phase> phase = Phase::waiting;
  asio::steady_timer timer;
  std::function<void(CallEnd)> done;
  void end(bool in_time) {
    if (!done) return;
    timer.cancel();
    std::exchange(done, nullptr)(in_time ? CallEnd::returned : CallEnd::overdue);
  }
};

}  // namespace

struct AsioExecutor::State {
  explicit State(asio::io_context& loop) : io(loop) {}

  asio::thread_pool& pool_of(const std::string& strand) {
    if (strand == poll_strand) return polls;
    if (strand.starts_with("storage ")) return storage;
    if (strand.starts_with("silent ")) return unresponsive;
    if (strand.starts_with("fence ")) return fences;
    if (strand.starts_with("images ")) return images;
    if (strand.starts_with("hook ")) return hooks;
    if (strand.starts_with("planning "))
      return planning ? *planning : planning.emplace(planning_threads);
    // The second word selects the pool, so that a cloud that hangs does not delay another one.
    if (const std::string_view prefix = "cloud "; strand.starts_with(prefix)) {
      const std::string cloud = strand.substr(0, strand.find(' ', prefix.size()));
      return clouds.try_emplace(cloud, cloud_threads).first->second;
    }
    if (strand.starts_with("login ")) return logins ? *logins : logins.emplace(login_threads);
    if (strand.starts_with("console "))  // Typing must not wait for VMs that are starting.
      return consoles ? *consoles : consoles.emplace(console_threads);
    if (strand.starts_with("notify "))
      return notifications ? *notifications : notifications.emplace(notify_threads);
    if (strand.starts_with("usage ")) return usage ? *usage : usage.emplace(usage_threads);
    if (strand == "upgrade") return upgrades ? *upgrades : upgrades.emplace(1);
    if (strand.starts_with("snapshot "))
      return snapshots ? *snapshots : snapshots.emplace(snapshot_threads);
    return strand.starts_with("guest ") ? guests : pool;
  }

  struct Waiting {
    std::function<void()> call;
    std::shared_ptr<Race> race;
  };
  // The unfinished calls of one strand. The first one is on its thread pool.
  using Calls = std::deque<Waiting>;

  void run_first(const std::string& name) {
    Calls& strand = strands[name];
    // Expired calls are dropped, because their callers may have retried them already.
    while (!strand.empty() && !strand.front().race->done) strand.pop_front();
    if (strand.empty()) {
      strands.erase(name);
      return;
    }
    const Waiting& first = strand.front();
    asio::post(pool_of(name), [this, name, call = first.call, race = first.race]() mutable {
      set_own_nice(normal_nice);
      // The deadline may have passed while all threads were busy.
      if (race->try_enter(Race::Phase::begun)) call();
      call = nullptr;  // Destroys the captures here instead of later on another thread.
      adopt_loop_priority();
      asio::post(io, [this, name, race] {
        race->end(true);
        strands[name].pop_front();
        run_first(name);
      });
    });
  }

  asio::io_context& io;
  Clock clock;
  std::map<std::string, Calls> strands;
  asio::thread_pool polls{1}, unresponsive{1}, storage{storage_threads}, fences{fence_threads},
      hooks{hook_threads}, guests{guest_threads}, images{image_threads}, pool{pool_threads};
  std::map<std::string, asio::thread_pool> clouds;
  std::optional<asio::thread_pool> consoles, logins, planning, snapshots, notifications, upgrades,
      usage;
};

AsioExecutor::AsioExecutor(asio::io_context& io) {
  raise_priority([&] { state_ = std::make_unique<State>(io); });
}

AsioExecutor::~AsioExecutor() {
  State& s = *state_;
  for (auto* pool :
       {&s.pool, &s.guests, &s.images, &s.unresponsive, &s.storage, &s.fences, &s.hooks, &s.polls})
    pool->join();
  for (auto& [name, pool] : s.clouds) pool.join();
  if (s.upgrades) s.upgrades->join();
  if (s.logins) s.logins->join();
  if (s.consoles) s.consoles->join();
  if (s.notifications) s.notifications->join();
  if (s.planning) s.planning->join();
  if (s.snapshots) s.snapshots->join();
  if (s.usage) s.usage->join();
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
  auto race = std::make_shared<Race>(state_->io);
  race->done = std::move(done);
  race->timer.expires_after(deadline);
  race->timer.async_wait([race](boost::system::error_code error) {
    if (error) return;
    (void)race->try_enter(Race::Phase::expired);  // A running call continues.
    race->end(false);
  });
  auto& waiting = state_->strands[strand.name];
  waiting.push_back({std::move(call), race});
  if (waiting.size() == 1) state_->run_first(strand.name);
}

}  // namespace cierzo
