// Tests the locks that exclude each other by name.
#include "resources/os/named_lock.hpp"

#include <gtest/gtest.h>

#include <thread>
#include <vector>

namespace cierzo::named_lock_test {
namespace {

bool is_free(const std::string& name) {
  return NamedLock(name, std::chrono::milliseconds(0)).is_held();
}

TEST(NamedLocks, ALockHoldsOnlyItsNameAndOnlyUntilItEnds) {
  NamedLock lock;
  lock = NamedLock("a");
  EXPECT_FALSE(is_free("a"));
  EXPECT_FALSE(is_free("a"));  // The failed attempt has released nothing.
  EXPECT_TRUE(is_free("b"));
  EXPECT_TRUE(is_free("b"));
  lock.unlock();
  EXPECT_TRUE(is_free("a"));
}

TEST(NamedLocks, ThreadsTakeTurns) {
  int count = 0;
  const auto add = [&count] {
    for (int i = 0; i < 50; ++i) {
      const NamedLock lock("count");
      const int before = count;
      std::this_thread::yield();
      count = before + 1;
    }
  };
  std::vector<std::thread> threads(4);
  for (std::thread& thread : threads) thread = std::thread(add);
  for (std::thread& thread : threads) thread.join();
  EXPECT_EQ(count, 200);
}

}  // namespace
}  // namespace cierzo::named_lock_test
