// The memory, the CPUs and the disk space that a host offers to VMs. Pure.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <vector>

#include "resources/model/storage/storage_class.hpp"

namespace cierzo {

// The configured capacity. Missing values are derived from the hardware.
struct Capacity {
  std::optional<std::uint64_t> memory_kib;           // Total for VMs. If set, none is reserved.
  std::optional<int> cpus;                           // Total vCPUs for VMs.
  std::optional<std::uint64_t> reserved_memory_kib;  // Memory reserved for the host itself.
  int reserved_cpus = 0;                             // Physical CPUs reserved for the host itself.
};

// The capacity of a host. It travels unchanged from its report to the planner.
struct HostCapacity {
  std::uint64_t memory_total_kib = 0, memory_free_kib = 0;  // For VMs.
  std::uint64_t memory_reserved_kib =
      0;  // Reserved for the host itself, and not part of the total.
  // The memory that is free for VMs that restart on their existing disks here. It includes the
  // host's own reserve.
  std::uint64_t memory_returning_kib = 0;
  int cpus_total = 0;
  int cpus_free = 0;  // Negative only after the configured capacity was lowered.
  std::uint64_t disk_total_bytes = 0, disk_free_bytes = 0;  // The default class; see ClassCapacity.
  std::vector<ClassCapacity> classes{};  // All storage classes, or none if it has only the default.
  std::uint64_t vm_overhead_kib = 0;     // Share::vm_overhead_kib
  std::uint64_t huge_pages_free_kib = 0;  // Of all page sizes. It is not part of the free memory.

  [[nodiscard]] bool has_class(const std::string& name) const {
    return name.empty() || std::ranges::count(classes, name, &ClassCapacity::name) > 0;
  }
  [[nodiscard]] ClassCapacity space_of(const std::string& name) const {
    const auto found = std::ranges::find(classes, name, &ClassCapacity::name);
    if (found != classes.end()) return *found;
    return name.empty() ? ClassCapacity{name, disk_total_bytes, disk_free_bytes}
                        : ClassCapacity{name};
  }
  [[nodiscard]] bool has_unavailable_class() const {
    return std::ranges::any_of(
        classes, [](const auto& storage_class) { return !storage_class.problem.empty(); });
  }
};

// CPUs are overcommitted because VMs are mostly idle. Otherwise two cores would run only two VMs
// and have no capacity for a failover.
inline constexpr int vcpus_per_cpu = 8;

// Returns the memory to reserve for the kernel, libvirtd and the agent: 512 MiB or 3 %,
// whichever is more. A host with less than 2 GiB reserves 25 %, so that it can still run VMs.
[[nodiscard]] constexpr std::uint64_t default_host_memory_reserve_kib(std::uint64_t physical_kib) {
  constexpr std::uint64_t usual = 512 * 1024;
  return std::max(std::min(usual, physical_kib / 4), physical_kib * 3 / 100);
}

struct Share {
  std::uint64_t memory_kib = 0, memory_reserved_kib = 0;
  int cpus = 0;
  // What QEMU itself takes of the free memory for each VM, and for each replica that it serves. It
  // prevents no restart and no promotion. A configured total is for the guests alone.
  std::uint64_t vm_overhead_kib = 0, replica_overhead_kib = 0;
};

[[nodiscard]] constexpr Share capacity_offered_to_vms(const Capacity& capacity,
                                                      std::uint64_t physical_kib,
                                                      int physical_cpus) {
  Share share;
  share.cpus =
      capacity.cpus.value_or(std::max(physical_cpus - capacity.reserved_cpus, 0) * vcpus_per_cpu);
  if (capacity.memory_kib) {
    share.memory_kib = *capacity.memory_kib;
    return share;
  }
  const std::uint64_t kept =
      capacity.reserved_memory_kib.value_or(default_host_memory_reserve_kib(physical_kib));
  share.memory_reserved_kib = std::min(kept, physical_kib);
  share.memory_kib = physical_kib - share.memory_reserved_kib;
  share.vm_overhead_kib = 64 * 1024;
  share.replica_overhead_kib = 16 * 1024;
  return share;
}

}  // namespace cierzo
