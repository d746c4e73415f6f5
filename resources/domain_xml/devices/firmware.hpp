// UEFI firmware, the emulated TPM, and the hidden disk that stores their state. Pure.
// (docs/design/FIRMWARE.md)
#pragma once
#include <string>

#include "resources/domain_xml/nodes.hpp"

namespace cierzo {

// QEMU's IDs of the firmware volume's disk, and of the bus that connects it to the guest.
inline constexpr const char* firmware_disk_id = "ua-cierzo-firmware";
inline constexpr const char* firmware_bus_id = "ua-cierzo-firmware-bus";

// True if the attributes or the template give the VM UEFI variables or an emulated TPM.
[[nodiscard]] bool has_firmware_state(const Instance& instance);

// Applies the attributes `firmware` and `tpm`.
void set_firmware(pugi::xml_node domain, const VmSettings& vm);

// Points the UEFI variables, if the domain has any, at this file, and lets libvirt delete the TPM's
// directory with the domain. Both are only working copies.
void set_firmware_working_files(pugi::xml_node domain, const std::string& variables_file);

// Moves the ATAPI CD-ROM drives that UEFI firmware boots from to USB, where its reads cannot
// deadlock QEMU. They keep their target names. Call it after tune_disks().
// (pitfall L35: SATA CD deadlock)
void move_boot_cdroms_to_usb(pugi::xml_node domain);

// Adds the bus and the disk of the firmware volume, after all other disks. Returns that disk, which
// has no source yet. `monitor` is the socket of a further QEMU monitor, which writes to it.
pugi::xml_node add_firmware_disk(pugi::xml_node domain, const std::string& monitor);

// What the XML of a domain says about its firmware state. Each text is empty if it does not apply.
struct FirmwareDevices {
  std::string uuid{};
  VolumeDisk volume{};
  std::string variables_file{};
  std::string variables_template{};  // libvirt names it once the domain has been created.
  std::string tpm_version{};         // "1.2" or "2.0"
};
[[nodiscard]] FirmwareDevices find_firmware_devices(const std::string& xml);

}  // namespace cierzo
