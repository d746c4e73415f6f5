// What a running VM cannot take without being started anew, and what of it differs.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "resources/model/instance.hpp"

namespace cierzo {

// As manifests say it: "agent", "cloud-init", "image".
[[nodiscard]] std::string network_name(NetworkBy network);

// "agent", or "ssh as root".
[[nodiscard]] std::string channel_name(const Ssh& ssh);

// "memory=1048576|vcpus=1|disk=local|template=1f00...|image=web.qcow2": in words, so that a
// difference can be told from the domain's metadata alone. Only the template is a digest.
[[nodiscard]] std::string spec_digest(const Instance& instance);

// What a digest of it says that the VM takes of its host; nothing where it says nothing.
struct Size {
  std::uint64_t memory_kib = 0;
  int vcpus = 0;
};
[[nodiscard]] Size size_of(std::string_view digest);

// The image that a digest of it names; empty where it names none.
[[nodiscard]] std::string image_of(std::string_view digest);

// True when VMs with these digests have the same external disks.
[[nodiscard]] bool has_same_disks(std::string_view running, std::string_view wanted);

// "memory 1 GiB -> 2 GiB, image a.qcow2 -> b.qcow2"; empty where nothing differs, or where
// nothing is known of what runs.
[[nodiscard]] std::string spec_difference(std::string_view running, std::string_view wanted);

}  // namespace cierzo
