// Gives each VM of this host the UEFI variables and the TPM state from its firmware volume, and a
// keeper that saves their changes. Any thread may call it. The calls block, and throw Refused
// unless they say otherwise. (docs/design/FIRMWARE.md)
#pragma once
#include <chrono>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "resources/firmware/libvirt_files.hpp"
#include "resources/providers/compute.hpp"
#include "resources/providers/libvirt/domains.hpp"
#include "resources/providers/libvirt/factory.hpp"
#include "resources/providers/storage_drivers.hpp"

namespace cierzo::libvirt {

class FirmwareKeepers {
 public:
  // Both arguments must outlive this object.
  FirmwareKeepers(const LibvirtConfig& config, const StorageDrivers& storage);

  // Returns DomainInput::firmware_monitor.
  [[nodiscard]] std::string monitor_path(const InstanceName& name) const;

  // Writes the working files of a domain that is about to be created with this XML, and returns
  // what its volume has. Refuses if that is damaged. The files also get the variables that the last
  // VM has left unsaved. Precondition: no domain has its name.
  [[nodiscard]] firmware::Stored provide(const StartVm& start, const std::string& xml) const;

  // Makes sure that the volume of a paused VM is hidden from its guest, and that it has a keeper.
  // The VM must not run unless this succeeds. `stored` is the result of provide(), if there is one.
  void attach(const DomainFound& domain, const HypervisorProcess& process,
              std::optional<firmware::Stored> stored = {}) const;

  // Replaces the keepers that have died. Returns why the state of an instance is not being saved.
  // Its VM must be paused, and attach() then fails with that reason. It needs no libvirtd, and does
  // not throw.
  [[nodiscard]] std::map<InstanceName, std::string> maintain();

  // Keeps the variables that ended VMs have left unsaved, and removes their orders. It must precede
  // any change of the working files of the instance `name`, and refuses only for that one.
  void collect_variables_of_ended_vms(const InstanceName& name = {}) const;
  // Returns HostInventory::unsaved_variables for these VMs of the host. It does not throw.
  [[nodiscard]] std::map<std::string, std::string> list_unsaved_variables(
      const std::vector<PolledVm>& vms) const;
  // Deletes the unsaved variables of an instance whose disk is erased.
  void forget_unsaved_variables(const InstanceName& name) const;

  // Deletes the TPM state that libvirt has left behind, because the host has lost its power. That
  // of an earlier boot goes in any case. Precondition: no domain has this name. It does not throw.
  void remove_leftovers(const InstanceName& name = {}) const;

 private:
  void start_keeper(const std::string& order, Duration limit) const;
  [[nodiscard]] std::string variables_path(const InstanceName& name) const;
  [[nodiscard]] std::string patch_path(const InstanceName& name) const;

  const LibvirtConfig& config_;
  const StorageDrivers& storage_;
  const std::string orders_;    // The directory of the keepers' orders, in memory.
  mutable std::mutex closing_;  // Held while an order is written or closed.
  std::mutex maintaining_;      // For failures_, and so that two polls do not both start a keeper.
  // The last failed start of a keeper, by its order.
  std::map<std::string, std::pair<std::chrono::steady_clock::time_point, std::string>> failures_;
};

// Writes the working files for a test VM with this XML, from the raw file of a firmware volume.
// Nothing saves its changes. Refuses with `damaged` if the volume is.
// Returns the directory with the TPM state, or "". libvirt deletes it once the domain has existed.
[[nodiscard]] std::string provide_test_firmware(const std::string& xml,
                                                const std::string& volume_file,
                                                const std::string& variables_file);

}  // namespace cierzo::libvirt
