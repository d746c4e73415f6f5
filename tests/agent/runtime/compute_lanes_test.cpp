#include "agent/runtime/compute_lanes.hpp"

#include <gtest/gtest.h>
#include <malloc.h>
#include <sys/mman.h>

#include <atomic>
#include <list>

#include "agent/runtime/asio.hpp"
#include "agent/runtime/asio_executor.hpp"
#include "agent/runtime/crash_handler.hpp"
#include "resources/os/files.hpp"

namespace cierzo::compute_lanes_test {
namespace {

using namespace std::chrono_literals;
using Cause = InternalError::Cause;

// The lanes also give up on work that takes too long by the clock. With a stopped clock, only CPU
// time counts, so that the result does not depend on the load of the computer.
struct ExecutorWithStoppableClock : AsioExecutor {
  using AsioExecutor::AsioExecutor;
  [[nodiscard]] Time now() const override { return stopped_at.value_or(AsioExecutor::now()); }
  std::optional<Time> stopped_at = AsioExecutor::now();
};

struct Lanes : ::testing::Test {
  Lanes() { install_crash_handler(); }

  // Lets the clock run, and returns the error of work that sleeps forever.
  InternalError fail_by_sleeping(Duration limit) {
    executor.stopped_at.reset();
    return fail(::pause, limit);
  }

  // Returns the error of the work, and checks that the lane still serves afterward.
  InternalError fail(std::function<void()> work, Duration limit = 300ms) {
    std::optional<InternalError> found;
    const auto for_shop = [work] {
      const WorkScope scope(WorkKind::handler, "shop");
      work();
    };
    lanes.compute(Lane::status, limit, for_shop, [&](const auto& error) { found = error; });
    bool has_served = false;
    lanes.compute(
        Lane::status, 10min, [] {}, [&](const auto& error) { has_served = !error; });
    io.restart();
    io.run();
    EXPECT_TRUE(has_served);
    return found.value();
  }

  asio::io_context io;
  ExecutorWithStoppableClock executor{io};
  ComputeLanes lanes{executor, 200 << 20};
};

TEST_F(Lanes, BlameAnExceptionOnItsScope) {
  const InternalError error = fail([] { throw std::out_of_range("map::at"); });
  EXPECT_EQ(error.text, "exception: map::at");
  EXPECT_EQ(error.subject, "shop");
}

// A process with a damaged heap must not go on.
TEST_F(Lanes, EndTheProcessAndLeaveANoteAfterAFatalSignal) {
  const auto crash = [this](const std::function<void()>& bug) {
    const int note = ::memfd_create("note", 0);
    EXPECT_DEATH(
        {
          install_crash_handler(note);
          (void)fail(
              [bug] {
                const WorkScope scope(WorkKind::planning, "farm");
                bug();
              },
              1min);
        },
        "stack trace");
    return file_text("/proc/self/fd/" + std::to_string(note));
  };
  EXPECT_EQ(crash(std::abort), "SIGABRT\nplanning\nfarm\nshop\n");
  static const std::function<void()> recurse = [] { recurse(); };
  EXPECT_EQ(crash(recurse), "SIGSEGV\nplanning\nfarm\nshop\n");
}

TEST_F(Lanes, RefuseTheRequestsThatWaitBehindAFailedPlan) {
  const auto plan = [] {
    const WorkScope scope(WorkKind::planning, "shop");
    for (std::atomic<std::uint64_t> rounds = 0;;) ++rounds;
  };
  std::vector<Cause> causes;
  for (int i = 0; i < 2; ++i)
    lanes.compute(Lane::status, i == 0 ? 300ms : 1min, plan,
                  [&](const auto& error) { causes.push_back(error->cause); });
  io.run();
  EXPECT_EQ(causes, (std::vector{Cause::limit, Cause::busy}));
}

TEST_F(Lanes, HaltAnEndlessLoop) {
  static std::atomic<std::uint64_t> rounds;
  const InternalError error = fail([] {
    for (;;) rounds += std::string(5000, 'x').size();
  });
  EXPECT_EQ(error.cause, Cause::limit);
  EXPECT_EQ(error.subject, "shop");
  const std::uint64_t at_halt = rounds;
  ::malloc_trim(0);              // This call hangs if the halted thread holds its arena's lock.
  (void)fail_by_sleeping(20ms);  // Some time passes.
  EXPECT_EQ(rounds, at_halt);
}

TEST_F(Lanes, HaltALoopThatAllocates) {
  const auto leak = [] {
    for (std::list<std::string> all; all.size() < 20'000'000;) all.emplace_back(100, 'x');
  };
  EXPECT_EQ(fail(leak, 1min).text, "more than 200 MiB of memory");
  (void)fail(leak, 1min);
  EXPECT_TRUE(lanes.is_exhausted());
}

TEST_F(Lanes, BlameNobodyForTimeThatManyScopesShare) {
  const InternalError error = fail([] {
    for (std::uint64_t i = 0;; ++i) {
      const std::string name = std::to_string(i);
      const WorkScope scope(WorkKind::planning, name);
      for (std::atomic<int> round = 0; round < 100'000;) ++round;
    }
  });
  EXPECT_EQ(error.cause, Cause::limit);
  EXPECT_EQ(error.subject, "");
}

TEST_F(Lanes, BlameNobodyForWorkThatGetsNoCpu) {
  const InternalError error = fail_by_sleeping(50ms);
  EXPECT_EQ(error.cause, Cause::busy);
  EXPECT_EQ(error.subject, "");
}

TEST(CrashHandler, LogsTheScopeAndTheStack) {
  const auto crash = [] {
    install_crash_handler();
    const WorkScope scope(WorkKind::driver, "shop");
    std::abort();
  };
  EXPECT_EXIT(crash(), ::testing::KilledBySignal(SIGABRT),
              "SIGABRT \\(driver: shop\\); stack trace:.*abort");
}

}  // namespace
}  // namespace cierzo::compute_lanes_test
