// Replicated disks, an optional capability of a compute driver (rule 25). ComputeDriver::poll()
// reports the replicas and the links. drivers.hpp has the rules for threads and errors.
#pragma once
#include <cstdint>

#include "resources/common/outcome.hpp"
#include "resources/model/storage/replication.hpp"

namespace cierzo {

// The calls may overlap with other drivers' calls for the same instance. Only disconnect() may
// overlap with another call of this interface for that instance.
class Replication {
 public:
  Replication() = default;
  Replication(const Replication&) = delete;
  Replication& operator=(const Replication&) = delete;
  virtual ~Replication() = default;

  // Performs one step. `attach` and `detach` pause the VM for a moment, which no poll shows, and
  // resume it if it was running or was paused by a disk error. `promote` refuses while a VM of
  // that name exists.
  [[nodiscard]] virtual Outcome perform(const InstanceName& name, const Replicate& step) = 0;

  // Breaks the VM's connection to a replica of a generation below `generation`. Writes that wait
  // for it then fail, and the VM pauses. This works while the hypervisor hangs on those writes.
  virtual void disconnect(const InstanceName& name, std::uint64_t generation) = 0;

  // Asks the hypervisor about the VM's link, for the next poll. Only a link that is `unknown`,
  // `copying` or `copied` needs that. It blocks as long as the VM's process is stopped.
  virtual void refresh(const InstanceName& name) = 0;
};

}  // namespace cierzo
