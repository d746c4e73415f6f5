#include "agent/runtime/call_queue.hpp"

#include <gtest/gtest.h>

namespace cierzo::call_queue_test {
namespace {

class CallQueueTest : public ::testing::Test {
 protected:
  CallQueue::CallId add(const Strand& strand) {
    return queue_.add(strand, [this](CallQueue::CallId id) { begun_.insert(id); });
  }
  void fill(Pool pool, const std::string& owner = {}) {
    for (int i = 0; i < 32; ++i) add({pool, std::to_string(++names_), owner});
  }
  void expect_thread(Pool pool) {
    const auto id = add({pool, "probe", "bystander"});
    ASSERT_TRUE(begun_.erase(id)) << "pool " << static_cast<int>(pool);
    queue_.finish(id);
  }

  CallQueue queue_;
  std::set<CallQueue::CallId> begun_;
  int names_ = 0;
};

TEST_F(CallQueueTest, CallsThatWaitForQemuLeaveWorkersOfLibvirtdForRecovery) {
  using enum Pool;
  for (const Pool pool : {vm, bitmap, guest, silent_guest, snapshot}) fill(pool);
  expect_thread(start);
  for (const Pool pool : {start, replication, migration}) fill(pool);
  for (const Pool pool : {detach, cpus}) expect_thread(pool);
  for (const Pool pool : {detach, cpus}) fill(pool);
  for (const Pool pool : {disconnect, kill, resume, promote, poll}) expect_thread(pool);
  EXPECT_EQ(begun_.size(), 17U);
}

TEST_F(CallQueueTest, OneResourceLeavesThreadsForTheOthers) {
  using enum Pool;
  const auto pools = {guest, silent_guest, vm,        bitmap, snapshot,
                      start, replication,  migration, disk,   detach,
                      cpus,  disconnect,   kill,      resume, promote};
  for (const Pool pool : pools) fill(pool, "looping");
  for (const Pool pool : pools) expect_thread(pool);
}

TEST_F(CallQueueTest, AnUrgentCallLendsItsThreadAndKeepsItsPlace) {
  fill(Pool::disk);
  const auto removal = add({Pool::disk, "db-1"});
  EXPECT_FALSE(begun_.contains(removal));
  const auto promotion = add({Pool::promote, "db-1"});
  ASSERT_TRUE(begun_.contains(removal));
  EXPECT_FALSE(queue_.cancel(removal));
  EXPECT_FALSE(begun_.contains(promotion));
  queue_.finish(removal);
  EXPECT_TRUE(begun_.contains(promotion));
}

}  // namespace
}  // namespace cierzo::call_queue_test
