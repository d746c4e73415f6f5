// The calls that must work while the file system of the host's disks hangs. They use neither that
// file system nor the hypervisor, and do not throw. (rule 37: hung disks)
#pragma once
#include <map>
#include <set>
#include <string>
#include <vector>

#include "resources/model/storage/disk_health.hpp"
#include "resources/providers/compute.hpp"

namespace cierzo {

using ClassReadings = std::map<std::string, std::vector<DiskReading>>;  // For every storage class.

class DiskWatch {
 public:
  virtual ~DiskWatch() = default;

  // Returns the readings since the last call, the oldest first. Main loop only; it does not block.
  [[nodiscard]] virtual ClassReadings take_readings() = 0;
  // Makes the other drivers treat exactly these storage classes as unavailable. It does not block.
  virtual void suspend_classes(const std::set<std::string>& /*classes*/) {}
  // Sends SIGKILL to the VM's process and disconnects its interfaces. It does not wait for the
  // process to end, and succeeds if it has ended. Any thread may call it.
  [[nodiscard]] virtual Outcome fence(const PolledVm& vm) = 0;
};

}  // namespace cierzo
