// The lineage of a disk outlasts a takeover, which replaces only the root disk. Of the 16 digits
// that end a disk's ID, the first 8 name the lineage. Pure. (docs/design/STANDBY.md)
#pragma once
#include <string>

namespace cierzo {

inline constexpr std::size_t lineage_digits = 8;

// Returns the ID without the digits that name the root disk. An ID of another form stays whole.
[[nodiscard]] inline std::string lineage_of(const std::string& disk_id) {
  const std::size_t digits = disk_id.find_last_not_of("0123456789abcdef") + 1;
  const bool is_usual = disk_id.size() - digits == 2 * lineage_digits;
  return is_usual ? disk_id.substr(0, digits + lineage_digits) : disk_id;
}

// Returns the 16 `digits` of a new ID with the lineage of the `former` ID, if that has one.
[[nodiscard]] inline std::string continue_lineage(const std::string& former, std::string digits) {
  const std::string lineage = lineage_of(former);
  if (lineage != former)
    digits.replace(0, lineage_digits, lineage, lineage.size() - lineage_digits);
  return digits;
}

}  // namespace cierzo
