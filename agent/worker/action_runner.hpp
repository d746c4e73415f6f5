// Carries one action out on this host, step by step, through the drivers. Nothing is decided here
// but what happens when a step fails; and before anything that lets a guest's CPUs run, term and
// permit are asked for again (rule 17). Main loop only; blocking calls go through the executor.
#pragma once
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "agent/guard/client/guard.hpp"
#include "monitor/health/guest_monitor.hpp"
#include "resources/common/executor.hpp"
#include "resources/guest/channel.hpp"
#include "resources/model/action.hpp"
#include "resources/model/network.hpp"
#include "resources/providers/compute.hpp"

namespace cierzo {

struct ActionResult {
  bool refused = false;  // The permit ended before it began: nothing was done.
  Outcome outcome;
};

// What a job needs of the worker.
struct ActionContext {
  Executor* executor = nullptr;
  ComputeDriver* compute = nullptr;
  GuestChannel* guests = nullptr;
  Guard* guard = nullptr;
  std::vector<NetworkConfig> networks;
  // May an effect of this command begin now? With a fresh clock.
  std::function<bool()> may_begin;
  // The watch of the instance's guest; null while it has none.
  std::function<std::shared_ptr<GuestMonitor>()> watch;
  // Begins to get an image from another host.
  std::function<Outcome(const CopyImage&)> copy_image;
  // Moves the domain to another host while it runs; calls back when that has ended.
  std::function<void(const MigrateVm&, std::function<void(Outcome)>)> migrate;
};

// `done` is called exactly once, later or at once.
void perform(const Action& action, ActionContext context, std::function<void(ActionResult)> done);

}  // namespace cierzo
