// The devices with which libvirt changes the CDs, links and I/O limits of a running domain.
// `running` is that domain's XML. Pure. (docs/design/INSTANCES.md, "Live changes")
#pragma once
#include <cstdint>
#include <string>
#include <vector>

#include "resources/model/network/network.hpp"

namespace cierzo {

// Returns the alias of a drive of `cdrom`, which tells it from those of the template. The first is
// 0.
[[nodiscard]] std::string cdrom_alias(std::size_t drive);

// Starts the alias of a further interface whose link the template has taken down for good.
inline constexpr const char* unplugged_alias_prefix = "ua-cierzo-unplugged";

// Returns the drives that need another medium, so that they have these files and the rest are
// empty. Throws std::invalid_argument if the domain has too few drives.
[[nodiscard]] std::vector<std::string> drives_with_media(const std::string& running,
                                                         const std::vector<std::string>& paths);

// Returns the interfaces with their links down or up.
[[nodiscard]] std::vector<std::string> interfaces_with_link(const std::string& running,
                                                            bool is_down);

// Returns the bridged interfaces with this limit, or with none for 0. `tagged` is from the
// metadata.
[[nodiscard]] std::vector<std::string> interfaces_with_limit(const std::string& running,
                                                             const std::vector<BridgePort>& tagged,
                                                             std::uint64_t bytes_per_second);

// Returns the targets ("vda") of the disks that share the VM's limits.
[[nodiscard]] std::vector<std::string> limited_disks(const std::string& running);

}  // namespace cierzo
