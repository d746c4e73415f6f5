// The workaround for a bug of QEMU before 9.0: the live migration of an emulated VM loses writes to
// memory whose size is a multiple of 256 KiB, and libvirt rounds every size to that.
// (pitfall L29: lost writes under emulation)
//
// `qemu_version` is in libvirt's form, in which 7002022 is 7.2.22.
#pragma once
#include <cstdint>
#include <functional>
#include <string>

namespace pugi {
class xml_node;
}  // namespace pugi

namespace cierzo {

// Adds 8 KiB to the memory of an affected PC, unless it has NUMA cells or a memory backend of its
// own. Removes the padding of a template that is a dump of such a VM. Version 0 gets no padding.
void set_memory_padding(pugi::xml_node domain, std::uint64_t memory_kib,
                        unsigned long qemu_version);

// True if the domain is affected and has no padding, so that it must be paused while its memory is
// copied. The version is asked for only if it matters.
[[nodiscard]] bool loses_writes_in_live_migration(
    const std::string& xml, const std::function<unsigned long()>& qemu_version);

}  // namespace cierzo
