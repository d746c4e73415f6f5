#include "agent/worker/jobs/task.hpp"

#include <gtest/gtest.h>

namespace cierzo::task_test {
namespace {

TEST(RunningTask, FailsAfterAnExceptionOfAnyType) {
  RunningTask running({});
  running.perform([](RunningTask&) { throw 1; });
  EXPECT_EQ(running.status(0).state(), jobs::FAILED);
}

}  // namespace
}  // namespace cierzo::task_test
