#include "resources/domain_xml/devices/tuning.hpp"

#include <algorithm>
#include <pugixml.hpp>
#include <string_view>

namespace cierzo {
namespace {

using pugi::xml_node;

constexpr int network_queues_max = 8;  // Each takes a thread of the host's kernel.
// An older QEMU aborts at the end of a backup of a disk in an I/O thread.
// (pitfall L34: I/O thread abort)
constexpr unsigned long io_threads_since = 10'000'000;

bool can_use_io_thread(xml_node device) {
  if (has_value(device.child("driver"), "ioeventfd", "off")) return false;
  if (device.child("address") && !has_value(device.child("address"), "type", "pci")) return false;
  return is_tunable_disk(device) ? has_value(device.child("target"), "bus", "virtio")
                                 : has_value(device, "model", "virtio-scsi");
}

void add_io_thread(xml_node domain) {
  if (!is_pc(domain) || domain.child("iothreads") || domain.child("iothreadids")) return;
  for (const xml_node device : domain.child("devices").children()) {
    if (!can_use_io_thread(device)) continue;
    set_text(domain, "iothreads", "1");
    set_attribute(child(device, "driver"), "iothread", "1");
  }
}

// The disks of one group share its limits.
void limit_disk(xml_node disk, const IoLimits& limits) {
  if (limits.disk_bandwidth == 0 && limits.disk_iops == 0) return;
  remove_all(disk, "iotune");
  const xml_node tune = disk.append_child("iotune");
  set_text(tune, "total_bytes_sec", std::to_string(limits.disk_bandwidth));
  set_text(tune, "total_iops_sec", std::to_string(limits.disk_iops));
  set_text(tune, "group_name", disk_limit_group);
}

}  // namespace

// Another process serves a vhost-user disk.
bool is_tunable_disk(xml_node device) {
  return std::string_view(device.name()) == "disk" && !device.child("readonly") &&
         std::string_view(device.attribute("device").as_string("disk")) == "disk" &&
         !has_value(device, "type", "vhostuser");
}

void limit_interface(xml_node interface, std::uint64_t bytes_per_second) {
  remove_all(interface, "bandwidth");
  if (bytes_per_second == 0) return;
  const xml_node bandwidth = interface.append_child("bandwidth");
  // libvirt passes the number to tc(8), whose kilobyte has 1,000 bytes.
  const std::string rate = std::to_string(bytes_per_second / 1000);
  for (const char* way : {"inbound", "outbound"}) add_child(bandwidth, way, {{"average", rate}});
}

// The machine type decides, so that the guest sees the same on each host. The desktop editions of
// Windows use at most two sockets.
void set_cpu_topology(xml_node domain, const DomainInput& input) {
  const int vcpus = domain.child("vcpu").text().as_int();
  if (vcpus == 1 || !is_pc(domain) || domain.child("cpu").child("topology")) return;
  const std::string machine = value_of(domain.child("os").child("type"), "machine");
  int version = major_version(machine.substr(machine.rfind('-') + 1));
  if (version == 0) version = static_cast<int>(input.qemu_version / 1'000'000);
  // An emulated VM has room for a second vCPU even if it never gets one.
  const bool may_use_several = std::max(input.instance.vcpus, input.instance.vcpus_max) > 1;
  const bool has_one_socket = (input.instance.os == GuestOs::windows && may_use_several) ||
                              version >= qemu_with_multicore_features;
  add_child(child(domain, "cpu"), "topology",
            {{"sockets", std::to_string(has_one_socket ? 1 : vcpus)},
             {"cores", std::to_string(has_one_socket ? vcpus : 1)},
             {"threads", "1"}});
}

void tune_disks(xml_node domain, const DomainInput& input) {
  for (const xml_node disk : domain.child("devices").children("disk")) {
    if (!is_tunable_disk(disk)) continue;
    limit_disk(disk, input.instance.limits);
    const xml_node driver = disk.child("driver");
    if (input.direct_files.contains(value_of(disk.child("source"), "file")) &&
        !driver.attribute("cache")) {
      set_attribute(driver, "cache", "none");
    }
  }
  // Replication switches a disk's node, which QEMU cannot do in an I/O thread.
  if (storage_traits(input.instance.disk).replicated || input.qemu_version < io_threads_since)
    return avoid_io_threads(domain.child("devices"));
  add_io_thread(domain);
}

void avoid_io_threads(xml_node devices) {
  for (const xml_node device : devices.children()) {
    remove_all(device.child("driver"), "iothreads");
    device.child("driver").remove_attribute("iothread");
  }
}

void tune_interfaces(xml_node devices, const VmSettings& vm) {
  const int queues = std::min(vm.vcpus, network_queues_max);
  for (xml_node interface : devices.children("interface")) {
    if (!has_value(interface, "type", "bridge")) continue;
    if (queues > 1 && value_of(interface.child("model"), "type").starts_with("virtio") &&
        !interface.child("driver").attribute("queues")) {
      set_attribute(child(interface, "driver"), "queues", std::to_string(queues));
    }
    if (vm.limits.network_bandwidth != 0) limit_interface(interface, vm.limits.network_bandwidth);
  }
}

}  // namespace cierzo
