// A VM's UEFI variables and TPM state, and their format on the firmware volume. The TPM state is a
// secret, and is never logged. (docs/design/FIRMWARE.md)
//
// The volume has two slots, each for one record. Every byte of its first sector is the number of
// the current slot, so one atomic write commits a change. The number is 0 on a new volume.
#pragma once
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

namespace cierzo::firmware {

// The content of each file, by the name of its part.
using State = std::map<std::string, std::string>;
inline constexpr const char *variables_part = "variables", *tpm1_part = "tpm1.2",
                            *tpm2_part = "tpm2";

inline constexpr std::size_t part_bytes_max = 64 << 20;  // The variables of an ARM guest.
inline constexpr std::size_t mark_bytes = 512;
inline constexpr std::size_t slot_bytes = 1 << 20;  // Slot N begins at N times this.

// Returns a record, whose size is a multiple of 4 KiB. Throws Refused if it does not fit a slot.
[[nodiscard]] std::string encode_record(const State& state);
// Reads the record at the start of `bytes`. Returns none if it is damaged.
[[nodiscard]] std::optional<State> decode_record(std::string_view bytes);

struct Stored {
  int slot = 0;                  // The current one: 1 or 2, or 0 if there is none.
  std::optional<State> state{};  // None if the volume is damaged.
};
// Reads the current slot of a firmware volume. It never falls back to the other slot, whose state
// is outdated.
[[nodiscard]] Stored decode_volume(std::string_view volume);
// Returns the content of a new volume with this state. Throws like encode_record().
[[nodiscard]] std::string encode_volume(const State& state);

}  // namespace cierzo::firmware
