#include "resources/domain_xml/sanitize.hpp"

#include <algorithm>
#include <pugixml.hpp>
#include <string_view>
#include <utility>

#include "resources/domain_xml/nodes.hpp"

namespace cierzo {
namespace {

using pugi::xml_node;

// libvirt refuses a topology that does not add up to the maximum number of vCPUs.
void remove_topology_of_other_size(xml_node domain, int most_vcpus) {
  unsigned in_topology = 1;
  for (const pugi::xml_attribute level : domain.child("cpu").child("topology").attributes()) {
    in_topology *= level.as_uint();
  }
  if (std::cmp_not_equal(in_topology, most_vcpus)) domain.child("cpu").remove_child("topology");
}

void sanitize_interface(xml_node interface) {
  const std::string target = value_of(interface.child("target"), "dev");
  for (const char* made_by_libvirt : {"vnet", "tap", "macvtap", "macvlan"}) {
    if (target.starts_with(made_by_libvirt)) {
      remove_all(interface, "target");
      break;
    }
  }
  xml_node source = interface.child("source");
  source.remove_attribute("portid");
  if (value_of(interface, "type") == "network") source.remove_attribute("bridge");
}

// Removes the ports and sockets of the original host. libvirt assigns free ones.
void sanitize_graphics(xml_node graphics) {
  const std::string type = value_of(graphics, "type");
  if (type != "vnc" && type != "spice" && type != "rdp") return;
  for (const char* name : {"port", "tlsPort", "socket"}) graphics.remove_attribute(name);
  if (graphics.attribute("websocket")) set_attribute(graphics, "websocket", "-1");
  for (xml_node listen : graphics.children("listen")) listen.remove_attribute("socket");
  set_attribute(graphics, "autoport", "yes");
}

void sanitize_device(xml_node device) {
  // Other elements may refer to an alias that the user has chosen.
  if (!value_of(device.child("alias"), "name").starts_with("ua-")) remove_all(device, "alias");
  remove_all(device.child("source"), "seclabel");
  const std::string_view kind = device.name();
  if (kind == "interface") {
    sanitize_interface(device);
  } else if (kind == "channel" && value_of(device, "type") == "unix") {
    // libvirt chooses a socket only for a virtio channel.
    if (!has_value(device.child("target"), "type", "guestfwd")) remove_all(device, "source");
  } else if (kind == "console" || kind == "serial") {
    device.remove_attribute("tty");
    if (value_of(device, "type") == "pty") remove_all(device, "source");
  } else if (kind == "graphics") {
    sanitize_graphics(device);
  } else if (kind == "vsock" && device.child("cid")) {
    device.child("cid").remove_attribute("address");
    set_attribute(device.child("cid"), "auto", "yes");
  } else if (kind == "disk") {
    remove_all(device, "backingStore");
    remove_all(device, "mirror");
    for (xml_node source : device.children("source")) source.remove_attribute("index");
  }
}

// Distributions install QEMU under different names, and libvirt finds that of the host.
void remove_distribution_emulator(xml_node devices) {
  const std::string_view path = devices.child_value("emulator");
  for (const char* known : {"/usr/bin/kvm", "/usr/bin/kvm-spice", "/usr/bin/qemu",
                            "/usr/bin/qemu-kvm", "/usr/libexec/qemu-kvm"}) {
    if (path == known) return remove_all(devices, "emulator");
  }
}

// Removes the NUMA cells and everything that refers to them.
void remove_numa(xml_node domain) {
  // virtiofs needs shared memory, which the cells may have specified.
  if (domain.child("cpu").child("numa").find_child_by_attribute("cell", "memAccess", "shared")) {
    set_attribute(child(child(domain, "memoryBacking"), "access"), "mode", "shared");
  }
  for (const xml_node cpu : domain.children("cpu")) remove_all(cpu, "numa");
  // Without cells there is one page size. The smallest fits every memory size.
  xml_node pages = domain.child("memoryBacking").child("hugepages");
  while (const xml_node second = pages.child("page").next_sibling("page")) {
    const xml_node first = pages.child("page");
    pages.remove_child(page_size_kib(second) < page_size_kib(first) ? first : second);
  }
  pages.child("page").remove_attribute("nodeset");
  for (xml_node device : domain.child("devices").children()) {
    remove_all(device.child("target"), "node");
    device.child("acpi").remove_attribute("nodeset");
  }
}

}  // namespace

void remove_original_settings(xml_node domain) {
  domain.remove_attribute("id");
  for (const char* name : {"seclabel", "genid", "title", "resource", "numatune"}) {
    remove_all(domain, name);
  }
  for (const char* name : {"emulatorpin", "iothreadpin"}) remove_all(domain.child("cputune"), name);
  // sysinfo repeats the UUID, and libvirt requires the two to match.
  for (const xml_node sysinfo : domain.children("sysinfo")) {
    xml_node system = sysinfo.child("system");
    system.remove_child(system.find_child_by_attribute("entry", "name", "uuid"));
  }
  // Some libvirt versions reject automatic firmware selection next to an explicit loader.
  xml_node os = domain.child("os");
  if (!os.child("loader").text().empty()) {
    os.remove_attribute("firmware");
    remove_all(os, "firmware");
  }
  // The dump of a running VM demands exactly the CPU that it had.
  if (value_of(domain.child("cpu"), "check") == "full") {
    set_attribute(domain.child("cpu"), "check", "partial");
  }
  // The guest lacks the feature either way, but `forbid` fails the start on a host that has it.
  for (const xml_node feature : domain.child("cpu").children("feature")) {
    if (has_value(feature, "policy", "forbid")) set_attribute(feature, "policy", "disable");
  }
  for (xml_node device : domain.child("devices").children()) sanitize_device(device);
  remove_distribution_emulator(domain.child("devices"));
}

void set_size(xml_node domain, const Instance& instance) {
  remove_all(domain, "maxMemory");
  for (const char* name : {"memory", "currentMemory"}) {
    set_text(domain, name, std::to_string(instance.memory_kib));
    set_attribute(domain.child(name), "unit", "KiB");
  }
  // Memory devices all need maxMemory and NUMA cells.
  remove_all(domain.child("devices"), "memory");
  remove_all(domain, "memtune");  // A limit for a smaller VM would kill this one.
  remove_all(domain, "vcpus");
  set_text(domain, "vcpu", std::to_string(instance.vcpus));
  for (const char* name : {"current", "cpuset"}) domain.child("vcpu").remove_attribute(name);
  // Automatic placement needs numad, which few hosts have.
  if (value_of(domain.child("vcpu"), "placement") == "auto") {
    domain.child("vcpu").remove_attribute("placement");
  }
  for (const char* name : {"vcpupin", "vcpusched", "cachetune", "memorytune"}) {
    remove_all(domain.child("cputune"), name);
  }
  remove_topology_of_other_size(domain, std::max(instance.vcpus, instance.vcpus_max));
  remove_numa(domain);
  // QEMU refuses a memory size below one page.
  xml_node backing = domain.child("memoryBacking");
  const std::uint64_t page_kib = page_size_kib(backing.child("hugepages").child("page"));
  if (std::cmp_less(instance.memory_kib, page_kib)) backing.remove_child("hugepages");
}

// A balloon or virtio-mem would leave it to the guest to stay below its size. Memory that has not
// been plugged in does not exist, so no guest can use it.
void allow_memory_and_cpu_hotplug(xml_node domain, const Instance& instance) {
  constexpr int memory_slots = 32;  // Each increase takes one until the next start.
  // QEMU's emulator omits the guest's memory barriers unless the VM has room for a second vCPU.
  // (pitfall L41: lost interrupts under emulation)
  const int least_room = is_emulated(domain) && is_pc(domain) ? 2 : 1;
  const int most_vcpus = std::max({instance.vcpus, instance.vcpus_max, least_room});
  if (most_vcpus > instance.vcpus) {
    remove_topology_of_other_size(domain, most_vcpus);
    set_text(domain, "vcpu", std::to_string(most_vcpus));
    set_attribute(domain.child("vcpu"), "current", std::to_string(instance.vcpus));
  }
  if (instance.memory_max_kib < instance.memory_kib + memory_step_kib(instance.spec)) return;
  set_text(domain, "maxMemory", std::to_string(instance.memory_max_kib));
  set_attribute(domain.child("maxMemory"), "slots", std::to_string(memory_slots));
  set_attribute(domain.child("maxMemory"), "unit", "KiB");
  add_child(child(child(domain, "cpu"), "numa"), "cell",
            {{"id", "0"},
             {"cpus", "0-" + std::to_string(most_vcpus - 1)},
             {"memory", std::to_string(instance.memory_kib)},
             {"unit", "KiB"}});
}

void remove_kvm_features(xml_node domain) {
  for (const char* name : {"hyperv", "kvm", "pvspinlock"}) {
    remove_all(domain.child("features"), name);
  }
  xml_node clock = domain.child("clock");
  for (const char* name : {"kvmclock", "hypervclock"}) {
    clock.remove_child(clock.find_child_by_attribute("timer", "name", name));
  }
}

}  // namespace cierzo
