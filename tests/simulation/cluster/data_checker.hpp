// Checks application data: a stateful instance either runs on a disk that has all its earlier
// writes, or does not run.
//
// The checker plays the application. It writes numbered records to the disk of every running
// stateful VM, and reads the disk back when another VM of that instance starts. A record counts as
// acknowledged once a flush has succeeded after it, and one is always left unflushed. The checker
// ignores what agents report. Only an administrator's decision about that instance excuses a
// missing write.
#pragma once
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "tests/simulation/cluster/timeline.hpp"
#include "tests/support/drivers/provider.hpp"

namespace cierzo::simulation {

class DataChecker {
 public:
  explicit DataChecker(std::function<void(const std::string&)> fail) : fail_(std::move(fail)) {}

  // Registers stateful instances with local disks.
  void protect(const std::set<InstanceName>& names);
  // An administrator has abandoned the data, so the instance may start once without it.
  void excuse(const InstanceName& name);
  // The deletion is undone, so the instance must have its data again.
  void withdraw_excuse(const InstanceName& name);
  // The instance was scaled in. If its retained disk is destroyed, it may start empty.
  void scale_in(const InstanceName& name);
  // An administrator has purged disks of the instance, so its writes until now may vanish at once.
  void purge(const InstanceName& name);
  // Call it when the host's VMs have changed, and periodically.
  void check(Time now, HostIndex host, FakeProvider& hypervisor);
  // Checks D6: the last write to each disk stays on some host. It may vanish only if the data was
  // given up, and `retention` after it was written.
  void check_last_copies(Time now, Duration retention, const std::vector<FakeProvider*>& hosts);

  // Notes that the host's disks are destroyed. Returns the instances whose data was there.
  std::vector<InstanceName> destroy_disks(HostIndex host);
  [[nodiscard]] bool is_destroyed(const InstanceName& name) const;
  [[nodiscard]] bool is_excused(const InstanceName& name) const;
  // Returns the number of acknowledged writes, for tests of the checker itself.
  [[nodiscard]] std::size_t writes(const InstanceName& name) const;
  // Returns the number of acknowledged writes that are not among these, which must be ascending.
  [[nodiscard]] std::size_t missing(const InstanceName& name,
                                    const std::vector<std::uint64_t>& on_disk) const;

 private:
  struct LastWrite {
    std::uint64_t number = 0;
    Time at{};
  };
  struct Application {
    std::vector<std::uint64_t> writes;  // Ascending.
    Incarnation vm;                     // The newest VM that has run.
    HostIndex host = 0;                 // That VM's host.
    bool excused = false, destroyed = false, scaled_in = false;
    std::optional<std::uint64_t> unflushed{};  // That VM's last write.
    Incarnation given_up{};                    // The writes of VMs up to this one are excused.
    std::optional<LastWrite> last{};           // On its current disk.
    std::vector<LastWrite> former{};           // On the disks that it has left behind.
    bool purged = false;                       // Until it runs on another disk.
  };

  void read_back(const InstanceName& name, Application& application,
                 std::vector<std::uint64_t> on_disk, HostIndex host);

  const std::function<void(const std::string&)> fail_;
  std::map<InstanceName, Application> applications_;
  std::uint64_t last_write_ = 0;
  bool has_destroyed_disks_ = false;  // Since the last check_last_copies().
};

}  // namespace cierzo::simulation
