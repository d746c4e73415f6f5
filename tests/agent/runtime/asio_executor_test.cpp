// Tests the executor with real threads, synchronized by promises instead of sleeps.
#include "agent/runtime/asio_executor.hpp"

#include <gtest/gtest.h>

#include <atomic>
#include <future>

#include "agent/runtime/asio.hpp"
#include "resources/os/stall_timer.hpp"

namespace cierzo::asio_executor_test {
namespace {

using namespace std::chrono_literals;

class AsioExecutorTest : public ::testing::Test {
 protected:
  // Runs the loop until the condition holds. Returns false after ten seconds.
  bool eventually(const std::function<bool()>& holds) {
    const auto deadline = std::chrono::steady_clock::now() + 10s;
    while (!holds() && std::chrono::steady_clock::now() < deadline) {
      io_.restart();
      io_.run_one_for(20ms);
    }
    return holds();
  }

  asio::io_context io_;
  AsioExecutor executor_{io_};
};

TEST_F(AsioExecutorTest, BeginsNoCallWhoseDeadlinePassedWhileEveryThreadWasBusy) {
  constexpr unsigned pool_threads = 8;
  std::promise<void> release;
  const std::shared_future<void> released = release.get_future().share();
  std::atomic<unsigned> busy = 0;
  unsigned ended = 0;
  for (unsigned i = 0; i < pool_threads; ++i) {
    executor_.offload(
        {Pool::vm, "busy " + std::to_string(i)}, 1h,
        [&busy, released] {
          ++busy;
          released.wait();
        },
        [&](CallEnd end) { ended += end == CallEnd::returned ? 1 : 0; });
  }
  ASSERT_TRUE(eventually([&] { return busy == pool_threads; }));

  std::atomic<bool> begun = false;
  std::optional<bool> in_time, next_in_time;
  executor_.offload(
      {Pool::vm, "late"}, 10ms, [&] { begun = true; },
      [&](CallEnd end) { in_time = end == CallEnd::returned; });
  const bool reported = eventually([&] { return in_time.has_value(); });
  release.set_value();  // Before the assertion, or a failure would block the executor forever.
  ASSERT_TRUE(reported);
  EXPECT_FALSE(*in_time);

  // The strand's next call runs once the expired one was skipped.
  executor_.offload(
      {Pool::vm, "late"}, 1h, [] {}, [&](CallEnd end) { next_in_time = end == CallEnd::returned; });
  ASSERT_TRUE(eventually([&] { return next_in_time && ended == pool_threads; }));
  EXPECT_TRUE(*next_in_time);
  EXPECT_FALSE(begun) << "an expired call must never begin";
}

// docs/reference/limits.md states this number.
TEST_F(AsioExecutorTest, SevenGuestsThatHangHoldUpNoOther) {
  std::promise<void> release;
  const std::shared_future<void> released = release.get_future().share();
  for (int i = 0; i < 7; ++i) {
    executor_.offload(
        {Pool::guest, guest_strand({"hung-" + std::to_string(i)})}, 1h,
        [released] { released.wait(); }, [](CallEnd) {});
  }
  bool asked = false;
  executor_.offload(
      {Pool::guest, guest_strand({"well"})}, 1h, [] {}, [&](CallEnd) { asked = true; });
  EXPECT_TRUE(eventually([&] { return asked; }));
  release.set_value();
}

TEST_F(AsioExecutorTest, ACloudThatHangsHoldsUpNoOther) {
  std::promise<void> release;
  const std::shared_future<void> released = release.get_future().share();
  for (unsigned i = 0; i < 100; ++i) {
    executor_.offload(
        {Pool::cloud, "cloud uni " + std::to_string(i), "uni"}, 1h, [released] { released.wait(); },
        [](CallEnd) {});
  }
  bool listed = false;
  executor_.offload(
      {Pool::cloud, "cloud aws list", "aws"}, 1h, [] {}, [&](CallEnd) { listed = true; });
  EXPECT_TRUE(eventually([&] { return listed; }));
  release.set_value();
}

TEST_F(AsioExecutorTest, KeepsNoExpiredCallBehindOneThatHangs) {
  std::promise<void> release;
  executor_.offload(
      {Pool::vm, "vm"}, 1h, [released = release.get_future().share()] { released.wait(); },
      [](CallEnd) {});
  const auto captured = std::make_shared<char>();
  for (int i = 0; i < 100; ++i)
    executor_.offload(
        {Pool::vm, "vm"}, 1ms, [captured] {}, [captured](CallEnd) {});
  EXPECT_TRUE(eventually([&] { return captured.use_count() == 1; }));
  release.set_value();
}

TEST_F(AsioExecutorTest, AnExceptionFailsOnlyItsCall) {
  std::vector<bool> succeeded;
  const auto note = [&](const Outcome& outcome) { succeeded.push_back(outcome.ok()); };
  offload_call(
      executor_, {Pool::vm, "vm"}, 1h, "", []() -> Outcome { throw 1; }, note);
  offload_call(
      executor_, {Pool::vm, "vm"}, 1h, "", [] { return Outcome{}; }, note);
  ASSERT_TRUE(eventually([&] { return succeeded.size() == 2; }));
  EXPECT_EQ(succeeded, (std::vector{false, true}));
}

// An overrunning call continues. Its timeout is reported once, before it ends.
TEST_F(AsioExecutorTest, ReportsAnOverrunBeforeTheCallEnds) {
  std::promise<void> release;
  std::atomic<bool> begun = false, ended = false;
  std::vector<bool> reported;
  bool next = false;
  executor_.offload(
      {Pool::vm, "slow"}, 200ms,
      [&, released = release.get_future().share()] {
        begun = true;
        released.wait();
        ended = true;
      },
      [&](CallEnd end) { reported.push_back(end == CallEnd::returned); });
  executor_.offload(
      {Pool::vm, "slow"}, 1h, [&] { EXPECT_TRUE(ended); }, [&](CallEnd) { next = true; });
  const bool late = eventually([&] { return !reported.empty(); });
  EXPECT_FALSE(ended);
  EXPECT_FALSE(next);
  release.set_value();
  ASSERT_TRUE(late);
  ASSERT_TRUE(eventually([&] { return next; }));
  EXPECT_TRUE(begun && ended);
  EXPECT_EQ(reported, std::vector<bool>{false});
}

TEST_F(AsioExecutorTest, AStallTimerCountsFromTheLastProgressAndReportsItToTheExecutor) {
  bool has_ended = false;
  const auto work = [] {
    StallTimer timer(1s);
    const auto later = StallTimer::Clock::now() + 1h;
    EXPECT_TRUE(timer.advance(1, later));
    EXPECT_FALSE(timer.advance(1, later + 1s));
    ASSERT_NE(StallTimer::observer, nullptr);
    EXPECT_EQ(StallTimer::observer->load(), later);
  };
  executor_.offload({Pool::disk, "large"}, 1h, work, [&](CallEnd) { has_ended = true; });
  ASSERT_TRUE(eventually([&] { return has_ended; }));
}

}  // namespace
}  // namespace cierzo::asio_executor_test
