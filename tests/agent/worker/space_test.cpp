// Tests how a worker pauses a VM that outgrows its host's disk space.
#include <gtest/gtest.h>

#include "tests/agent/worker/fixture.hpp"

namespace cierzo::test::space_test {
namespace {

class SpaceWorker : public WorkerTest {
 protected:
  SpaceWorker() {
    worker_->handle_command(command(1, start_vm(1)));
    executor_.run_for(5s);
    provider_.set_space_left(1 << 30);
    executor_.run_for(6s);
  }
};

TEST_F(SpaceWorker, the_host_pauses_the_vm_but_only_the_leader_resumes_it) {
  EXPECT_TRUE(seen().value().awaits_space);
  EXPECT_EQ(seen().value().paused_under, 0U);
  provider_.set_space_left(std::nullopt);
  executor_.run_for(60s);
  EXPECT_FALSE(seen().value().awaits_space);
  EXPECT_FALSE(running());
  worker_->handle_command(command(2, Resume{{worker_term, 1}, {worker_term, 2}}));
  executor_.run_for(10s);
  EXPECT_TRUE(running());
}

TEST_F(SpaceWorker, a_late_resume_is_undone) {
  worker_->handle_command(command(2, Resume{{worker_term, 1}, {worker_term, 2}}));
  executor_.run_for(1s);
  EXPECT_EQ(seen().value().incarnation, (Incarnation{worker_term, 2}));
  EXPECT_TRUE(seen().value().awaits_space);
}

}  // namespace
}  // namespace cierzo::test::space_test
