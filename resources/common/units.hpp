// Parses and formats durations, rates and sizes, for manifests, types, settings and options alike.
// A number may have a fraction, and a space before its unit. Pure.
#pragma once
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "manifests/scalar.hpp"
#include "resources/common/ids.hpp"

namespace cierzo {

// True for the word that disables a setting. Puppet's Hiera, Ansible and other tools of YAML 1.1
// rewrite an unquoted `off` as `false`, so that counts too.
[[nodiscard]] inline bool is_off(std::string_view text) {
  return manifests::parse_boolean(text) == false;
}

// Parses "500ms", "1.5h" or "0", with the units us, ms, s, m, h, d and w. Returns none for any
// other number without a unit, and for more than 100 years.
[[nodiscard]] std::optional<Duration> parse_duration(std::string_view text);
// Also returns none for a duration outside the inclusive range.
[[nodiscard]] std::optional<Duration> parse_duration(std::string_view text, Duration least,
                                                     Duration most);
// Uses the largest exact unit: "90s", "2h", "1w". The duration must not be negative.
[[nodiscard]] std::string print_duration(Duration duration);

// Parses "50 MiB/s" or "1Gbit/s" into bytes per second, and "off" into 0 for no limit. The units
// are B/s, KiB/s, MiB/s, GiB/s, kbit/s, Mbit/s and Gbit/s. Returns none for a rate of 0, for more
// than 1 TiB/s, and for "100M", which could mean bytes or bits.
[[nodiscard]] std::optional<std::uint64_t> parse_rate(std::string_view text);
inline constexpr const char* expected_rate = "a rate such as 50MiB/s or 400Mbit/s, or off";
// Uses the largest exact unit: "50 MiB/s", "1 Gbit/s". Returns "off" for 0.
[[nodiscard]] std::string print_rate(std::uint64_t bytes_per_second);

// Parses "160 MiB", "1.5G", "1Gi" or a plain number of KiB. Rejects 0, more than 64 TiB, a fraction
// of a KiB, and ambiguous units such as "GB".
[[nodiscard]] std::optional<std::uint64_t> parse_memory_kib(std::string_view text);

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
