#include "resources/providers/libvirt/factory.hpp"

#include <utility>

#include "resources/guest/ssh/channel.hpp"
#include "resources/providers/bridge/probe.hpp"
#include "resources/providers/libvirt/backup/driver.hpp"
#include "resources/providers/libvirt/compute.hpp"
#include "resources/providers/libvirt/disk_watch/driver.hpp"
#include "resources/providers/libvirt/disk_watch/space.hpp"
#include "resources/providers/libvirt/guest/agent_channel.hpp"
#include "resources/providers/libvirt/replication/scrub.hpp"
#include "resources/providers/libvirt/snapshots/driver.hpp"
#include "resources/providers/libvirt/usage/source.hpp"
#include "resources/storage/local/file_image_store.hpp"
#include "resources/storage/local/local_storage.hpp"
#include "resources/storage/rbd/ceph_tools.hpp"
#include "resources/storage/rbd/rbd_storage.hpp"

namespace cierzo::libvirt {

// Owns the drivers and connects them. Each member uses only the members above it.
struct Host {
  explicit Host(LibvirtConfig given) : config(std::move(given)) {}

  std::optional<std::string> find_uuid(const InstanceName& name) {
    const auto found = hypervisor.find_guest(name);
    return found ? std::optional(found->name.uuid) : std::nullopt;
  }

  const LibvirtConfig config;
  const Disks disks{config.images_directory, config.state_directory, config.storage_classes,
                    config.host_name};
  FileImageStore images{disks, config.images_directory, config.state_directory};
  LocalStorage files{disks, {config.images_directory, config.shared_storage}};
  rbd::RbdStorage ceph{
      config.ceph,
      config.ceph.pool.empty()
          ? nullptr
          : rbd::make_ceph_tools(config.ceph, config.state_directory + "/ceph.conf"),
      files};
  StorageDrivers storage{{{Disk::local, &files},
                          {Disk::shared, &files},
                          {Disk::replicated, &files},
                          {Disk::rbd, &ceph}}};
  SshGuests ssh{config.state_directory + "/ssh"};
  Hypervisor hypervisor{config};
  LibvirtConsole console{hypervisor, disks};
  Firewall firewall{config};
  LibvirtReplication replication{config, hypervisor, disks, firewall};
  Standbys standbys{hypervisor, disks, files};
  LibvirtCompute compute{config,  hypervisor,  storage,  images,  ssh,
                         console, replication, firewall, standbys};
  LibvirtMigration migration{
      hypervisor, compute, storage, disks, replication.replicas(), config.migration_directory};
  AgentChannel agent_channel{hypervisor};
  SshChannel guests{ssh, std::bind_front(&Host::find_uuid, this), agent_channel};
  LibvirtBackup backup{config, hypervisor, storage, disks.classes(), guests};
  LibvirtSnapshots snapshots{hypervisor, disks, ceph, replication, backup.capturer()};
  bridge::BridgeProbe network{config.networks, config.state_directory};
  LibvirtScrub scrub{config, hypervisor, replication};
  LibvirtUsage usage{hypervisor};
  LinuxDiskWatch disk_watch{config, disks.classes()};
  FileSpaceWatch space_watch{config, disks};
  const HostDrivers drivers{compute,
                            storage,
                            images,
                            guests,
                            &migration,
                            &console,
                            &replication,
                            &backup,
                            compute.is_test_driver() ? nullptr : &network,
                            &scrub,
                            &snapshots,
                            &usage,
                            nullptr,
                            compute.is_test_driver() ? nullptr : &disk_watch,
                            &hypervisor.transfers,
                            compute.is_test_driver() ? nullptr : &space_watch,
                            &replication.replicas().remote_snapshots};
};

}  // namespace cierzo::libvirt

namespace cierzo {

std::shared_ptr<const HostDrivers> make_libvirt_drivers(LibvirtConfig config) {
  const auto host = std::make_shared<libvirt::Host>(std::move(config));
  return {host, &host->drivers};
}

}  // namespace cierzo
