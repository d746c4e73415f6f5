// Formats memory sizes.
#pragma once
#include <cstdint>
#include <string>

namespace cierzo {

// Uses the largest exact unit, in a form that a manifest accepts: "2 GiB", "160 MiB".
[[nodiscard]] inline std::string print_memory(std::uint64_t kib) {
  constexpr std::uint64_t mib = 1024, gib = 1024 * mib;
  if (kib % gib == 0) return std::to_string(kib / gib) + " GiB";
  if (kib % mib == 0) return std::to_string(kib / mib) + " MiB";
  return std::to_string(kib) + " KiB";
}

}  // namespace cierzo
