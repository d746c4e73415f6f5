// The settings of a VM that only a restart can change. They are stored in the VM's metadata, so the
// reason for a restart can be derived from the VM alone. Pure.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "resources/model/storage/storage_traits.hpp"

namespace cierzo {

struct Instance;

struct VmSpec {
  std::string image{};  // As the manifest names it. It is empty only if the spec is unknown.
  std::uint64_t memory_kib = 0;
  int vcpus = 0;
  Disk disk = Disk::local;
  bool uses_ssh = false;  // The guest is managed by SSH, and thus through its network.
  // The other attributes with a restart key (attribute_table.hpp), and "isolation". The values are
  // only compared and shown, and a long one is hashed. An attribute at its default is left out, so
  // that a new attribute restarts no VM.
  std::map<std::string, std::string> settings{};

  [[nodiscard]] bool is_known() const { return !image.empty(); }
  bool operator==(const VmSpec&) const = default;
};

[[nodiscard]] VmSpec spec_of(const Instance& instance);

// True when both have the same volumes, with the same sizes and mount points.
[[nodiscard]] bool has_same_volumes(const VmSpec& running, const VmSpec& wanted);

// True when both have the same external disks.
[[nodiscard]] bool has_same_disks(const VmSpec& running, const VmSpec& wanted);

// Returns "memory 1 GiB -> 2 GiB, image a.qcow2 -> b.qcow2". The result is empty if nothing differs
// or if `running` is unknown.
[[nodiscard]] std::string spec_difference(const VmSpec& running, const VmSpec& wanted);

}  // namespace cierzo
