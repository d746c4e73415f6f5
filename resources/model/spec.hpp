// The spec digest: the settings of a VM that only a restart can change. It is stored in the VM's
// metadata, so a change of its format would restart every VM. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "resources/model/instance.hpp"

namespace cierzo {

// Returns "memory=1048576|vcpus=1|disk=local|template=1f00...|image=web.qcow2". The digest is
// readable so that the reason for a restart can be derived from the VM's metadata alone. Other
// attributes with a restart key appear before the image, and only if they are not at their default.
[[nodiscard]] std::string spec_digest(const Instance& instance);

// The memory and the vCPUs that a digest names. A missing value is 0.
struct Size {
  std::uint64_t memory_kib = 0;
  int vcpus = 0;
};
[[nodiscard]] Size size_of(std::string_view digest);

// The image that a digest names, or the empty string.
[[nodiscard]] std::string image_of(std::string_view digest);

// True when the guest of a VM with this digest is managed by SSH, and thus through its network.
[[nodiscard]] bool is_managed_by_ssh(std::string_view digest);

// True when VMs with these digests have the same volumes, with the same sizes and mount points.
[[nodiscard]] bool has_same_volumes(std::string_view running, std::string_view wanted);

// True when VMs with these digests have the same external disks.
[[nodiscard]] bool has_same_disks(std::string_view running, std::string_view wanted);

// Returns "memory 1 GiB -> 2 GiB, image a.qcow2 -> b.qcow2". The result is empty if nothing differs
// or if `running` is empty.
[[nodiscard]] std::string spec_difference(std::string_view running, std::string_view wanted);

}  // namespace cierzo
