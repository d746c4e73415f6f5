#include "resources/providers/libvirt/resize/growth.hpp"

#include "resources/common/units.hpp"
#include "resources/domain_xml/backup.hpp"
#include "resources/domain_xml/domain.hpp"
#include "resources/os/error.hpp"
#include "resources/os/task_control.hpp"

namespace cierzo::libvirt {
namespace {

// Returns the name of the disk in the domain's XML: "vdb".
std::string device_to_grow(Hypervisor& hypervisor, const StorageDriver& storage,
                           const DomainFound& domain, const std::string& volume) {
  const VmMetadata& vm = *domain.metadata;
  const Text xml(virDomainGetXMLDesc(domain.handle.get(), 0));
  if (!xml)
    hypervisor.throw_last_libvirt_error(domain.connection,
                                        "reading the XML of " + vm.instance.value);
  const std::string root =
      storage_traits(vm.disk).pooled ? "" : storage.migrated_disk_path(vm.instance);
  const BackupTargets targets = backup_targets(xml.get(), vm, root);
  if (!targets.contains(volume)) refuse(vm.instance.value + " has no volume " + volume);
  return targets.at(volume).device;
}

// QEMU would cut a disk off just as readily, so its present size is read first.
void grow_device(Hypervisor& hypervisor, LibvirtReplication& replication, const DomainFound& domain,
                 const std::string& device, std::uint64_t bytes, bool is_first_size) {
  virDomainBlockInfo info{};
  if (virDomainGetBlockInfo(domain.handle.get(), device.c_str(), &info, 0) != 0)
    hypervisor.throw_last_libvirt_error(domain.connection, "reading the size of " + device);
  if (is_first_size && info.capacity > bytes) {
    refuse("disk_size is " + print_disk_size(bytes) + ", but the root disk has " +
           print_disk_space(info.capacity) + " and cannot shrink; raise or remove disk_size");
  }
  if (info.capacity >= bytes) return;
  const auto resize = [&] {
    if (virDomainBlockResize(domain.handle.get(), device.c_str(), bytes,
                             VIR_DOMAIN_BLOCK_RESIZE_BYTES) != 0) {
      hypervisor.throw_last_libvirt_error(domain.connection, "resizing " + device);
    }
  };
  if (storage_traits(domain.metadata->disk).pooled) return resize();
  replication.resize_files(domain, resize);
}

}  // namespace

void grow_memory(Hypervisor& hypervisor, const DomainFound& domain, std::uint64_t kib) {
  const std::uint64_t present = virDomainGetMaxMemory(domain.handle.get());
  if (present == 0)
    hypervisor.throw_last_libvirt_error(domain.connection, "reading the size of its memory");
  if (present >= kib) return;
  // libvirt has rounded the size at the start up to a whole MiB.
  const std::string xml = memory_module_xml((kib - present + 1023) / 1024 * 1024);
  if (virDomainAttachDeviceFlags(domain.handle.get(), xml.c_str(), VIR_DOMAIN_AFFECT_LIVE) != 0)
    hypervisor.throw_last_libvirt_error(domain.connection, "adding memory");
  hypervisor.domains.forget(domain.name);  // The next poll counts the new size.
}

void grow_vcpus(Hypervisor& hypervisor, const DomainFound& domain, int count) {
  const int present = virDomainGetVcpusFlags(domain.handle.get(), VIR_DOMAIN_AFFECT_LIVE);
  if (present < 0) hypervisor.throw_last_libvirt_error(domain.connection, "counting its vCPUs");
  if (present >= count) return;
  const int result = virDomainSetVcpusFlags(domain.handle.get(), static_cast<unsigned>(count),
                                            VIR_DOMAIN_AFFECT_LIVE);
  hypervisor.domains.forget(domain.name);  // Even a failure may have added some.
  if (result != 0) hypervisor.throw_last_libvirt_error(domain.connection, "adding vCPUs");
}

void grow_disk_in_use(Hypervisor& hypervisor, LibvirtReplication& replication,
                      StorageDriver& storage, const DomainFound& domain, const std::string& volume,
                      std::uint64_t bytes) {
  const VmMetadata& vm = *domain.metadata;
  if (bytes != 0) {
    const std::string device = device_to_grow(hypervisor, storage, domain, volume);
    // QEMU aborts if a disk is resized while one of its bitmaps is being read.
    TaskControl control;
    hypervisor.block_jobs.register_backup(vm.instance, control, "resize");
    const Outcome grown = guarded([&] {
      grow_device(hypervisor, replication, domain, device, bytes,
                  volume.empty() && vm.disk_bytes == 0);
    });
    hypervisor.block_jobs.unregister_backup(vm.instance);
    require_ok(grown);
  }
  if (volume.empty()) storage.set_root_size_reserved(vm.instance, bytes != 0);
}

}  // namespace cierzo::libvirt
