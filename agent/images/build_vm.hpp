// The VM of an image build. It is a temporary resource, which the leader deletes once the build's
// task has ended, so nothing here cleans up.
#pragma once

#include <string>

#include "agent/images/client.hpp"
#include "agent/proto/declarations.hpp"
#include "resources/recipe/guest_calls.hpp"

namespace cierzo::images {

// The methods block, and throw Refused or TaskError.
class BuildVm {
 public:
  // `request` has one temporary resource, with one instance of the role build_role.
  BuildVm(const AgentClient& agent, RunningTask& running, Declarations request);

  [[nodiscard]] const std::string& instance() const { return instance_; }

  // Creates the VM, and waits until its guest is configured. A `timeout` of zero waits forever.
  void boot(Duration timeout);
  // Prints the output of a script as it appears. `number` counts from 1.
  void run(const api::BuildInput::Step& step, std::size_t number);
  // Generalizes the guest and shuts it down. Its disk stays.
  void seal();

 private:
  std::string call(const GuestCall& call);
  void follow_script(Duration timeout, std::size_t number);
  // Returns none while there is no leader. Throws if the resource has been deleted.
  [[nodiscard]] std::optional<api::StatusView> fetch_status() const;
  // Returns the instance's row when the goal is reached.
  api::InstanceRow wait_until(Ensure goal, Duration timeout);
  [[nodiscard]] std::vector<std::string> console_tail() const;

  const AgentClient& agent_;
  RunningTask& running_;
  const Declarations request_;
  const std::string name_, instance_;
  const GuestCalls calls_;
};

}  // namespace cierzo::images
