// Tests when a worker reports that the guard has all VMs. The host gets no lease before.
// (rule 13: self-fencing)
#include <gtest/gtest.h>

#include <set>

#include "agent/worker/worker.hpp"
#include "tests/agent/worker/fake_agent.hpp"
#include "tests/support/drivers/provider.hpp"
#include "tests/support/virtual_executor.hpp"

namespace cierzo::guard_registration_test {
namespace {

using namespace std::chrono_literals;

const Term term{3, HostId{1}};

// Hides the processes of some VMs, as if libvirt's NAME.pid were unreadable.
class Unreadable : public FakeProvider {
 public:
  using FakeProvider::FakeProvider;
  [[nodiscard]] HostPoll poll() override {
    HostPoll result = FakeProvider::poll();
    result.has_processes = has_processes;
    for (PolledVm& domain : result.vms) {
      if (unreadable.contains(domain.metadata.instance)) domain.process = {};
    }
    return result;
  }
  std::set<InstanceName> unreadable;
  bool has_processes = true;
};

class Recorder : public NoGuard {
 public:
  [[nodiscard]] Outcome manage(const ManagedVm& domain) override {
    registered.insert(domain.name);
    return {};
  }
  [[nodiscard]] bool knows_all_vms() const override { return complete_; }
  void set_complete(std::uint64_t) override { complete_ = true; }
  std::set<InstanceName> registered;

 private:
  bool complete_ = false;
};

class GuardRegistration : public ::testing::Test, protected test::FakeAgent {
 protected:
  GuardRegistration() : provider_({}, [this] { return executor_.now(); }) {
    for (const char* name : {"shop-app-1", "shop-app-2"}) {
      StartVm start;
      start.instance.name = InstanceName{name};
      start.instance.resource = ResourceName{"shop"};
      start.instance.image = "mini.qcow2";
      start.incarnation = {term, 1};
      EXPECT_TRUE(provider_.create(start).ok());
    }
  }
  void start() {
    WorkerConfig config;
    config.self = HostId{2};
    worker_ =
        std::make_unique<Worker>(dependencies(provider_.drivers(), guard_), std::move(config));
    worker_->start();
    executor_.run_for(100ms);
  }
  Unreadable provider_;
  Recorder guard_;
  std::unique_ptr<Worker> worker_;
};

TEST_F(GuardRegistration, IsCompleteOnceEveryProcessIsRegistered) {
  start();
  EXPECT_EQ(guard_.registered.size(), 2U);
  EXPECT_TRUE(guard_.knows_all_vms());
}

// A VM whose process is unknown may still be running. (rule 18: unknown is not down)
TEST_F(GuardRegistration, IsIncompleteWhileAProcessIsUnknown) {
  provider_.unreadable = {InstanceName{"shop-app-2"}};
  start();
  EXPECT_EQ(guard_.registered, std::set<InstanceName>{InstanceName{"shop-app-1"}});
  executor_.run_for(1min);
  EXPECT_FALSE(guard_.knows_all_vms());
  provider_.unreadable.clear();
  executor_.run_for(10s);
  EXPECT_TRUE(guard_.knows_all_vms());
}

// The VMs of libvirt's test driver have no processes, so there is nothing to guard.
TEST_F(GuardRegistration, IsCompleteIfVmsHaveNoProcesses) {
  provider_.unreadable = {InstanceName{"shop-app-1"}, InstanceName{"shop-app-2"}};
  provider_.has_processes = false;
  start();
  EXPECT_TRUE(guard_.knows_all_vms());
}

}  // namespace
}  // namespace cierzo::guard_registration_test
