// The compute driver for libvirt with QEMU.
#pragma once
#include <atomic>
#include <chrono>
#include <functional>
#include <mutex>
#include <optional>
#include <string>

#include "resources/guest/ssh/guests.hpp"
#include "resources/providers/compute.hpp"
#include "resources/providers/libvirt/backup/departure.hpp"
#include "resources/providers/libvirt/capacity.hpp"
#include "resources/providers/libvirt/console.hpp"
#include "resources/providers/libvirt/firmware/keepers.hpp"
#include "resources/providers/libvirt/hypervisor.hpp"
#include "resources/providers/libvirt/import/originals.hpp"
#include "resources/providers/libvirt/network/ports.hpp"
#include "resources/providers/libvirt/replication/disk_access.hpp"
#include "resources/providers/libvirt/replication/driver.hpp"
#include "resources/providers/libvirt/standby/standbys.hpp"
#include "resources/providers/libvirt/templates/qemu_probe.hpp"
#include "resources/providers/libvirt/templates/requirements.hpp"
#include "resources/providers/storage_drivers.hpp"

namespace cierzo::libvirt {

class LibvirtCompute : public ComputeDriver {
 public:
  // All arguments must outlive this object.
  LibvirtCompute(const LibvirtConfig& config, Hypervisor& hypervisor, StorageDrivers& storage,
                 const ImageStore& images, SshGuests& ssh, const LibvirtConsole& console,
                 LibvirtReplication& replication, Firewall& firewall, Standbys& standbys);

  HostPoll poll() override;
  std::vector<OriginalVm> lock_originals_of_imported_vms(
      const std::vector<std::string>& uuids) override {
    const std::lock_guard lock(originals_mutex_);
    return originals_.hold(hypervisor_.link, uuids);
  }
  Outcome create(const StartVm& start) override;
  Outcome start_standby(const StartStandby& start) override;
  Outcome stop_standby(const InstanceName& name, const Incarnation& incarnation) override {
    return guarded([&] { standbys_.remove(name, incarnation); });
  }
  Outcome find_process(const InstanceName& name, const Incarnation& incarnation,
                       HypervisorProcess& found) override;
  Outcome run(const InstanceName& name, const Incarnation& incarnation) override;
  Outcome suspend(const InstanceName& name, const Incarnation& incarnation) override;
  Outcome renew(const InstanceName& name, const Resume& resume) override;
  Outcome shutdown(const InstanceName& name, const Incarnation& incarnation) override;
  Outcome destroy(const InstanceName& name, const Incarnation& incarnation) override;
  Outcome reset(const InstanceName& name, const Incarnation& incarnation) override;
  Outcome reboot(const InstanceName& name, const Incarnation& incarnation) override;
  Outcome note_reset(const InstanceName& name, const ResetVm& reset) override;
  Outcome resize(const InstanceName& name, const ResizeVm& sizes) override;
  std::optional<GuestActivity> read_activity(const InstanceName& name) override;
  void check_disk_access(const InstanceName& name) override;
  void press_wake_key(const InstanceName& name) override;
  std::optional<ClaimedAddresses> read_guest_addresses(const InstanceName& name) override;
  void set_protected_host_addresses(const ProtectedHosts& cluster) override {
    firewall_.set_hosts(cluster);
  }
  Outcome pin_address(const InstanceName& name, const Incarnation& incarnation,
                      const std::string& address) override;
  Outcome remove_disk(const InstanceName& name, Disposal disposal,
                      const RetentionReason& reason) override;
  Outcome restore_disk(const InstanceName& name, const RestoreDisk& restore) override;
  Outcome move_disk(const InstanceName& name, const MoveDisk& move) override;
  Outcome mark_booted(const InstanceName& name, const Incarnation& incarnation,
                      bool booted) override;
  RequirementAnswer check_requirement(const Requirement& requirement) override {
    return test_driver_ ? RequirementAnswer{} : requirements_.check(requirement);
  }
  void listen(std::function<void(VmEvent)> listener) override;

  // Returns the XML of the domain, writes its seed and its SSH login, and loads its packet
  // filter. The disk must exist. Throws Refused, or what require_granted_host_access() throws.
  [[nodiscard]] std::string prepare_domain(const StartVm& start, const Image& image);

  [[nodiscard]] Standbys& standbys() { return standbys_; }
  [[nodiscard]] bool is_test_driver() const { return test_driver_; }

 private:
  [[nodiscard]] std::string identity_of(const Instance& instance, const std::string& id) const;
  [[nodiscard]] DomainInput prepare_input(const StartVm& start, const Image& image,
                                          const RootDisk& disk, const std::string& disk_id);
  [[nodiscard]] Outcome create_to_boot(const StartVm& start,
                                       const std::vector<DeferredBitmap>& bitmaps);
  void claim_disks(const DomainFound& domain, const Incarnation& incarnation, Claim claim);
  void pause_vm_with_unsaved_firmware(const VmMetadata& vm, const std::string& why,
                                      const Connection& connection, HostPoll& poll);
  void require_no_domain(const InstanceName& name);
  void resume_cpus(const DomainFound& domain);
  [[nodiscard]] bool is_name_held_by_dead_domain(const DomainFound& domain);
  void wait_for_free_domain_name(const Connection& connection, const InstanceName& name,
                                 std::chrono::steady_clock::time_point until);
  // Returns what the VM's firmware volume has, if it has one.
  [[nodiscard]] std::optional<firmware::Stored> create_domain(
      const Connection& connection, const StartVm& start, const std::string& xml,
      std::chrono::steady_clock::time_point until);
  [[nodiscard]] bool keeps_firmware(const Volumes& volumes) const {
    return !test_driver_ && volumes.contains(firmware_volume);
  }

  const LibvirtConfig& config_;
  const bool test_driver_;  // libvirt's test driver, which simulates its host and domains.
  const HostPlatform detected_;
  const std::string virtualization_ = detected_.virtualization;
  Hypervisor& hypervisor_;
  StorageDrivers& storage_;
  const ImageStore& images_;
  SshGuests& ssh_;
  const LibvirtConsole& console_;
  LibvirtReplication& replication_;
  Firewall& firewall_;
  Standbys& standbys_;
  Ports ports_;
  // The value of Link::connection_count() when libvirt was found to support live migration.
  std::atomic<unsigned> migration_checked_at_ = 0;
  HostMemory memory_;
  std::optional<QemuProbe> qemu_probe_;  // The test driver has none.
  RequirementChecker requirements_;
  FirmwareKeepers keepers_;
  Originals originals_;
  ArrivalMarks arrivals_;
  DiskAccessChecker disk_access_{hypervisor_.link};
  std::mutex originals_mutex_;
  std::atomic<unsigned> polls_begun_ = 0;
};

}  // namespace cierzo::libvirt
