// The checks of external disks on this host. They throw Refused, may be called from any thread, and
// hang as long as the storage does. (docs/design/STORAGE.md, "External disks")
#pragma once
#include "resources/model/image.hpp"
#include "resources/model/instance.hpp"

namespace cierzo {

// Refuses with `locked` if another QEMU process writes to one of the instance's external disks, and
// with `other` if its shared disk lacks direct I/O. QEMU would refuse too, but libvirt passes on
// only a text. A mount that hangs also stops this call, before it can block libvirtd.
void require_usable_external_disks(const Instance& instance, const Image& image);

}  // namespace cierzo
