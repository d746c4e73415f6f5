// The Sandbox of providers/backup.hpp, with transient domains.
#pragma once
#include <memory>
#include <string>

#include "resources/providers/backup.hpp"
#include "resources/providers/libvirt/hypervisor.hpp"

namespace cierzo::libvirt {

// The sandbox keeps its files in `directory`. The references must outlive it.
[[nodiscard]] std::unique_ptr<Sandbox> make_sandbox(const LibvirtConfig& config,
                                                    Hypervisor& hypervisor,
                                                    const std::string& directory,
                                                    TaskControl& control);

}  // namespace cierzo::libvirt
