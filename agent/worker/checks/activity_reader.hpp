// Asks the hypervisor what guests are doing, with one call at a time for each. Main loop only.
#pragma once
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "agent/runtime/lifetime.hpp"
#include "resources/common/executor.hpp"
#include "resources/providers/compute.hpp"

namespace cierzo {

class ActivityReader {
 public:
  using Done = std::function<void(const std::optional<GuestActivity>&)>;

  ActivityReader(Executor& executor, ComputeDriver& compute)
      : executor_(executor), compute_(compute) {}

  // Calls `done` within 5 s, with the result of ComputeDriver::read_activity() or with none.
  // `wakes` also presses the wake key, unless a call is in progress.
  void read(const InstanceName& name, const ResourceName& resource, Done done, bool wakes = false);

 private:
  Executor& executor_;
  ComputeDriver& compute_;
  std::map<InstanceName, std::vector<Done>> waiting_;
  std::set<InstanceName> switched_;  // Their calls use the second of two strands.
  Lifetime lifetime_;
};

}  // namespace cierzo
