// A worker with a fake hypervisor, in virtual time.
#pragma once
#include <gtest/gtest.h>

#include "agent/worker/worker.hpp"
#include "tests/agent/worker/fake_agent.hpp"
#include "tests/support/drivers/provider.hpp"

namespace cierzo::test {

using namespace std::chrono_literals;

inline const InstanceName app1{"shop-app-1"};
inline const Term worker_term{3, HostId{1}};

class WorkerTest : public ::testing::Test, protected FakeAgent {
 protected:
  WorkerTest() : provider_({}, [this] { return executor_.now(); }) {
    host_lease_.leader_term = worker_term;
    host_lease_.host_lease_valid = true;
    host_lease_.lease_epoch = 1;
    make_worker({});
  }

  void make_worker(std::vector<Command> unfinished) {
    WorkerConfig config;
    config.self = HostId{2};
    config.boot = "boot";
    config.state_id = "state";
    config.process = "process";
    config.networks = {{"shop", "10.0.0.0/8", "br0", "", {}}};
    config.unfinished = std::move(unfinished);
    config.fresh_boot = fresh_boot_;
    config.tunnel = tunnel_;
    worker_ =
        std::make_unique<Worker>(dependencies(provider_.drivers(), guard_), std::move(config));
    provider_.listen([this](const VmEvent& event) {
      executor_.after(0ms, [this, event] { worker_->handle_vm_event(event); });
    });
    worker_->start();
    executor_.run_for(100ms);
  }

  Command command(std::uint64_t number, ActionSpec work) const {
    Command made;
    made.id = {worker_term, number};
    made.boot = "boot";
    made.state_id = "state";
    made.lease_epoch = 1;
    made.action.instance = app1;
    made.action.on = HostId{2};
    made.action.work = std::move(work);
    return made;
  }

  static StartVm start_vm(std::uint64_t sequence) {
    StartVm start;
    start.instance.name = app1;
    start.instance.resource = ResourceName{"shop"};
    start.instance.roles = {RoleName{"app"}};
    start.instance.positions = {1};
    start.instance.address = "10.0.0.11";
    start.instance.mac = "52:54:00:00:00:0b";
    start.instance.image = "mini.qcow2";
    start.instance.memory_kib = 1024;
    start.incarnation = {worker_term, sequence};
    return start;
  }

  std::optional<Observed> seen() const {
    for (const Observed& observed : worker_->report().instances) {
      if (observed.name == app1) return observed;
    }
    return std::nullopt;
  }

  bool running() const {
    const auto now = seen();
    return now && now->presence == Presence::present && now->run == RunState::running;
  }

  FakeProvider provider_;
  NoGuard guard_;
  bool fresh_boot_ = false;
  MigrationTunnel* tunnel_ = nullptr;
  std::unique_ptr<Worker> worker_;
};

}  // namespace cierzo::test
