// A fake of the agent around a worker. It records the worker's calls.
#pragma once
#include <string>
#include <utility>
#include <vector>

#include "agent/worker/worker.hpp"
#include "tests/support/virtual_executor.hpp"

namespace cierzo::test {

class FakeAgent : WorkerOwner, Store, PeerSender, EventSink, LogSink {
 protected:
  WorkerDependencies dependencies(const HostDrivers& drivers, Guard& guard) {
    return {executor_, drivers, guard, *this, *this, *this, *this, *this};
  }

  VirtualExecutor executor_;
  election::CommandContext host_lease_;
  Duration disk_takes_ = std::chrono::milliseconds(5);
  std::vector<Stamp> begun_, ended_;
  std::vector<CommandResult> answers_;
  std::vector<std::string> warnings_;
  int changes_ = 0;

 private:
  election::CommandContext host_lease() const override { return host_lease_; }
  void report_changed() override { ++changes_; }
  const StoredState& loaded() const override { return stored_; }
  void commit(Batch batch, std::function<void()> done) override {
    for (const Command& command : batch.received) begun_.push_back(command.id);
    for (const Stamp& id : batch.finished) ended_.push_back(id);
    executor_.after(disk_takes_, std::move(done));
  }
  bool send(HostId, const PeerMessage& message) override {
    if (const auto* result = std::get_if<CommandResult>(&message)) answers_.push_back(*result);
    return true;
  }
  void add(const std::string&, const std::string&, const std::string&) override {}
  void info(const std::string&) override {}
  void warn(const std::string& line) override { warnings_.push_back(line); }

  StoredState stored_;
};

}  // namespace cierzo::test
