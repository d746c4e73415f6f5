// What a domain template needs from a host, and the choice of its machine type. Pure.
#pragma once
#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "resources/model/instance.hpp"
#include "resources/model/network.hpp"

namespace cierzo {

// Returns Instance::requirements. Writable disks are left out, because disks.hpp covers them. A
// template that cannot be parsed has none.
//
//   KIND                 VALUE
//   file, boot-file      an absolute path; an image with its own kernel needs no boot-file
//   volume               POOL/VOLUME of libvirt
//   network, interface   the name of a libvirt network, or of a bridge or another host interface
//   first-network, first-interface   NAME[/ADDRESS/BRIDGE...]; see first_interface_stays()
//   emulator             kvm:PATH or qemu:PATH; only on a host with that kind of virtualization
//   filter               the name of a libvirt network filter
//   address              an IP address of the host
//   pci, usb, mdev       0000:03:00.0, VENDOR:PRODUCT, or a UUID
//   hugepages            the page size in KiB, or 0 for any
//   program              the name of a program
//   module               spice or qxl, which distributions package apart from QEMU
//   machine              ARCHITECTURE/MACHINE; either may be empty
//   boot-firmware        efi or secure-boot, then ,ARCHITECTURE/MACHINE; needed like a boot-file
//   cpu                  kvm: or qemu: as for emulator, then MODEL[,UNNEEDED FEATURE...]
//   cpu-features         kvm: or qemu: as for emulator, then FEATURE[,FEATURE...]
[[nodiscard]] std::vector<std::string> find_requirements(const Instance& instance);

// True if a host leaves the template's first interface where it is, and so needs NAME. That is the
// case without configured networks, or if a later interface's BRIDGE is that of the VM's ADDRESS.
[[nodiscard]] bool first_interface_stays(const std::string& value,
                                         const std::vector<NetworkConfig>& networks);

// Converts MODEL[,UNNEEDED FEATURE...] to a <cpu> element.
[[nodiscard]] std::string required_cpu_xml(const std::string& value);

// Returns the first of FEATURE[,FEATURE...] that a host is known to lack, or an empty string.
// `is_incompatible` compares a <cpu> element with the host, and returns false if it cannot tell.
[[nodiscard]] std::string missing_cpu_feature(
    const std::string& value, const std::function<bool(const std::string&)>& is_incompatible);

// These read libvirt's domain capabilities, and return false if the answer is unknown.
[[nodiscard]] bool lacks_cpu_model(const std::string& capabilities, const std::string& model);
[[nodiscard]] bool lacks_uefi(const std::string& capabilities);
[[nodiscard]] bool lacks_secure_loader(const std::string& capabilities);

// The machine types of a host, by architecture. The key "" has those of its own architecture.
using MachineTypes = std::map<std::string, std::set<std::string>>;
[[nodiscard]] MachineTypes read_machine_types(const std::string& capabilities);

// Returns `machine` if the host has it, and otherwise the name of its family, such as "pc" for
// "pc-0.14" or "pc-i440fx-rhel7.6.0". Returns "" if the family is unknown, or if the type is newer
// than all of the host's, because a guest should not go back to older hardware.
[[nodiscard]] std::string choose_machine_type(const std::string& machine,
                                              const std::set<std::string>& supported);

}  // namespace cierzo
