// Amounts of memory, for people.
#pragma once
#include <cstdint>
#include <string>

namespace cierzo {

// In the largest unit that says it exactly, as a manifest may have it: "2 GiB", "160 MiB".
[[nodiscard]] inline std::string print_memory(std::uint64_t kib) {
  constexpr std::uint64_t mib = 1024, gib = 1024 * mib;
  if (kib % gib == 0) return std::to_string(kib / gib) + " GiB";
  if (kib % mib == 0) return std::to_string(kib / mib) + " MiB";
  return std::to_string(kib) + " KiB";
}

}  // namespace cierzo
