// The VM of an image build. It is a temporary resource: a thread renews it while this object
// exists, and the leader deletes it once that stops, so even a killed agentctl leaves no VM behind.
#pragma once

#include <csignal>
#include <string>
#include <thread>

#include "agent/ctl/images/image_directory.hpp"
#include "agent/proto/declarations.hpp"
#include "resources/recipe/guest_calls.hpp"

namespace cierzo::ctl {

// The role of the build VM in its resource.
inline constexpr const char* build_role = "vm";

// While one exists, the first SIGINT, SIGTERM or SIGHUP only makes check() throw a Refusal, so that
// the command can clean up. The next one ends the process.
class Interruption {
 public:
  Interruption();
  ~Interruption();
  Interruption(const Interruption&) = delete;
  Interruption& operator=(const Interruption&) = delete;

  static void check();

 private:
  std::map<int, struct sigaction> former_;
};

// The methods throw Refusal.
class BuildVm {
 public:
  // `request` has one temporary resource with one instance.
  BuildVm(Context& context, StepPrinter& printer, Declarations request);
  // Deletes the resource with its disk, and waits for that.
  ~BuildVm();
  BuildVm(const BuildVm&) = delete;
  BuildVm& operator=(const BuildVm&) = delete;

  [[nodiscard]] const std::string& instance() const { return instance_; }

  // Creates the VM, and waits until its guest is configured. A `timeout` of zero waits forever.
  void boot(Duration timeout);
  // Prints the output of a script as it appears. `number` counts from 1.
  void run(const RecipeStep& step, std::size_t number);
  // Generalizes the guest and shuts it down. Its disk stays.
  void seal();

 private:
  std::string call(const GuestCall& call);
  void follow_script(const RecipeStep& step, std::size_t number);
  // Returns the instance's row when the goal is reached.
  api::InstanceRow wait_until(Ensure goal, Duration timeout);
  [[nodiscard]] std::vector<std::string> console_tail() const;

  Context& context_;
  StepPrinter& printer_;
  const Declarations request_;
  const std::string name_, instance_;
  const GuestCalls calls_;
  bool may_exist_ = false;
  std::jthread renewer_;
};

}  // namespace cierzo::ctl
