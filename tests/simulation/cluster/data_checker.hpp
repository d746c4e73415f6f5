// The application's view of a simulated cluster: whatever a stateful instance has written is on the
// disk that it runs on later, or the instance does not run.
//
// The checker is the application. It writes to the disk of every stateful VM that runs, and reads
// the disk back whenever another VM of that instance begins to run. It believes nothing that agents
// say. Only an administrator's decision about that instance excuses a missing write.
#pragma once
#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "resources/providers/fake/provider.hpp"
#include "tests/simulation/cluster/timeline.hpp"

namespace cierzo::simulation {

class DataChecker {
 public:
  explicit DataChecker(std::function<void(const std::string&)> fail) : fail_(std::move(fail)) {}

  // These instances are stateful, and have local disks.
  void protect(const std::set<InstanceName>& names);
  // An administrator gives up the data: the instance may begin once without it.
  void excuse(const InstanceName& name);
  // An administrator has scaled it in. If its retained disk is destroyed, it begins as a new one.
  void scale_in(const InstanceName& name);
  // Call when the host's VMs have changed, and now and then in between.
  void look(HostIndex host, FakeProvider& hypervisor);

  // Notes that the host's disks are destroyed. Returns the instances whose data was there.
  std::vector<InstanceName> destroy_disks(HostIndex host);
  [[nodiscard]] bool is_destroyed(const InstanceName& name) const;
  // The writes that the instance's application has been promised, for tests of the checker itself.
  [[nodiscard]] std::size_t writes(const InstanceName& name) const;

 private:
  struct Application {
    std::vector<std::uint64_t> writes;  // Ascending.
    Incarnation vm;                     // The newest that has run,
    HostIndex host = 0;                 // and where.
    bool excused = false, destroyed = false, scaled_in = false;
  };

  const std::function<void(const std::string&)> fail_;
  std::map<InstanceName, Application> applications_;
  std::uint64_t last_write_ = 0;
};

}  // namespace cierzo::simulation
