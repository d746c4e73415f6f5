// Formats memory and disk sizes.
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

// Like print_memory(), for a declared disk size.
[[nodiscard]] inline std::string print_disk_size(std::uint64_t bytes) {
  return bytes % 1024 == 0 ? print_memory(bytes / 1024) : std::to_string(bytes) + " B";
}

// For a measured size, rounded down: "17.5 GiB", "300 MiB".
[[nodiscard]] inline std::string print_disk_space(std::uint64_t bytes) {
  const std::uint64_t mib = bytes >> 20, tenths = mib % 1024 * 10 / 1024;
  if (mib < 1024) return std::to_string(mib) + " MiB";
  return std::to_string(mib / 1024) + (tenths == 0 ? "" : "." + std::to_string(tenths)) + " GiB";
}

}  // namespace cierzo
