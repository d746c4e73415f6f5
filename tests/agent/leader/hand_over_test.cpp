// What a worker takes for a host whose guard holds everything: no stamp leaves before. (rule 13)
#include <gtest/gtest.h>

#include <set>

#include "agent/worker/worker.hpp"
#include "resources/providers/fake/provider.hpp"
#include "tests/agent/worker/fake_agent.hpp"
#include "tests/support/virtual_executor.hpp"

namespace cierzo {
namespace {

using namespace std::chrono_literals;

const Term term{3, HostId{1}};

// Of some domains the process cannot be told, as where libvirt's NAME.pid cannot be read.
class Unreadable : public FakeProvider {
 public:
  using FakeProvider::FakeProvider;
  [[nodiscard]] HostPoll poll() override {
    HostPoll survey = FakeProvider::poll();
    survey.has_processes = has_processes;
    for (PolledVm& domain : survey.vms) {
      if (unreadable.contains(domain.metadata.instance)) domain.process = {};
    }
    return survey;
  }
  std::set<InstanceName> unreadable;
  bool has_processes = true;
};

class Recorder : public NoGuard {
 public:
  [[nodiscard]] Outcome manage(const ManagedVm& domain) override {
    held.insert(domain.name);
    return {};
  }
  [[nodiscard]] bool complete() const override { return complete_; }
  void set_complete(std::uint64_t) override { complete_ = true; }
  std::set<InstanceName> held;

 private:
  bool complete_ = false;
};

class HandOver : public ::testing::Test, protected test::FakeAgent {
 protected:
  HandOver() : provider_({}, [this] { return executor_.now(); }) {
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

TEST_F(HandOver, IsCompleteOnceEveryProcessIsHeld) {
  start();
  EXPECT_EQ(guard_.held.size(), 2U);
  EXPECT_TRUE(guard_.complete());
}

// A process that nobody can name may run all the same: unknown is not absent. (rule 18)
TEST_F(HandOver, IsNotCompleteWhileAProcessCannotBeTold) {
  provider_.unreadable = {InstanceName{"shop-app-2"}};
  start();
  EXPECT_EQ(guard_.held, std::set<InstanceName>{InstanceName{"shop-app-1"}});
  executor_.run_for(1min);
  EXPECT_FALSE(guard_.complete());
  provider_.unreadable.clear();
  executor_.run_for(10s);
  EXPECT_TRUE(guard_.complete());
}

// libvirt's test driver invents its domains: there is nothing that could run on.
TEST_F(HandOver, IsCompleteWhereDomainsHaveNoProcesses) {
  provider_.unreadable = {InstanceName{"shop-app-1"}, InstanceName{"shop-app-2"}};
  provider_.has_processes = false;
  start();
  EXPECT_TRUE(guard_.complete());
}

}  // namespace
}  // namespace cierzo
