// The checks of external disks on this host. They throw Refused, may be called from any thread, and
// hang as long as the storage does. (docs/design/STORAGE.md, "External disks")
#pragma once
#include <optional>
#include <string>

#include "resources/model/image.hpp"
#include "resources/model/instance.hpp"

namespace cierzo {

// Describes a shared disk if `path` is absolute and leads to a block device. No record of its
// format can lie beside a device, so its header never decides: it is raw unless `format` is
// "qcow2".
[[nodiscard]] std::optional<Image> find_block_device(const std::string& path,
                                                     const std::string& format = {});

// Refuses with `locked` if another QEMU process writes to one of the instance's external disks, and
// with `other` if its shared disk lacks direct I/O. QEMU would refuse too, but libvirt passes on
// only a text. It also refuses the root disk or a volume of any instance. A mount that hangs stops
// this call, before it can block libvirtd.
void require_usable_external_disks(const Instance& instance, const Image& image);

// True if the file is on NFSv4. False if it is missing or inaccessible.
[[nodiscard]] bool is_on_nfs4(const std::string& path);

}  // namespace cierzo
