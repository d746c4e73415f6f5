// The memory that this host's kernel can give to new VMs.
#pragma once
#include <cstdint>
#include <string>

namespace cierzo {

struct AvailableMemory {
  // Free memory, and the caches that the kernel would shrink for a VM.
  std::uint64_t ordinary_kib = 0;
  // The unused huge pages of all sizes. Only a VM that asks for huge pages can have them.
  std::uint64_t huge_pages_kib = 0;
};

// A figure that cannot be read is 0. Tests give a `root` that has proc/ and sys/.
[[nodiscard]] AvailableMemory read_available_memory(const std::string& root = {});

}  // namespace cierzo
