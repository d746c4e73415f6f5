// The XML of a domain for live migration. The virtual hardware must stay identical, down to the bus
// addresses. Files, bridges and terminals are those of the destination.
#pragma once
#include <string>

#include "resources/model/resource.hpp"

namespace cierzo {

// Merges `running`, libvirt's XML on the source, with `destination`, the result of domain_xml() on
// the destination. `destination` supplies the sources of disks and interfaces, the kernel, the
// console log and Cierzo's metadata, to which `disk_id` and `backup_mark` are added. Throws
// std::invalid_argument if their devices do not match.
[[nodiscard]] std::string migrated_xml(const std::string& running, const std::string& destination,
                                       const std::string& disk_id,
                                       const std::string& backup_mark = {});
// These functions read the disk ID and the backup mark from the metadata of a migrated domain.
[[nodiscard]] std::string migrated_disk_id(const std::string& metadata);
[[nodiscard]] std::string migrated_backup_mark(const std::string& metadata);

// Returns the target name ("vda") of the disk with this source file, or "".
[[nodiscard]] std::string disk_target(const std::string& xml, const std::string& path);

// Returns the target name of the volume's disk, or "".
[[nodiscard]] std::string volume_target(const std::string& xml, const std::string& name,
                                        const Volume& volume = {});

// True when the guest sees the host's CPU unchanged, so that it cannot move to a different one.
[[nodiscard]] bool uses_host_passthrough(const std::string& xml);

struct QemuUser {
  unsigned user = 0, group = 0;
};
// Reads QEMU's user and group from libvirt's host capabilities. The default is root.
[[nodiscard]] QemuUser qemu_user(const std::string& capabilities);

// Reads the host's UUID from libvirt's host capabilities.
[[nodiscard]] std::string read_host_uuid(const std::string& capabilities);
inline constexpr const char* host_uuid_advice =
    "set host_uuid to the output of uuidgen in /etc/libvirt/libvirtd.conf, and restart libvirtd "
    "and agentd";

}  // namespace cierzo
