// Starts, lists and removes the standbys of this host, and turns one into its instance's VM. The
// calls block and throw Refused. Any thread may make them, one at a time for an instance.
// (docs/design/STANDBY.md)
#pragma once
#include <functional>
#include <mutex>
#include <set>
#include <string>
#include <vector>

#include "resources/domain_xml/domain.hpp"
#include "resources/providers/libvirt/hypervisor.hpp"
#include "resources/storage/local/standby/disks.hpp"
#include "resources/storage/replica/deferred_bitmaps.hpp"

namespace cierzo::libvirt {

class Standbys {
 public:
  // Describes the ordinary VM on this disk, which has this ID.
  using PrepareDomain = std::function<DomainInput(const RootDisk&, const std::string&)>;

  // All arguments must outlive this object. `storage` is the driver of `disks`.
  Standbys(Hypervisor& hypervisor, const Disks& disks, StorageDriver& storage)
      : hypervisor_(hypervisor), disks_(disks), storage_(storage) {}

  // Boots a standby in place of any earlier one, and returns its metadata. `replicas` are those of
  // this host.
  [[nodiscard]] VmMetadata start(const StartStandby& start, const Image& image,
                                 const std::vector<Replica>& replicas,
                                 const PrepareDomain& prepare);
  // Destroys the instance's standby and deletes its disk, unless it is newer than `up_to`.
  void remove(const InstanceName& name, const std::optional<Incarnation>& up_to = {});

  // Makes StartVm::standby the instance's VM, which is then paused. If it returns false instead,
  // the instance has no standby any longer, and the next poll says why.
  [[nodiscard]] bool take_over(const StartVm& start, const std::vector<DeferredBitmap>& bitmaps);
  // Tells the switches where the VM is, if it has just taken over. Call it once its CPUs run.
  void announce(const DomainFound& domain);

  // Adds the standbys among the `rows`, and those of which only files are left.
  void fill(HostPoll& poll, const std::vector<DomainRow>& rows);

 private:
  [[nodiscard]] std::optional<DomainFound> find(const InstanceName& name);
  [[nodiscard]] DomainFound require_usable(const StartVm& start);
  void connect(const DomainFound& domain, const std::string& whole, const DomainInput& input);
  void convert_to_instance_vm(const StartVm& start, const std::vector<DeferredBitmap>& bitmaps);

  Hypervisor& hypervisor_;
  const StandbyDisks disks_;
  StorageDriver& storage_;
  std::mutex mutex_;  // For the next two.
  std::set<ProcessName> unannounced_;
  std::vector<std::string> failures_;
};

}  // namespace cierzo::libvirt
