#include "agent/worker/replicator.hpp"

#include <utility>

namespace cierzo {
namespace {

using namespace std::chrono_literals;

constexpr Duration step_deadline = 60s;
constexpr Duration disconnect_deadline = 2s;
constexpr Duration refresh_deadline = 20s;
constexpr Duration refresh_interval = 500ms;

// Replication has its own strand, because the instance's other calls may hang on its disk.
std::string replication_strand(const InstanceName& name) { return "replicating " + name.value; }

}  // namespace

void Replicator::perform(const InstanceName& name, const Replicate& step,
                         std::function<void(Outcome)> done) {
  if (driver_ == nullptr) {
    return done({FailureKind::other, "this host does not support replicated disks"});
  }
  if (step.step != Replicate::Step::detach) return call_driver(name, step, std::move(done));
  // An earlier call on the replication strand may be waiting for the replica too.
  executor_.offload(
      "disconnecting " + name.value, disconnect_deadline,
      [driver = driver_, name, generation = step.generation] {
        driver->disconnect(name, generation);
      },
      lifetime_.bind([this, name, step, done](bool) { call_driver(name, step, done); }));
}

void Replicator::call_driver(const InstanceName& name, const Replicate& step,
                             std::function<void(Outcome)> done) {
  // A promotion changes the instance's disk, which only one call at a time may do.
  const bool changes_disk = step.step == Replicate::Step::promote;
  offload_call(
      executor_, changes_disk ? name.value : replication_strand(name), step_deadline, "timed out",
      [driver = driver_, name, step] { return driver->perform(name, step); },
      lifetime_.bind(std::move(done)));
}

void Replicator::follow(const PolledVm& vm) {
  using State = ReplicaLink::State;
  const State state = vm.link.state;
  const bool changes = state == State::unknown || state == State::copying || state == State::copied;
  const InstanceName& name = vm.metadata.instance;
  if (driver_ == nullptr || !changes || vm.arrival != Arrival::no) return;
  if (!refreshing_.insert(name).second) return;
  executor_.offload(
      replication_strand(name), refresh_deadline,
      [driver = driver_, name] { driver->refresh(name); }, lifetime_.bind([this, name](bool) {
        owner_.poll_soon();
        executor_.after(refresh_interval, lifetime_.bind([this, name] {
          refreshing_.erase(name);
          owner_.poll_soon();
        }));
      }));
}

}  // namespace cierzo
