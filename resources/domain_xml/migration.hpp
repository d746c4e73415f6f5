// The XML of a domain that moves to another host while it runs. What its guest sees must stay as it
// is, to the last address on a bus; where its files, bridges and terminals are is the other host's.
#pragma once
#include <string>

namespace cierzo {

// `running`: what libvirt says of the domain here. `there`: what domain_xml() made of the instance
// on the other host. From that one are the sources of disks and interfaces, the kernel, the log of
// the console, and our metadata, which gets the name of the disk here. Throws std::invalid_argument
// where the two do not belong together.
[[nodiscard]] std::string migrated_xml(const std::string& running, const std::string& there,
                                       const std::string& disk_id);
// From the metadata of one that has arrived.
[[nodiscard]] std::string migrated_disk_id(const std::string& metadata);

// As libvirt calls the disk with this source: "vda". Empty: there is none.
[[nodiscard]] std::string disk_target(const std::string& xml, const std::string& path);

// Its guest sees the processor of this host as it is, and would not bear another one.
[[nodiscard]] bool uses_host_passthrough(const std::string& xml);

struct QemuUser {
  unsigned user = 0, group = 0;
};
// Whom QEMU runs as, from what libvirt says of the host's capabilities. Root where it is not said.
[[nodiscard]] QemuUser qemu_user(const std::string& capabilities);

}  // namespace cierzo
